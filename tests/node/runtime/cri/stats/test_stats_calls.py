"""The usage of real containers on a node without cgroups."""

import os
import signal
import sys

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


UNAWAITED_CHILD = """
import os, signal, sys, time
signal.signal(signal.SIGCHLD, signal.SIG_IGN)
if not (child := os.fork()):
    while time.process_time() < 0.3:
        filled = b"x" * 1_000_000
    with open("file", "wb") as file:
        file.write(filled)
    print("child", os.getpid(), flush=True)
signal.pause()
"""


async def metrics_of_the_pod(node):
    """Return the values of the only pod and of its containers, by name and labels."""
    (pod,) = (await node.cri.ListPodSandboxMetrics(cri.ListPodSandboxMetricsRequest())).pod_metrics
    every = [*pod.metrics, *(one for each in pod.container_metrics for one in each.metrics)]
    return {(each.name, *each.label_values): each.value.value + each.fraction for each in every}


async def test_counters_do_not_fall_when_a_child_or_a_container_ends(node):
    sandbox = await node.sandbox(level="process")
    container = await node.create(sandbox, sys.executable, "-c", UNAWAITED_CHILD)
    await node.start_container(container)
    await until(lambda: "child" in node.log(), "the child's work")
    before = await metrics_of_the_pod(node)
    counters = [key for key in before if key[0].endswith("_total") and "inodes" not in key[0]]
    cpu = [before[key] for key in counters if key[0] == "container_cpu_usage_seconds_total"]
    assert len(cpu) == 2
    assert 0.25 < cpu[0] == cpu[1] < 30
    assert max(before[key] for key in counters if "pgfault" in key) > 100

    child = int(node.log().split()[-1])
    os.kill(child, signal.SIGKILL)
    await until(lambda: not os.path.exists(f"/proc/{child}"), "the end of the child")
    after = await metrics_of_the_pod(node)
    assert [
        key for key in counters if not before[key] <= after[key] < 1.5 * before[key] + 0.1
    ] == []

    await node.cri.StopContainer(cri.StopContainerRequest(container_id=container))
    await node.cri.RemoveContainer(cri.RemoveContainerRequest(container_id=container))
    last = await metrics_of_the_pod(node)
    of_the_pod = [key for key in counters if key in last]
    assert len(of_the_pod) == 5
    assert [last[key] for key in of_the_pod] == [after[key] for key in of_the_pod]


async def test_what_only_a_cgroup_measures_is_absent(node):
    linux = {"resources": {"cpu_quota": 50_000, "cpu_period": 100_000}}
    sandbox = await node.sandbox(level="process")
    container = await node.create(sandbox, "sleep", "60", linux=linux)
    await node.start_container(container)
    names = {name.removeprefix("container_") for name, *_ in await metrics_of_the_pod(node)}
    assert {name for name in names if name.startswith(("cpu_", "memory_", "oom_"))} == {
        *("cpu_usage_seconds_total", "cpu_user_seconds_total", "cpu_system_seconds_total"),
        *("memory_usage_bytes", "memory_working_set_bytes", "memory_rss", "memory_failures_total"),
    }
    assert "spec_cpu_quota" in names
    request = cri.ContainerStatsRequest(container_id=container)
    assert not (await node.cri.ContainerStats(request)).stats.swap.HasField("swap_usage_bytes")
