"""Rounds that differ in one observation, which alone decides what is concluded."""

import pytest

from podling.cluster.state import sightings
from podling.cluster.state.sightings import Sighting
from podling.tools.drill import evidence, findings
from podling.tools.drill.drills import Drill
from podling.tools.drill.record import NEVER, Connection, Inspection
from podling.tools.drill.workloads import Workload
from tests.podling.tools.drill.records import WEB, found, leaving, life, request, round_of

OTHER = "deployment/other"


@pytest.mark.parametrize(
    ("counts", "restarted"), [((1, 1, 1), NEVER), ((0, 1, 2), 11), ((1, 1, 2), 12)]
)
def test_only_a_restart_after_the_fault_shows_that_it_has_happened(counts, restarted):
    record = round_of("crash")
    owner = {"kind": "StatefulSet", "name": "web", "controller": True}
    metadata = {"name": "a", "uid": "a", "ownerReferences": [owner]}
    spec = {"containers": [{"name": "main"}, {"name": "side"}]}
    for now, count in zip((9, 11, 12), counts, strict=True):
        status = {"containerStatuses": [{"name": "main", "restartCount": count}]}
        record.see_pods([{"metadata": metadata, "spec": spec, "status": status}], now)
    assert record.lives["a"].restarted == restarted
    assert record.lives["a"].containers == ["main", "side"]
    assert evidence.has_changed(record) == (restarted != NEVER)


@pytest.mark.parametrize(
    ("fields", "count"),
    [
        ({}, 1),
        ({"restarted": 21}, 0),
        ({"node": "hit"}, 0),
        ({"workload": WEB}, 0),
        ({"ready": 11}, 0),
        ({"ready": 11, "probed_out": "main"}, 1),
    ],
)
def test_a_casualty_was_spared_by_both_the_fault_and_the_diagnosis(fields, count):
    restarted = life("a", **{"restarted": 12, "workload": OTHER} | fields)
    record = round_of("crash", restarted, node="hit")
    record.judged_until = 20
    assert len(record.collateral_restarts()) == count


def test_a_container_that_is_stopped_in_a_living_pod_has_failed_a_probe():
    record = round_of("rollout", life("a"), leaving("b"))
    seen = {"stranger": sightings.ENTERED, "a": sightings.SIGTERM, "b": sightings.EXITED}
    record.see_nodes(Sighting(11, kind, uid=uid, container="main") for uid, kind in seen.items())
    endings = [(each.probed_out, each.exits) for each in record.lives.values()]
    assert endings == [("main", {}), ("", {"main": 11})]


@pytest.mark.parametrize(
    ("scaled", "after", "resets"), [(WEB, 1, {WEB: (2, 1)}), (WEB, 3, {}), (OTHER, 1, {})]
)
def test_a_reset_lowers_the_replicas_of_an_autoscaler(scaled, after, resets):
    record = round_of("command")
    record.autoscalers[scaled] = "a"
    for count in (2, after):
        record.see_workloads([Workload(WEB, count, {"metadata": {}, "spec": {"replicas": count}})])
    assert record.resets == resets


@pytest.mark.parametrize(
    ("connection", "is_tested"),
    [
        (Connection(80, "ip-far", True), True),
        (Connection(80, "ip-far", False), False),
        (Connection(4000, "ip-far", True), False),
        (Connection(80, "ip-b", True), False),
        (Connection(80, "ip-late", True), False),
    ],
)
def test_the_loss_of_a_node_tests_only_the_open_connections_to_it(connection, is_tested):
    lost = life("a", interior=Inspection({80}, {connection, Connection(80, "ip-near", True)}))
    spared = life("b", node="node-2", interior=Inspection({80}, {Connection(80, "ip-far", True)}))
    far = life("far", 0, OTHER, "node-2"), life("late", 11, OTHER, "node-2")
    near = life("near", 0, OTHER)
    record = round_of("kill-node", lost, spared, life("idle"), near, *far, node="node-1")
    request(record, 11, "timeout")
    assert bool(list(evidence.remarks(record))) != is_tested


