"""A volume's containers run only while its lease is renewed."""

import os
import signal

import pytest
from msgspec.structs import replace

from podling.kube.objects import database_roles, volume_lease, volume_state
from podling.kube.objects.database_roles import Roles, Stage, Standby
from podling.kube.objects.errors import Conflict
from podling.node import lease_files
from podling.node.runtime.shim import process_table
from podling.node.volume_marks import VolumeMarks
from podling.operate.leases import alone
from podling.operate.leases.grants import Grantor
from tests.podling.diagnosis.placed_volumes import RECORD
from tests.podling.operate.leases.rig import FOLDER, LEASE, VOLUME
from tests.waiting import until


async def killed(container):
    await until(lambda: container.poll() is not None, "the container ends")
    assert container.returncode == -signal.SIGKILL


async def fence_ends(pid):
    await until(lambda: not (now := process_table.stat(pid)) or now.state == "Z", "the fence ends")


@pytest.mark.ci
async def test_a_surrendered_lease_kills_and_bars_containers_until_it_is_ended(rig):
    container = rig.container()
    await rig.begin()
    assert (await rig.lease()).term == LEASE.term
    assert not rig.why_closed()

    await rig.holder.surrender(FOLDER)

    assert container.poll() == -signal.SIGKILL
    await rig.holding.aclose()
    await rig.start_holder()
    assert 'the lease of the volume "data" has expired' in rig.why_closed()
    assert not alone.expired(rig.layout)
    await rig.holder.end(await rig.volume())
    assert not (rig.why_closed() or rig.holder.holds(FOLDER) or (await rig.lease()).term)


async def test_a_refusal_outlasts_the_grantor_and_a_malformed_term_is_no_path(tmp_path):
    grantor = Grantor(tmp_path)
    assert not grantor.silence("one").has_granted
    assert grantor.grant("one") and grantor.silence("one").has_granted
    await grantor.refuse("one")
    assert not (grantor.grant("one") or Grantor(tmp_path).grant("one"))
    with pytest.raises(ValueError, match="letters"):
        await grantor.refuse("../one")


@pytest.mark.release
async def test_the_grantor_renews_and_the_quorum_only_if_that_fails(rig):
    container = rig.container()
    await rig.begin()
    first = await rig.lease()
    await until(lambda: rig.grantor.silence(LEASE.term).has_granted)
    await rig.outlasts_a_lease()
    assert (await rig.lease()).renewals < first.renewals + 3, "only a slow answer costs a write"
    first = await rig.lease()

    await rig.granting.aclose()
    await rig.outlasts_a_lease()
    assert (await rig.lease()).renewals > first.renewals
    assert container.poll() is None


@pytest.mark.release
async def test_a_lease_outlasts_a_long_absence_of_the_agent(rig):
    container = rig.container()
    await rig.begin()
    fence = rig.fence().pid
    await rig.holding.aclose()
    await rig.outlasts_a_lease()
    await rig.start_holder()
    await rig.outlasts_a_lease()
    assert (rig.fence().pid, container.poll()) == (fence, None)


@pytest.mark.release
async def test_a_revoked_and_refused_lease_expires_in_time(rig):
    container = rig.container()
    await rig.begin()
    await rig.change(volume_lease.revoked)
    await rig.grantor.refuse(LEASE.term)
    await killed(container)
    assert rig.grantor.silence(LEASE.term).seconds < LEASE.seconds + 1
    assert rig.why_closed()


@pytest.mark.release
@pytest.mark.parametrize("number", [signal.SIGSTOP, signal.SIGKILL])
async def test_containers_end_although_the_agent_is_gone_and_the_fence_is_hit(rig, number):
    container = rig.container(user=1234 if os.geteuid() == 0 else None)
    await rig.begin()
    await rig.holding.aclose()
    os.kill(rig.fence().pid, number)
    await killed(container)


@pytest.mark.release
@pytest.mark.skipif(os.geteuid() != 0, reason="this needs a PID namespace")
@pytest.mark.parametrize(
    ("number", "handler"), [(signal.SIGSTOP, ""), (signal.SIGKILL, "trap exit QUIT;")]
)
async def test_the_first_process_of_a_pid_namespace_ends_too(rig, number, handler):
    script = f"{handler} while :; do sleep 100 & wait; done"
    parent = rig.container("unshare", "--pid", "--kill-child", "sh", "-c", script)
    (init,) = await until(lambda: process_table.children(parent.pid))
    rig.record_container(init)
    await rig.begin()
    await rig.holding.aclose()
    os.kill(rig.fence().pid, number)
    await until(lambda: parent.poll() is not None, "the container ends")


@pytest.mark.release
async def test_a_lease_that_the_record_lacks_is_ended_and_its_fence_spares_the_container(rig):
    container, stale = rig.container(), await rig.volume()
    await rig.change(volume_lease.ended)
    with pytest.raises(Conflict):
        await rig.holder.begin(stale, LEASE)
    fence = rig.fence().pid
    await until(lambda: not rig.holder.holds(FOLDER), "the lease is ended")
    await fence_ends(fence)
    assert container.poll() is None


@pytest.mark.release
async def test_an_outdated_record_cannot_replace_the_term_that_the_quorum_has(rig):
    stale = await rig.volume()
    await rig.begin()
    with pytest.raises(Conflict):
        await rig.holder.begin(stale, replace(LEASE, term="two"))
    assert rig.holder.lease_of(FOLDER).term == LEASE.term


@pytest.mark.release
async def test_the_directory_of_a_volume_that_has_gone_is_never_mounted_again(rig):
    container = rig.container()
    await rig.begin()
    await rig.client.patch(VOLUME, "pv-data", {"metadata": {"finalizers": None}})
    await rig.client.delete(VOLUME, "pv-data")
    await killed(container)
    with pytest.raises(OSError, match="still uses"):
        await rig.holder.forget(FOLDER)
    (rig.links / "data").unlink()
    await until(lambda: not lease_files.folders(rig.layout.volumes), "the lease is forgotten")
    found = VolumeMarks(rig.layout.volumes).directory(FOLDER)
    assert "closed" in volume_state.why_not_mountable(RECORD, found)


@pytest.mark.release
@pytest.mark.parametrize("is_taken_over", [False, True])
async def test_serving_alone_lasts_until_the_quorum_is_back(rig, is_taken_over):
    roles = Roles(format=1, identity="id", standby=Standby("node-a", 1, Stage.CURRENT))
    await rig.change(lambda volume: database_roles.recorded(volume, roles))
    await rig.begin()
    assert not alone.problems(rig.layout)
    await rig.holding.aclose()
    await rig.granting.aclose()
    await until(lambda: alone.expired(rig.layout), "the lease expires")

    reasons = []
    assert alone.serve(rig.layout, [FOLDER], lambda _: reasons.append(rig.why_closed()))
    assert reasons[0] and not rig.why_closed()
    container = rig.container()
    if is_taken_over:
        await rig.change(volume_lease.revoked)
    await rig.start_holder()

    if is_taken_over:
        await killed(container)
        assert rig.why_closed()
    else:
        await until(lambda: not rig.holder.holds(FOLDER), "the lease is ended")
        assert database_roles.of(await rig.volume()).current is None
        assert container.poll() is None
