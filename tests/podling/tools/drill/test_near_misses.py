"""What looks like evidence, a doubt or a destination, but is none."""

import pytest

from podling.cluster.state import sightings
from podling.cluster.state.sightings import Sighting
from podling.tools.drill import destinations, evidence, findings
from podling.tools.drill.destinations import Destination
from podling.tools.drill.record import NEVER, Connection, Inspection, Request
from podling.tools.drill.report import Outcome
from podling.tools.drill.scenario import DrillError, Scenario
from podling.tools.drill.tally import Tally
from podling.tools.preview.secrecy import Secrecy
from tests.podling.tools.drill.records import WEB, leaving, life, request, round_of


def test_a_refused_connection_has_reached_no_pod():
    record = round_of("crash", life("a"))
    request(record, 9, "", "a", seen=sightings.REFUSED)
    assert not evidence.reached_workloads(record)


@pytest.mark.parametrize(("calls", "is_worker"), [("ab", True), ("ab ba", False), ("", False)])
def test_a_worker_calls_others_and_is_never_called(calls, is_worker):
    record = round_of("crash", life("a"), life("b", workload="deployment/queue"))
    for caller, called in calls.split():
        record.traffic.append(Sighting(9, sightings.CONNECTED, f"ip-{called}", f"ip-{caller}:1"))
    assert evidence.is_worker(record, WEB) == is_worker


def test_pods_that_only_talk_to_each_other_were_not_reached():
    calling = Inspection({80}, {Connection(4000, "ip-c", True)})
    others = (
        life("b", workload="deployment/b", interior=calling),
        life("c", workload="deployment/c"),
    )
    record = round_of("crash", life("a"), *others)
    request(record, 9, "", "a")
    assert evidence.calls(record) == {(evidence.LOAD, "ip-a"), ("ip-b", "ip-c")}
    assert evidence.reached_workloads(record) == {WEB}


def test_the_pod_behind_one_url_says_nothing_about_another():
    record = round_of("crash")
    record.requests = [Request(name, 9, 9, 9, peer=f"ip-{name}") for name in "ab"]
    assert evidence.responding_addresses(record, "a") == {"ip-a"}


def test_what_a_sibling_serves_shows_no_kept_connection():
    lingering = leaving("a", kills={"main": 40}, interior=Inspection({80}), later=Inspection())
    record = round_of("rollout", lingering, life("b"))
    request(record, 20, "", "b")
    assert [each.cause for each in findings.of_kills(record)] == ["sigterm-ignored"]


@pytest.mark.parametrize(("status", "unclean"), [(0, set()), (137, {"main"})])
def test_only_an_exit_code_makes_an_ending_unclean(status, unclean):
    record = round_of("rollout", leaving("a"))
    record.see_nodes([Sighting(11, sightings.KILLED, uid="a", container="main", status=status)])
    assert record.lives["a"].unclean == unclean


def test_a_node_that_is_still_away_was_not_brought_back():
    assert not findings.history(round_of("kill-node", node="node-1", ended=NEVER))


@pytest.mark.parametrize(
    ("failure", "words"), [("error", "an error response"), ("refused", "6 s after its deletion")]
)
def test_a_late_failure_is_not_described_as_cut_off(failure, words):
    record = round_of("rollout", leaving("a", pre_stop=5), life("b"))
    request(record, 16, failure, "a")
    assert words in next(findings.of_failures(record)).summary


def test_a_doubt_about_one_round_does_not_undo_the_finding_of_another():
    tally = Tally(Scenario(check="true"), Secrecy(), str, ["kubectl"])
    outcome = Outcome("rollout", result="failed")
    tally.end_drill(outcome, "", "it has changed no pod")
    assert outcome.result == "failed"


def gateway(namespace, address):
    return {
        "metadata": {"name": "door", "namespace": namespace},
        "spec": {"listeners": [{"port": 8080, "hostname": "*.test"}]},
        "status": {"addresses": [{"type": "Hostname", "value": "door.test"}, {"value": address}]},
    }


@pytest.mark.parametrize(("parent", "address"), [({}, "own"), ({"namespace": "infra"}, "shared")])
def test_a_route_is_reached_only_at_its_own_gateway_host_and_port(parent, address):
    spec = {"parentRefs": [{"name": "door", **parent}], "hostnames": ["shop.test"]}
    route = {"metadata": {"name": "shop", "namespace": "web"}, "spec": spec}
    doors = list(destinations.of_route(route, [gateway("infra", "shared"), gateway("web", "own")]))
    found = destinations.find("http://shop.test:8080", "web", "cluster.local", [], doors)
    assert found == Destination("shop.test", address, 8080)
    for url in ("http://shop.test", "http://other.test:8080"):
        with pytest.raises(DrillError, match="names no Service"):
            destinations.find(url, "web", "cluster.local", [], doors)