def test_a_url_leads_only_to_the_pod_of_its_own_connection():
    record = round_of("crash", life("a"), life("b"))
    request(record, 9, "", "a")
    record.traffic += [Sighting(9, sightings.CONNECTED, to, "ip-a:1") for to in ("ip-b", "outside")]
    assert evidence.responding_addresses(record, "url") - {""} == {"ip-a"}
    assert evidence.calls(record) == {(evidence.LOAD, "ip-a"), ("ip-a", "ip-b")}


@pytest.mark.parametrize(
    ("node", "blamed"), [("node-2", ("drops-jobs", WEB)), ("node-1", ("lost-data", ""))]
)
def test_a_loss_is_the_worker_s_only_if_no_server_was_hit(node, blamed):
    record = round_of("drain", life("a"), life("b", 0, OTHER, node), node="node-1")
    record.drill = Drill("id", "drain")
    record.traffic.append(Sighting(9, sightings.CONNECTED, "ip-b", "ip-a:1"))
    finding = findings.of_lost(record, {1: 9})
    assert (finding.cause, finding.workload) == blamed


@pytest.mark.parametrize(
    ("start", "is_kept", "cause"),
    [
        (9.8, False, "cut-off-by-sigterm"),
        (10, False, "no-prestop"),
        (10, True, "cut-off-by-sigterm"),
    ],
)
def test_only_a_connection_that_the_server_had_taken_is_cut_off(start, is_kept, cause):
    record = round_of("rollout", leaving("a"), life("b"))
    request(record, start, "broken", "a", seconds=1, may_have_crossed=is_kept)
    assert found(record) == [(cause, WEB)]


@pytest.mark.parametrize(
    ("ports", "signal", "ending", "failure", "cause"),
    [
        ({80, 81}, 15, 15.1, "broken", "sidecar-stops-first"),
        ({80}, 15, 15.1, "broken", "cut-off-by-sigterm"),
        ({80, 81}, 15, 17, "broken", "cut-off-by-sigterm"),
        ({80, 81}, 11, 12, "error", "sidecar-stops-first"),
    ],
)
def test_a_sidecar_is_missed_if_it_serves_and_ends_first(ports, signal, ending, failure, cause):
    times = {"signals": {"main": 15, "side": signal}, "exits": {"main": 17, "side": ending}}
    stopping = life("a", deleted=10.1, interior=Inspection(ports), **times)
    record = round_of("rollout", stopping, life("b"))
    request(record, 16, failure, "a")
    assert found(record) == [(cause, WEB)]


@pytest.mark.parametrize(("pre_stop", "cause"), [(3, "no-prestop"), (4, "stale-address")])
def test_a_pod_that_is_called_without_a_proxy_is_blamed_by_the_time(pre_stop, cause):
    record = round_of("rollout", leaving("a", pre_stop=pre_stop), life("b"))
    record.traffic.append(Sighting(9, sightings.ENTERED, "ip-a"))
    request(record, 14.2, "error")
    assert found(record) == [(cause, WEB)]


@pytest.mark.parametrize(("is_undone", "cause"), [(False, "recreate"), (True, "one-replica")])
def test_the_strategy_is_not_blamed_for_a_pod_that_the_drill_has_deleted(is_undone, cause):
    record = round_of("rollout", leaving("a"), life("b", 14))
    record.is_restart_undone = is_undone
    request(record, 11, "refused", "a")
    request(record, 17, "refused", "b")
    assert found(record) == [(cause, WEB), ("ready-too-soon", WEB)]


def test_a_request_that_fails_shows_no_kept_connection():
    lingering = leaving("a", kills={"main": 40}, interior=Inspection({80}), later=Inspection())
    record = round_of("rollout", lingering, life("b"))
    request(record, 20, "refused", "a")
    request(record, 21, "")
    assert [each.cause for each in findings.of_kills(record)] == ["sigterm-ignored"]


def test_each_gap_between_the_fault_and_the_diagnosis_counts():
    flapping = life("a")
    for start in (5, 11, 13, 15, 21):
        flapping.readiness += [(start, False), (start + 1, True)]
    record = round_of("crash", flapping)
    record.judged_until = 20
    assert record.gaps(WEB) == [(11, 12), (13, 14), (15, 16)]
