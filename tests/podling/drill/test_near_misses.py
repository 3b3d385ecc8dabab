"""What looks like evidence, a doubt or a destination, but is none."""

import pytest

from podling.cluster.state import sightings
from podling.cluster.state.sightings import Sighting
from podling.drill import destinations, evidence
from podling.drill.destinations import Destination
from podling.drill.scenario import DrillError
from tests.podling.drill.records import WEB, life, request, round_of
from tests.podling.drill.test_tally import flaw, play, tally_of


def test_a_refused_connection_has_reached_no_pod():
    record = round_of("crash", life("a"))
    request(record, 9, "", "a", seen=sightings.REFUSED)
    assert not evidence.involved(record)


@pytest.mark.parametrize(("calls", "is_worker"), [("ab", True), ("ab ba", False), ("", False)])
def test_a_worker_calls_others_and_is_never_called(calls, is_worker):
    record = round_of("crash", life("a"), life("b", workload="deployment/queue"))
    for caller, called in calls.split():
        record.traffic.append(Sighting(9, sightings.CONNECTED, f"ip-{called}", f"ip-{caller}:1"))
    assert evidence.is_worker(record, WEB) == is_worker


def test_a_doubt_about_one_round_does_not_undo_the_finding_of_another():
    tally = tally_of("rollout")
    outcome = play(tally, "rollout", flaw())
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
