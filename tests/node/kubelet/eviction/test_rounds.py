"""What each round of the eviction manager does, on disks whose figures the test sets."""

import asyncio
import os

import pytest

from podling.kube import kinds
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.housekeeping.image_gc import ImagePolicy
from podling.node.kubelet.planning.eviction_thresholds import EvictionPolicy
from tests.node.kubelet.builders import pod
from tests.node.kubelet.node_harness import condition
from tests.node.kubelet.steps import served
from tests.node.kubelet.virtual_node import UNAVAILABLE, on_virtual_node

POLICY = EvictionPolicy({"nodefs.available": "10%", "nodefs.inodesFree": "10%"})
LIMITED = {"resources": {"limits": {"ephemeral-storage": "1Mi"}}}


@pytest.fixture
def free(monkeypatch):
    """The free percent of blocks and of inodes, by the name of a directory."""
    percent = {}

    def statvfs(path):
        blocks, inodes = percent.get(os.path.basename(path), (50, 50))
        return os.statvfs_result((1, 1024, 100, 99, blocks, 1000, 999, inodes * 10, 0, 255))

    monkeypatch.setattr(os, "statvfs", statvfs)
    return percent


def fill(node):
    """Let each pod use much of the disk, beside two unused images."""
    layer = {"used_bytes": {"value": 2**30}, "inodes_used": {"value": 999}}
    used = {"containers": [{"attributes": {"metadata": {"name": "app"}}, "writable_layer": layer}]}
    sandboxes = node.runtime.sandboxes.values()
    images = [{"id": n, "size": 1} for n in "ab"]
    node.wire.answers |= {
        "ListPodSandboxStats": cri.ListPodSandboxStatsResponse(
            stats=[
                {"attributes": {"metadata": s.config.metadata}, "linux": used} for s in sandboxes
            ]
        ),
        "ListImages": lambda _: cri.ListImagesResponse(images=images),
        "RemoveImage": lambda _: images.pop(0) and cri.RemoveImageResponse(),
    }


@pytest.mark.parametrize(
    ("disks", "threshold", "resource", "left", "removed", "evicted"),
    [
        ({"logs": (10, 9)}, 99, "inodes", "90", [10, 20], 30),
        ({"logs": (9, 9)}, 100, "ephemeral-storage", "9Ki", [], 10),
    ],
)
@on_virtual_node
async def test_the_fuller_disk_costs_an_image_each_round_and_then_a_pod(
    node, free, disks, threshold, resource, left, removed, evicted
):
    api = served(node)
    await node.start(eviction=POLICY, image_gc=ImagePolicy(threshold, minimum_age=0))
    await node.run(pod())
    fill(node)
    free |= disks
    await asyncio.sleep(6)
    assert condition(await node.client.get(kinds.NODE, "node-1"), "DiskPressure") == "True"
    status = await node.status(evicted - 5)
    assert (node.wire.times("RemoveImage"), node.wire.times("StopContainer")) == (
        removed,
        [evicted],
    )
    assert f"{resource}. Threshold quantity: 10%, available: {left}. " in status["message"]
    assert await node.events(kind="Warning") == [
        f"Warning EvictionThresholdMet: Attempting to reclaim {resource}",
        f"Warning Evicted: {status['message']}",
    ]
    signal = "nodefs.inodesFree" if resource == "inodes" else "nodefs.available"
    assert f'evictions{{eviction_signal="{signal}"}} 1\n' in await api.stats.kubelet_metrics()
    about = (await node.client.list(kinds.EVENT)).items[0]["involvedObject"]
    assert about == {"apiVersion": "v1", "kind": "Node", "name": "node-1", "uid": "node-1"}


@on_virtual_node
async def test_pods_over_their_limits_go_together_and_hold_up_others_only_for_a_while(node, free):
    await node.start(eviction=POLICY, image_gc=ImagePolicy(100))
    await node.run(pod(), 11)
    assert not node.wire.times("ListPodSandboxStats")
    for name in "ab":
        await node.run(pod(name=name, container=LIMITED), 1)
    node.wire.answers["ListContainerStats"] = UNAVAILABLE
    await asyncio.sleep(10)
    fill(node)
    free["logs"] = 9, 50
    node.wire.delays["StopContainer"] = 9999
    await asyncio.sleep(50)
    assert node.wire.times("ListPodSandboxStats") == [20, 30, 30, 70, 70]
    assert node.wire.times("StopContainer")[:2] == [30, 30]
    assert not await node.events("EvictionThresholdMet")
