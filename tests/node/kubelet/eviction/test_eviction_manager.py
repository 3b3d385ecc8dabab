"""Evictions of real processes."""

import pytest

from podling.kube import kinds
from podling.node.kubelet.planning.eviction_thresholds import EvictionPolicy
from tests import abilities
from tests.node.kubelet.builders import pod, shell
from tests.node.kubelet.node_harness import NODE, Node, condition, phase_is

WRITE = "head -c 5M /dev/zero >{}; exec sleep 600"


async def restart(node: Node, hard: dict[str, str]) -> None:
    await node.stop_kubelet()
    node.changes = {"eviction": EvictionPolicy(hard, interval=0.1)}
    await node.start_kubelet()


async def message(node: Node, name: str) -> str:
    evicted = await node.until_pod(phase_is("Failed"), "the eviction", name)
    assert evicted["status"]["reason"] == "Evicted"
    return str(evicted["status"]["message"])


@pytest.mark.release
@pytest.mark.parametrize(
    ("signal", "kind", "script"),
    [
        ("memory.available", "MemoryPressure", "dd if=/dev/zero bs=32M count=1 | sleep 600"),
        ("nodefs.available", "DiskPressure", WRITE.format("file")),
        ("pid.available", "PIDPressure", "for i in $(seq 20); do sleep 600 & done; wait"),
    ],
)
async def test_pressure_evicts_who_uses_the_resource_and_keeps_new_pods_out(
    real: Node, signal: str, kind: str, script: str
) -> None:
    for name, command in (("modest", "exec sleep 600"), ("greedy", script)):
        await real.create(pod(name=name, container=shell(command)))
        await real.until_running(name)
    await restart(real, {signal: "1Ei"})
    assert "The node was low on resource" in await message(real, "greedy")

    async def reported() -> bool:
        return condition(await real.client.get(kinds.NODE, NODE), kind) == "True"

    await real.until(reported, kind)
    await real.create(pod(name="late", container=shell("true")))
    assert f"The node had condition: [{kind}]" in await message(real, "late")
    await real.until_running("modest")


@pytest.mark.ci
async def test_storage_limits_are_enforced(real: Node) -> None:
    await restart(real, {})
    for name, limit, to in (
        ("fits", "9Mi", "file"),
        ("files", "1Mi", "file"),
        ("log", "1Mi", "&2"),
    ):
        resources = {"limits": {"ephemeral-storage": limit}}
        await real.create(pod(name=name, container=shell(WRITE.format(to), resources=resources)))
    for name in ("files", "log"):
        assert "exceeds the total limit of containers 1Mi" in await message(real, name)
    if abilities.PRIVATE_MOUNTS:
        spec = shell(WRITE.format("/mnt/file"), volumeMounts=[{"name": "v", "mountPath": "/mnt"}])
        await real.create(
            pod(container=spec, volumes=[{"name": "v", "emptyDir": {"sizeLimit": "1Mi"}}])
        )
        assert (
            await message(real, "web") == 'Usage of EmptyDir volume "v" exceeds the limit "1Mi". '
        )
    await real.until_running("fits")
