"""The usage of real containers on a node without cgroups."""

import pytest

from podling.node.cripb import api_pb2 as cri
from tests.node.runtime.launched import shares_shim
from tests.waiting import until

pytestmark = [pytest.mark.also_as_root, shares_shim]

LIMIT = 1 << 30
MARKS = {"labels": {"app": "web"}, "annotations": {"a": "b"}}


async def test_a_pod_uses_what_its_running_containers_and_their_children_use(node):
    linux = {"resources": {"memory_limit_in_bytes": LIMIT}}
    sandbox = await node.sandbox(level="process", **MARKS)
    script = "head -c 100000 /dev/urandom >file; sleep 60 & echo up; wait"
    container = await node.create(sandbox, "sh", "-c", script, linux=linux, **MARKS)
    await node.start_container(container)
    waiting = await node.create(sandbox, "true", metadata={"name": "waiting"})
    await until(lambda: "up" in node.log(), "the file")

    request = cri.PodSandboxStatsRequest(pod_sandbox_id=sandbox)
    pod = (await node.cri.PodSandboxStats(request)).stats
    (stats,) = pod.linux.containers
    for found, its_id, name in ((pod, sandbox, "web"), (stats, container, "main")):
        attributes = found.attributes
        assert (attributes.id, attributes.metadata.name) == (its_id, name)
        assert {key: getattr(attributes, key) for key in MARKS} == MARKS
    used = stats.memory.working_set_bytes.value
    assert 50_000 < used < 50_000_000
    assert stats.memory.rss_bytes.value == stats.memory.usage_bytes.value == used
    assert stats.memory.available_bytes.value == LIMIT - used
    assert pod.linux.memory.working_set_bytes.value == used
    assert not pod.linux.memory.HasField("available_bytes"), "the pod has no limit"
    assert not pod.linux.HasField("network"), "the node's counters are not the pod's"
    assert pod.linux.process.process_count.value == 2
    layer = stats.writable_layer
    assert 100_000 <= layer.used_bytes.value < 200_000
    assert 0 < layer.inodes_used.value < 10
    assert layer.fs_id.mountpoint.startswith(str(node.folder))
    parts = (stats.cpu, stats.memory, stats.swap, layer, pod.linux.cpu, pod.linux.process)
    assert min(each.timestamp for each in parts) > (await node.status(container)).started_at
    assert all(each.HasField("usage_core_nano_seconds") for each in (stats.cpu, pod.linux.cpu))

    idle = (await node.cri.ContainerStats(cri.ContainerStatsRequest(container_id=waiting))).stats
    assert (idle.memory.usage_bytes.value, idle.writable_layer.used_bytes.value) == (0, 0)

    request = cri.ListPodSandboxMetricsRequest()
    ((of_container,),) = (
        each.container_metrics
        for each in (await node.cri.ListPodSandboxMetrics(request)).pod_metrics
    )
    values = {each.name: each.value.value for each in of_container.metrics}
    assert (values["container_processes"], values["container_sockets"]) == (2, 0)
    assert values["container_file_descriptors"] >= 5
    described = await node.cri.ListMetricDescriptors(cri.ListMetricDescriptorsRequest())
    assert values.keys() < {each.name for each in described.descriptors}


async def test_lists_of_statistics_have_only_what_runs_and_matches(node):
    names = ("web", "other", "stopped")
    web, other, stopped = [await node.sandbox(name, "process", labels={name: ""}) for name in names]
    containers = [
        await node.create(each, "sleep", "60", labels={each: ""}) for each in (web, other)
    ]
    for container in containers:
        await node.start_container(container)
    await node.cri.StopPodSandbox(cri.StopPodSandboxRequest(pod_sandbox_id=stopped))

    async def of_pods(**wanted):
        listed = await node.cri.ListPodSandboxStats(cri.ListPodSandboxStatsRequest(filter=wanted))
        return [each.attributes.id for each in listed.stats]

    async def of_containers(**wanted):
        listed = await node.cri.ListContainerStats(cri.ListContainerStatsRequest(filter=wanted))
        return [each.attributes.id for each in listed.stats]

    assert await of_pods() == [web, other]
    assert await of_pods(id=web[:13]) == await of_pods(label_selector={"web": ""}) == [web]
    for wanted in ({"id": containers[0]}, {"pod_sandbox_id": web}, {"label_selector": {web: ""}}):
        assert await of_containers(**wanted) == containers[:1]
    await node.cri.StopContainer(cri.StopContainerRequest(container_id=containers[0]))
    assert await of_containers() == containers[1:]
