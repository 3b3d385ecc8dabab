"""What takes the place of cgroups on a node that has none."""

import resource

import pytest

from podling.node import container_notes
from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.shim.process_files import ProcessFiles
from tests.node.runtime.launched import shares_shim
from tests.waiting import until

pytestmark = [pytest.mark.also_as_root, shares_shim]

MIB = 1 << 20
HOLD_8_MIB = ("sh", "-c", "dd if=/dev/zero bs=8M count=1 | sleep 60")


async def run(node, name, memory, *command):
    sandbox = await node.sandbox(name, "process")
    linux = {"resources": {"memory_limit_in_bytes": memory}}
    container = await node.create(sandbox, *command, linux=linux)
    await node.start_container(container)
    return container


async def resize(node, container, **linux):
    request = cri.UpdateContainerResourcesRequest(container_id=container, linux=linux)
    await node.cri.UpdateContainerResources(request)


def noted(node):
    statuses = (each for event in node.events for each in event.containers_statuses)
    return {each.id: each.annotations.get(container_notes.OVER_MEMORY) for each in statuses}


async def test_excess_memory_is_noted_and_kills_only_on_request(node):
    within = await run(node, "within", 64 * MIB, *HOLD_8_MIB)
    unlimited = await run(node, "unlimited", 0, *HOLD_8_MIB)
    over = await run(node, "over", 4 * MIB, *HOLD_8_MIB)
    note = await until(lambda: noted(node).get(over), "the note")
    assert "its limit is 4Mi. Kubernetes would kill it" in note
    assert 4 <= float(note.split()[3].removesuffix("Mi")) < 16

    await node.stop()
    await node.start()
    status = await node.status(over)
    assert (status.state, status.annotations[container_notes.OVER_MEMORY]) == (
        cri.CONTAINER_RUNNING,
        note,
    )

    await node.stop()
    await node.start(oom_kill=True)

    async def has_ended(container):
        status = await node.status(container)
        return status.finished_at and (status.reason, status.exit_code)

    assert await until(lambda: has_ended(over), "the kill") == ("OOMKilled", 137)
    assert not await has_ended(within)
    assert not await has_ended(unlimited)
    await resize(node, unlimited, memory_limit_in_bytes=4 * MIB)
    assert await until(lambda: has_ended(unlimited), "the kill after a resize")


async def test_a_resize_reaches_the_running_process_and_keeps_the_other_values(node):
    container = await run(node, "web", 64 * MIB, "sleep", "60")
    (record,) = ProcessFiles(node.shim.state_dir).load()
    limits = [resource.prlimit(record.pid, resource.RLIMIT_DATA)[0]]
    await resize(node, container, cpu_shares=7)
    await resize(node, container, memory_limit_in_bytes=512 * MIB)
    limits.append(resource.prlimit(record.pid, resource.RLIMIT_DATA)[0])
    assert limits == [(128 + 1024) * MIB, (1024 + 1024) * MIB]
    await node.stop()
    await node.start()
    found = (await node.status(container)).resources.linux
    assert (found.cpu_shares, found.memory_limit_in_bytes) == (7, 512 * MIB)


async def test_a_pods_limit_applies_to_its_later_containers_that_have_none(node):
    sandbox = await node.sandbox(level="process")
    resources = {"memory_limit_in_bytes": 64 * MIB}
    request = cri.UpdatePodSandboxResourcesRequest(pod_sandbox_id=sandbox, resources=resources)
    await node.cri.UpdatePodSandboxResources(request)
    await node.stop()
    await node.start()
    linux = {"resources": {"oom_score_adj": 999}}
    script = "ulimit -d; cat /proc/self/oom_score_adj"
    container = await node.create(sandbox, "sh", "-c", script, linux=linux)
    await node.start_container(container)
    await node.ended(container)
    assert node.log().split() == [str((128 + 1024) * 1024), "999"]
