"""A node's Lease, and what a node reports about its machine without being told."""

import asyncio
import os
import shutil

import pytest

from podling.kube import kinds
from podling.kube.objects import quantity
from podling.node.kubelet.registration import machine, node_object
from tests.node.kubelet.virtual_node import on_virtual_node


@on_virtual_node
async def test_a_deleted_lease_comes_back_and_is_renewed_on_its_beat(node) -> None:
    await node.start(lease_duration=28, lease_renew_interval=7, lease_renew_offset=2)
    await node.client.delete(kinds.LEASE, "node-1", "kube-node-lease")
    await asyncio.sleep(20)
    found = await node.client.get(kinds.NODE, "node-1")
    lease = await node.client.get(kinds.LEASE, "node-1", "kube-node-lease")
    assert lease["spec"] == {
        "holderIdentity": "node-1",
        "leaseDurationSeconds": 28,
        "renewTime": "2026-01-01T00:00:16.000000Z",
    }
    assert lease["metadata"]["ownerReferences"] == [
        {"apiVersion": "v1", "kind": "Node", "name": "node-1", "uid": found["metadata"]["uid"]}
    ]


def test_the_capacity_is_that_of_the_machine(tmp_path) -> None:
    found = node_object.capacity(machine.read(tmp_path / "not/yet"), 9, {})
    assert {name: quantity.parse(text).value() for name, text in found.items()} == {
        "cpu": os.cpu_count(),
        "memory": os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"),
        "ephemeral-storage": pytest.approx(shutil.disk_usage(tmp_path).total, rel=0.1),
        "pods": 9,
    }
