"""When the controller requests a copy again, and what it records about one that follows."""

import asyncio

import pytest
from msgspec.structs import replace

from podling.controlplane.controllers.storage.copies import plan, routine
from podling.controlplane.controllers.storage.copies.disks import Disk, Order, Replica, Source
from podling.controlplane.controllers.storage.copies.groups import Observation
from podling.controlplane.controllers.storage.copies.steps import Send, StopFollowing, Write
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.own_volumes import MAX_PAUSE
from podling.kube.objects.volume_state import Request, State, Version
from tests.controlplane.controllers.storage.copies.observed import NOW, group, seen
from tests.controlplane.controllers.storage.copies.operated import (
    age,
    annotate,
    operated,
    others,
    recorded_copy,
)
from tests.kube.objects.placed import VERSION

SOURCES = tuple(Source(f"local.podling.io/a/{name}", "id", VERSION) for name in "vw")
ORDER = Order(7, "a", "b", SOURCES, 1.0, NOW - 600, 4.0)
LATER = Version(2, 9)


def followed(order=ORDER, seconds=3.0, version=VERSION):
    """Return what is seen, two seconds after asking, while the copies follow."""
    disks, folders = seen().disks, [each.folder for each in order.sources]
    following, sizes = dict.fromkeys(folders, order), dict.fromkeys(folders, 0)
    disks["a"] = replace(disks["a"], following=following, sizes=sizes)
    for folder, owned in disks["a"].owned.items():
        directory = replace(owned.directory, mark=replace(owned.directory.mark, version=version))
        disks["a"].owned[folder] = replace(owned, directory=directory)
    copies = dict.fromkeys("vw", Replica(7, "id", version))
    disks["b"] = Disk(copies=copies, ages=dict.fromkeys("vw", seconds))
    return Observation(NOW, disks, took=2)


@pytest.mark.parametrize("seconds", [0, 84])
def test_a_following_copy_without_changes_needs_no_request_and_no_write(seconds):
    assert plan.decide(group({"tried": 0}), followed(seconds=seconds)) == Write(wait=routine.CHECK)


def test_the_progress_of_a_following_copy_is_recorded_without_making_it_look_newer():
    write = plan.decide(group({"size": 5, "problem": "old"}), followed(version=LATER))
    found = write.records["w"]
    assert (found.version, found.moment, found.size, found.problem) == (LATER, NOW - 5, 0, "")


@pytest.mark.parametrize(
    "disks",
    [
        followed(replace(ORDER, holder="c")),
        followed(replace(ORDER, interval=1)),
        followed(replace(ORDER, pause=0)),
        followed(replace(ORDER, cluster=6)),
        followed(replace(ORDER, sources=SOURCES[:1])),
        followed(replace(ORDER, sources=tuple(replace(e, identity="other") for e in SOURCES))),
        followed(replace(ORDER, began=NOW - 3601)),
        followed(replace(ORDER, began=NOW + 3601)),
        followed(seconds=110),
    ],
)
def test_a_copy_is_requested_again_if_it_follows_on_other_terms_or_has_stalled(disks):
    step = plan.decide(group({}), disks)
    assert isinstance(step, Send) and step.order == replace(ORDER, began=0)


def test_the_following_is_stopped_if_another_machine_shows_that_the_volume_is_outdated():
    disks = followed()
    disks.disks["c"] = Disk(copies={"w": Replica(7, "id", LATER)})
    unfit = {"state": State.UNFIT, "problem": "its directory is older than its copy"}
    assert isinstance(plan.decide(group({}, unfit), disks), StopFollowing)


def test_a_changed_annotation_ends_the_wait_after_a_failure():
    failed = {"tried": NOW - 46, "took": 45, "problem": "too busy"}
    assert plan.decide(group(failed), seen()) == Write(wait=29)
    assert isinstance(plan.decide(group(failed, is_reconfigured=True), seen()), Send)


def count_writes(operator):
    """Return a list that gets an entry for each later write of one PersistentVolume."""
    writes, name = [], meta.name(operator.volume())
    operator.user.state.observers.append(
        lambda _, new: writes.append(new) if new and meta.name(new) == name else None
    )
    return writes


@pytest.mark.ci
@operated()
async def test_a_busy_volume_is_recorded_every_30_seconds_and_an_idle_one_never(operator):
    writes, orders = count_writes(operator), len(operator.disks.orders)
    await asyncio.sleep(125)
    assert (len(writes), len(operator.disks.orders)) == (4, orders)

    await operator.user.delete(kinds.DEPLOYMENT, "db")
    await asyncio.sleep(70)
    writes.clear()
    await asyncio.sleep(3600)
    assert (writes, len(operator.disks.orders)) == ([], orders + 1)
    assert age(operator) < 5


@pytest.mark.ci
@operated()
async def test_a_forbidden_pause_fails_the_copy_until_the_annotation_allows_it(operator):
    operator.disks.drives[operator.owner].is_busy = True
    await annotate(operator, "data", "0", MAX_PAUSE)
    await operator.until("it fails", lambda: "stop changing" in operator.record().problem, 2)
    size = operator.record().size
    await operator.until("the size grows", lambda: operator.record().size > size, 20)

    await annotate(operator, "data", "5s", MAX_PAUSE)
    await operator.until("it succeeds", lambda: not operator.record().problem, 2)


@pytest.mark.ci
@operated()
async def test_turning_copies_off_stops_the_following_at_once(operator):
    for claim in "data", "wal":
        await annotate(operator, claim, "off")
    await asyncio.sleep(3)
    assert not (await operator.disks.look(operator.owner)).following


@pytest.mark.ci
@operated(deploys=False)
async def test_machines_of_the_previous_release_copy_every_30_seconds_unless_asked(operator):
    for drive in operator.disks.drives.values():
        drive.is_previous_release = True
    await operator.deploy()
    await recorded_copy(operator)
    for interval, count in (None, 3), ("10s", 8):
        await annotate(operator, "data", interval)
        await annotate(operator, "wal", interval)
        await asyncio.sleep(3)
        operator.disks.orders.clear()
        await asyncio.sleep(92)
        assert count <= len(operator.disks.orders) <= count + 1


@pytest.mark.ci
@pytest.mark.parametrize("is_full", [False, True])
@operated()
async def test_after_a_move_the_copy_goes_to_the_former_owner_unless_that_refuses(
    operator, is_full
):
    former, (holder, third) = operator.owner, others(operator)
    operator.disks.drives[former].is_full = is_full
    assert await operator.request(Request.MOVE, third) == ""
    await recorded_copy(operator)
    assert operator.record().holder == (holder if is_full else former)
    await operator.until("the files are gone", lambda: not operator.disks.drives[former].marks, 5)


@pytest.mark.ci
@operated()
async def test_the_next_copy_avoids_a_former_owner_that_is_being_removed(operator):
    _, third = others(operator)
    assert await operator.request(Request.EVACUATE) == ""
    await recorded_copy(operator)
    assert operator.record().holder == third
