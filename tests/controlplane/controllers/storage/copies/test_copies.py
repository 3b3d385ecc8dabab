"""Each local volume has a recent copy on another machine, which nothing older replaces."""

import asyncio
import copy

import pytest

from podling.kube import kinds
from podling.kube.objects import meta, volume_state
from podling.kube.objects.volume_state import Mark, Request, State
from podling.tools.simulate.cluster import volume_mishaps
from podling.tools.simulate.cluster.scenarios import specs
from tests.controlplane.controllers.storage.copies.operated import (
    age,
    annotate,
    operated,
    others,
    recorded_copy,
    writes_on,
)

pytestmark = pytest.mark.ci


@operated()
async def test_a_copy_stays_under_five_seconds_old_until_it_is_deleted_with_its_volume(operator):
    ages = []
    for _ in range(20):
        await asyncio.sleep(5)
        ages.append(age(operator))
    assert max(ages) < 5
    assert operator.record("data").holder == operator.record("wal").holder != operator.owner

    await operator.user.delete(kinds.DEPLOYMENT, "db")
    for claim in volume_mishaps.CLAIMS:
        await operator.user.delete(kinds.PERSISTENT_VOLUME_CLAIM, claim)

    drives = operator.disks.drives.values()
    await operator.until("all is gone", lambda: not any(d.copies or d.marks for d in drives), 20)
    assert not any(drive.aside for drive in drives)


@operated()
async def test_an_annotation_changes_the_copy_interval_or_turns_copying_off(operator):
    await annotate(operator, "data", "1s")
    await asyncio.sleep(3)
    for _ in range(4):
        await asyncio.sleep(1.3)
        assert max(age(operator), age(operator, "wal")) < 1.5

    await annotate(operator, "data", "off")
    await annotate(operator, "wal", "often")
    await asyncio.sleep(100)
    assert (age(operator) > 90, operator.record().is_copied) == (True, False)
    assert len(operator.disks.drives[operator.record().holder].copies) == 2
    assert age(operator, "wal") < 5
    assert "must be a duration" in operator.record("wal").problem


@pytest.mark.parametrize("mishap", ["full", "off", "removed", "emptied"])
@operated()
async def test_a_copy_goes_to_another_machine_when_the_one_that_stores_it_fails(operator, mishap):
    holder, third = others(operator)
    drive = operator.disks.drives[holder]
    drive.is_full = mishap in ("full", "emptied")
    if mishap in ("off", "removed"):
        operator.power_off(holder)
    if mishap == "removed":
        await operator.remove(holder)
    if mishap == "emptied":
        drive.copies.clear()

    await operator.until("it is replaced", lambda: operator.record().holder == third, 50)

    await operator.bring_back(holder)
    await operator.until("the old copy is gone", lambda: not drive.copies, 130)
    assert (operator.record().problem, drive.aside) == ("", [])


@operated(nodes=2)
async def test_a_volume_no_longer_names_a_machine_that_has_lost_its_copy(operator):
    drive = operator.disks.drives[operator.record().holder]
    drive.copies, drive.is_full = {}, True

    await operator.until("it says why", lambda: "is full" in operator.record().problem, 50)

    assert operator.record().holder == ""


@operated(deploys=False)
async def test_a_volume_is_copied_to_a_machine_where_its_pod_could_run(operator):
    for node in ("node-1", "node-3"):
        await operator.user.client.patch(kinds.NODE, node, {"metadata": {"labels": {"a": "b"}}})
    await operator.deploy(nodeSelector={"a": "b"})
    await recorded_copy(operator)
    assert {operator.owner, operator.record().holder} == {"node-1", "node-3"}


@operated(deploys=False, nodes=1, max_nodes=1)
async def test_a_cluster_of_one_machine_does_not_annotate_volumes_for_copying(operator):
    await operator.deploy()
    await asyncio.sleep(60)
    assert volume_state.of(operator.volume()) is None


@operated(deploys=False)
async def test_volumes_of_a_stateful_set_with_several_pods_are_copied_only_on_request(operator):
    claims = [{"metadata": {"name": "data"}, "spec": specs.claim()}]
    for name, count in ("many", 2), ("one", 1):
        spec = specs.workload(name, replicas=count, volumeClaimTemplates=claims)
        await operator.user.create(kinds.STATEFUL_SET, name, spec)
        await operator.user.until_status(kinds.STATEFUL_SET, name, availableReplicas=count)
    await annotate(operator, "data-many-1", "1m")
    await asyncio.sleep(10)

    names = "data-many-0", "data-many-1", "data-one-0"
    assert [bool(operator.record(name).holder) for name in names] == [False, True, True]


@pytest.mark.parametrize(
    ("damage", "problem"),
    [
        ("new disk", "is missing"),
        ("new directory", "is not the one"),
        ("emptied", "was emptied"),
        ("old disk", "is older"),
    ],
)
@operated()
async def test_a_damaged_volume_is_neither_mounted_nor_copied(operator, damage, problem):
    owner, holder = operator.owner, operator.record().holder
    drive = operator.disks.drives[owner]
    await operator.until_copied()
    old = copy.deepcopy(drive)
    await operator.until_copied()
    await operator.down(owner)
    saved = dict(operator.disks.drives[holder].copies)
    drive.folders = {"new disk": {}, "old disk": old.folders}.get(
        damage, dict.fromkeys(drive.folders, ())
    )
    drive.marks = {"emptied": drive.marks, "old disk": old.marks}.get(damage, {})

    await operator.bring_back(owner)
    await asyncio.sleep(70)

    assert (operator.record().state, drive.mounts) == (State.UNFIT, {})
    assert problem in operator.record().problem
    assert operator.disks.drives[holder].copies == saved
    assert problem in await operator.request(Request.MOVE, holder)
    assert await operator.request(Request.RECOVER) == ""
    await writes_on(operator, holder)
    assert operator.writers.lost == [(), ()]


@operated()
async def test_a_volume_is_usable_again_when_its_missing_directory_reappears(operator):
    owner = operator.owner
    drive = operator.disks.drives[owner]
    operator.power_off(owner)
    folders, drive.folders = drive.folders, {}
    await operator.bring_back(owner)
    await operator.until("it is noticed", lambda: operator.record().state is State.UNFIT, 40)

    drive.folders = folders

    await writes_on(operator, owner)


@pytest.mark.parametrize("how", ["restored", "unrecorded"])
@operated()
async def test_the_old_copy_is_preserved_when_the_user_replaces_the_files_of_a_volume(
    operator, how
):
    await operator.until_copied()
    before, volume = operator.record(), operator.volume()
    drives = operator.disks.drives
    if how == "restored":
        drives[operator.owner].marks[f"local.podling.io/{operator.owner}/{meta.name(volume)}"] = (
            Mark("")
        )
    else:
        patch = {"metadata": {"annotations": {volume_state.ANNOTATION: None}}}
        await operator.user.client.patch(kinds.PERSISTENT_VOLUME, meta.name(volume), patch)

    await operator.until("it is set aside", lambda: drives[before.holder].aside, 40)

    await operator.until_copied()
    assert operator.record().identity != before.identity
