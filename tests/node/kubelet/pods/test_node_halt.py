"""A halted node stops its containers as a deletion would, and keeps their pods."""

import pytest

from podling.kube import kinds
from podling.node.kubelet.planning.pod_view import Halt
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.csi.storage_node import StorageNode
from tests.node.kubelet.node_harness import NODE, Node, condition, restarts_of, state_of

HOOK = {"preStop": {"exec": {"command": ["flush"]}}}


async def start_database(node: Node):
    """A pod with a hook, a sidecar and a slow main container; returns the commands run in it."""
    commands = []
    node.runtime.execute = lambda _, command: (commands.append(command), (0, ""))[1]
    node.runtime.stubborn.add("app")
    sidecar = container_spec("proxy", restartPolicy="Always")
    main = container_spec(lifecycle=HOOK)
    await node.create(
        pod(container=main, initContainers=[sidecar], terminationGracePeriodSeconds=600)
    )
    await node.until_ready()
    return commands


async def expect_orderly_stop(node: Node, commands):
    await node.until(lambda: node.runtime.calls["StopContainer"], "SIGTERM")
    assert commands == [["flush"]]
    assert node.runtime.running("web") == ["app", "proxy"]
    assert node.kubelet.halt.remaining(Halt()) == {"default/web": 600}
    node.runtime.exit("web", "app")
    await node.until(lambda: not node.kubelet.halt.remaining(Halt()), "the sidecar to stop")


@pytest.mark.ci
async def test_hooks_run_sidecars_stop_last_and_nothing_starts_until_the_halt_ends(ready_node):
    node = ready_node
    commands = await start_database(node)
    async with node.kubelet.halt.held(Halt()):
        await node.create(pod(name="late"))
        await expect_orderly_stop(node, commands)
        stopped = await node.until_pod(lambda p: "terminated" in state_of(p), "its status")
        assert (stopped["status"]["phase"], condition(stopped, "Ready")) == ("Running", "False")
        assert node.runtime.calls["StartContainer"] == 2
    await node.until_pod(lambda p: restarts_of(p) == 1, "a restart")
    await node.until_running("late")
    assert not {"Failed", "BackOff"} & set(await node.reasons())


@pytest.mark.release
async def test_a_kubelet_that_has_not_read_its_pods_stops_them_in_the_same_way(ready_node):
    node = ready_node
    commands = await start_database(node)
    await node.stop_kubelet()
    await node.client.delete(kinds.NODE, NODE)  # Without a pod CIDR it does not get to its pods.
    kubelet = await node.start_kubelet()
    async with kubelet.halt.held(Halt()):
        await expect_orderly_stop(node, commands)


@pytest.mark.release
async def test_a_second_halt_cuts_the_grace_period_short(ready_node):
    node = ready_node
    commands = await start_database(node)
    async with node.kubelet.halt.held(Halt()):
        await node.until(lambda: node.runtime.calls["StopContainer"], "SIGTERM")
        async with node.kubelet.halt.held(Halt(0)):
            await node.until(lambda: not node.runtime.running("web"), "SIGKILL")
    assert commands == [["flush"]]


@pytest.mark.ci
async def test_a_csi_driver_stops_after_the_pods_that_use_its_volumes(ready_node):
    node = StorageNode(ready_node)
    driver = await node.install()
    await node.claim()
    node.runtime.stubborn.add("app")
    await node.run(terminationGracePeriodSeconds=600)
    mount = {"name": "v", "mountPath": "/pods", "mountPropagation": "Bidirectional"}
    plugin = container_spec("plugin", volumeMounts=[mount], securityContext={"privileged": True})
    volume = {"name": "v", "hostPath": {"path": str(node.directory / "host")}}
    await node.create(pod(name="driver", container=plugin, volumes=[volume]))
    await node.until_running("driver")
    async with node.kubelet.halt.held(Halt()):
        await node.until(lambda: node.runtime.calls["StopContainer"], "SIGTERM")
        assert node.kubelet.halt.remaining(Halt()) == {"default/web": 600}
        assert node.runtime.running("driver") == ["plugin"]
        node.runtime.exit("web", "app")
        await node.until(lambda: not node.runtime.running("driver"), "the driver to stop")
    await driver.stop()
