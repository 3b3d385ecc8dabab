"""A round passes only if its fault happened, and if pods served its requests."""

import pytest

from podling.cluster.state import sightings
from podling.cluster.state.sightings import Sighting
from podling.tools.drill import evidence, findings
from tests.podling.tools.drill.records import WEB, called_by, leaving, life, request, round_of

QUEUE = "statefulset/queue"


@pytest.mark.parametrize(
    ("kind", "lives", "at", "doubt"),
    [
        ("rollout", [leaving("a"), life("b", 11)], "a", ""),
        ("rollout", [leaving("a"), life("b", 11)], "", "no request was seen"),
        ("rollout", [leaving("a"), life("b")], "a", "b was not replaced"),
        ("command", [life("a")], "a", "it has changed no pod"),
        ("command", [life("a"), life("b", 11)], "a", ""),
        ("crash", [life("a")], "a", "it has changed no pod"),
    ],
)
def test_why_a_round_proves_nothing(kind, lives, at, doubt):
    record = round_of(kind, *lives)
    request(record, 11, "", at)
    assert (
        evidence.why_inconclusive(record).startswith(doubt)
        if doubt
        else not evidence.why_inconclusive(record)
    )


@pytest.mark.parametrize(("status", "reached"), [(308, {WEB}), (200, set())])
def test_a_redirect_counts_only_if_a_pod_has_sent_one(status, reached):
    record = round_of("rollout", life("a"))
    request(record, 9, "", peer="ingress", status=308)
    record.traffic.append(Sighting(9, sightings.ANSWERED, "ip-a", status=status))
    assert (
        evidence.reached_workloads(record, evidence.responding_addresses(record, "url")) == reached
    )


@pytest.mark.parametrize(("caller", "reached"), [("ip-controller", {WEB}), ("node", set())])
def test_a_controller_in_another_namespace_must_have_called_a_pod(caller, reached):
    record = round_of("rollout", life("a", interior=called_by(caller)))
    record.pod_addresses = {"ip-controller"}
    request(record, 9, "", "controller")
    assert evidence.reached_workloads(record) == reached


def test_a_command_reaches_a_pod_by_exec():
    record = round_of("rollout", life("a"))
    record.see_nodes([Sighting(9, sightings.ENTERED, uid="a")])
    assert evidence.reached_workloads(record) == {WEB}


@pytest.mark.parametrize(("caller", "cause"), [("ip-a", "drops-jobs"), ("node", "lost-data")])
def test_a_worker_is_involved_by_its_queue_and_blamed_for_what_it_took(caller, cause):
    queue = life("queue", workload=QUEUE, interior=called_by(caller, "node"))
    record = round_of("rollout", leaving("a", interior=called_by("node")), queue)
    request(record, 9, "", "queue")
    assert findings.of_lost(record, {1: 9}).cause == cause
    assert bool(list(evidence.remarks(record))) == (caller == "node")


@pytest.mark.parametrize(("node", "remarks"), [("node-1", 1), ("node-2", 0)])
def test_callers_that_die_with_their_server_show_no_dead_connection(node, remarks):
    caller = life("caller", workload="deployment/front", node=node)
    record = round_of(
        "kill-node", life("a", interior=called_by("ip-caller")), caller, node="node-1"
    )
    request(record, 9, "", "caller")
    assert len(list(evidence.remarks(record))) == remarks


@pytest.mark.parametrize(("status", "reached"), [(200, {WEB}), (0, set())])
def test_a_response_from_a_pod_s_own_address_needs_no_open_connection(status, reached):
    record = round_of("rollout", life("a"))
    request(record, 9, "", peer="ip-a", status=status)
    assert evidence.reached_workloads(record) == reached


@pytest.mark.parametrize(("caller", "expected"), [("ip-queue", True), ("ip-b", False)])
def test_a_dependency_is_called_by_another_workload(caller, expected):
    queue = life("queue", workload=QUEUE, interior=called_by("ip-a"))
    record = round_of("restart-all", life("a", interior=called_by(caller)), life("b"), queue)
    request(record, 9, "", "a")
    assert evidence.is_dependency(record) == expected
