"""Each request with which a kubelet creates, adopts and updates its Node."""

import asyncio
from dataclasses import replace
from itertools import pairwise
from random import Random

import pytest

from podling.kube import kinds
from podling.kube.control.informer import InformerFactory
from podling.kube.objects.node_selection import POLICIES_NOT_ENFORCED
from podling.node.kubelet.registration import node_object
from podling.node.kubelet.registration.node_status import NodeStatus
from tests.node.kubelet.registration.api_tap import Tap
from tests.node.kubelet.registration.reports import LABELS, REPORT
from tests.node.kubelet.virtual_node import EPOCH, clock, now, on_virtual_node

V4 = "10.1.0.0/24"
V6 = "fd00::/64"
WRITE = "PATCH n/status"


class Reporter(Tap):
    def __init__(self, node, extra=None, **report):
        super().__init__(node.api)
        self.report = replace(REPORT, **report)
        self._informers = InformerFactory(node.client, Random(1))
        parts = self.client, self._informers.informer(kinds.NODE), lambda: self.report
        self.status = NodeStatus(
            *parts, clock, Random(1), extra=extra or {}, spec={"providerID": "p"}, interval=20
        )

    async def __aenter__(self):
        await asyncio.sleep(1 - now())
        await self._informers.start()
        await self.status.start()
        await asyncio.sleep(1)
        return self

    async def __aexit__(self, *_):
        await self.status.stop()
        await self._informers.stop()

    async def change(self, **report):
        self.report = replace(self.report, **report)
        self.status.changed()
        await asyncio.sleep(1)


@on_virtual_node
async def test_a_node_is_created_whole_and_then_gets_only_changes_and_heartbeats(node):
    own = {"kubernetes.io/hostname": "alias"}
    status = Reporter(node).status
    assert (status.uid, status.exists, status.pod_cidrs) == ("", False, ())
    await status.stop()
    async with Reporter(node, {"labels": own, "annotations": {}}) as reporter:
        assert reporter.bodies("POST") == [
            {
                "apiVersion": "v1",
                "kind": "Node",
                "metadata": {"name": "n", "labels": LABELS | own},
                "spec": {"providerID": "p"},
                "status": node_object.status(REPORT, {}, EPOCH + 1),
            }
        ]
        assert reporter.take() == ["GET", "POST"]
        metadata = (await node.client.get(kinds.NODE, "n"))["metadata"]
        assert (reporter.status.uid, reporter.status.exists) == (metadata["uid"], True)
        await asyncio.sleep(40)
        await reporter.change()
        await reporter.change(allocatable={"cpu": "2", "a.b/c": "1"})
        await reporter.change(allocatable={"cpu": "1"})
    assert reporter.times(WRITE) == [21, 41, 43, 44]
    first, *_, last = reporter.bodies(WRITE)
    assert first["metadata"] == {"resourceVersion": metadata["resourceVersion"]}
    assert first["status"].keys() == {"conditions"}
    assert last["status"]["allocatable"] == {"cpu": "1", "a.b/c": None}


@pytest.mark.parametrize(
    ("fields", "cidrs", "writes"),
    [
        ({}, (), 1),
        ({"spec": {"podCIDR": V4}}, (V4,), 0),
        ({"spec": {"podCIDR": V4, "podCIDRs": [V4, V6]}}, (V4, V6), 0),
        ({"status": {"conditions": [{"type": "Ready", "status": "True"}]}}, (), 0),
    ],
)
@on_virtual_node
async def test_a_starting_kubelet_leaves_a_node_that_was_working_alone(node, fields, cidrs, writes):
    await node.api.store(kinds.NODE, {"metadata": {"name": "n", "labels": LABELS}, **fields})
    async with Reporter(node, readiness=node_object.STARTING) as reporter:
        assert reporter.status.pod_cidrs == cidrs
        assert reporter.status.addressed.is_set() == bool(cidrs)
        assert reporter.take() == ["GET", *["PATCH"] * writes]
        await reporter.change(readiness=node_object.READY)
        assert reporter.take() == ["PATCH"]


@pytest.mark.parametrize("enforces", [True, False])
@on_virtual_node
async def test_an_adopted_node_gets_its_status_even_while_its_marks_are_refused(node, enforces):
    labels = LABELS | {POLICIES_NOT_ENFORCED: "true"}
    status = node_object.status(REPORT, {}, 0)
    await node.create(kinds.NODE, "n", metadata={"name": "n", "labels": labels}, status=status)
    reporter = Reporter(node, {"annotations": {"a": "b"}}, enforces_policies=enforces)
    reporter.answers["PATCH nodes/n"] = 403
    async with reporter:
        assert reporter.times(WRITE) == [1]
        reporter.answers.clear()
        reporter.take()
        await asyncio.sleep(25)
    dropped = {"labels": LABELS | {POLICIES_NOT_ENFORCED: None}} if enforces else {}
    assert reporter.bodies("PATCH nodes/n") == [{"metadata": {"annotations": {"a": "b"}} | dropped}]


@on_virtual_node
async def test_a_refused_registration_is_explained_and_repeated_each_second(node, caplog):
    reporter = Reporter(node)
    reporter.answers |= {"GET": 404, "POST": 403}
    async with reporter:
        await asyncio.sleep(8)
        pauses = [b - a for a, b in pairwise(reporter.times("POST"))]
        assert pauses[0] < 0.1 < 0.5 < max(pauses) < 1
        assert not reporter.status.registered.is_set()
        assert "cannot register this node: refused" in caplog.text
        reporter.answers.clear()
        await asyncio.sleep(1)
        assert reporter.status.registered.is_set()


@on_virtual_node
async def test_a_late_watch_neither_delays_a_status_nor_loses_a_foreign_condition(node):
    foreign = {"type": "Other", "status": "True"}
    async with Reporter(node) as reporter:
        node.api.watch_delay = lambda: 15
        reporter.take()
        for port in (1, 2):
            await reporter.change(port=port)
            assert reporter.take() == ["PATCH"]
        patch = {"status": {"conditions": [foreign]}}
        await node.client.patch(kinds.NODE, "n", patch, subresource="status")
        await reporter.change(port=3)
        assert reporter.take() == ["PATCH", "GET", "PATCH"]
        found = (await node.client.get(kinds.NODE, "n"))["status"]["conditions"]
        assert [each["type"] for each in found][::4] == ["Other", "Ready"]
        await node.client.delete(kinds.NODE, "n")
        await reporter.change(port=4)
        assert (reporter.take(), reporter.status.exists) == (["PATCH"], False)


@on_virtual_node
async def test_a_node_exists_before_the_watch_shows_it_and_not_after_its_deletion(node):
    node.api.watch_delay = lambda: 2
    async with Reporter(node) as reporter:
        assert reporter.status.exists
        await asyncio.sleep(3)
        await node.client.delete(kinds.NODE, "n")
        await asyncio.sleep(3)
        assert not reporter.status.exists
        await reporter.change(port=1)
        assert reporter.take() == ["GET", "POST"]
