"""A node's Lease, and what a node reports about its machine without being told."""

import asyncio
import os
import shutil

import pytest

from podling.kube import kinds
from podling.kube.client.transport import TransportError
from podling.kube.objects import quantity
from podling.node.kubelet.registration import machine, node_object
from podling.node.kubelet.registration.node_lease import NodeLease
from tests.node.kubelet.registration.api_tap import Tap
from tests.node.kubelet.virtual_node import now, on_virtual_node
from tests.virtual_time import in_virtual_time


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


@in_virtual_time
async def test_each_beat_renews_the_lease_from_whatever_state_and_tells_the_outcome(caplog) -> None:
    tap = Tap()
    results = []
    wanted = [True]
    timings = {"duration": 0.25, "interval": 10, "offset": 0}
    lease = NodeLease(tap.client, "n", lambda: 0, **timings, on_result=results.append)
    names = {"name": "n", "namespace": "kube-node-lease"}
    owner = {"apiVersion": "v1", "kind": "Node", "name": "n", "uid": "u"}
    spec = {"holderIdentity": "n", "leaseDurationSeconds": 1}
    spec["renewTime"] = "1970-01-01T00:00:00.000000Z"

    async def beat(**answers):
        tap.take()
        tap.answers = {"POST": dict, "PUT": dict} | answers
        await asyncio.sleep(10 if now() else 5)
        return [request.method for _, request, _ in tap.calls], results.pop()

    await lease.start("u", lambda: bool(wanted))
    assert await beat() == (["POST"], True)
    assert tap.bodies("POST") == [
        {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": names | {"ownerReferences": [owner]},
            "spec": spec,
        }
    ]
    assert await beat() == (["PUT"], True)
    assert await beat(PUT=404) == (["PUT", "POST"], True)
    for found in ({}, {"spec": {"holderIdentity": "other", "leaseTransitions": 2}}):
        assert await beat(PUT=403) == (["PUT"], False)
        assert await beat(POST=409, GET={"metadata": names} | found) == (
            ["POST", "GET", "PUT"],
            True,
        )
        assert tap.bodies("PUT")[0]["spec"] == found.get("spec", {}) | spec
    tap.delay = 1
    assert await beat() == (["PUT"], False)
    tap.delay = 0
    # After an outage, when servers are busiest, one request is enough.
    assert await beat(PUT=503) == (["PUT"], False)
    assert await beat() == (["PUT"], True)
    tap.delay = 1
    assert await beat() == (["PUT"], False)
    reasons = [text.rpartition(": ")[2] for text in caplog.messages]
    assert reasons == ["refused"] + ["refused", "no API server answered in time"] * 2
    wanted.clear()
    assert await beat() == ([], False)
    await lease.stop()
    assert len(asyncio.all_tasks()) == 1


@in_virtual_time
async def test_a_renewal_that_is_aborted_or_late_does_not_wait_for_the_next_beat() -> None:
    def abort_once(_):
        tap.answers["PUT"] = dict
        raise TransportError("the client has left this server")

    tap = Tap()
    tap.answers = {"POST": dict, "PUT": abort_once}
    results = []
    timings = {"duration": 4, "interval": 1, "offset": 0}
    lease = NodeLease(tap.client, "n", lambda: 0, **timings, on_result=results.append)
    await lease.start("u", lambda: True)
    await asyncio.sleep(1.5)
    tap.delay = 1.25
    await asyncio.sleep(2)
    await lease.stop()
    assert tap.times("PUT") == [1, 1, 2, 3, 3.25]
    assert results == [True] * 3


@in_virtual_time
async def test_a_renewal_that_gets_no_answer_does_not_hold_up_the_next() -> None:
    tap = Tap()
    tap.answers = {"POST": dict, "PUT": dict}
    results = []
    timings = {"duration": 4, "interval": 1, "offset": 0}
    lease = NodeLease(tap.client, "n", lambda: 0, **timings, on_result=results.append)
    await lease.start("u", lambda: True)
    for tap.delay in (0, 60, 0):
        await asyncio.sleep(0.75)
    await lease.stop()
    assert results == [True] * 3  # The second took a whole interval, so the third follows at once.
    assert len(asyncio.all_tasks()) == 1


@in_virtual_time
async def test_a_renewal_that_a_busy_node_begins_late_costs_no_whole_beat() -> None:
    tap = Tap()
    tap.answers = {"POST": dict, "PUT": dict}
    tap.delay = 0.5
    lease = NodeLease(tap.client, "n", lambda: 0, duration=4, interval=1, offset=0)
    await asyncio.sleep(0.75)
    await lease.start("u", lambda: True)
    await asyncio.sleep(0.75)
    tap.delay = 0
    await asyncio.sleep(2)
    await lease.stop()
    assert (tap.times("POST"), tap.times("PUT")) == ([0.75], [1.75, 2, 3])
