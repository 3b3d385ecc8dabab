from podling.proxy.gateway import api, statuses
from podling.proxy.gateway.api import Condition
from tests.proxy.gateway.objects import reasons, ref, route, stored, tls_policy

ACCEPTED = [api.holds("Accepted")]
FOREIGN = {"parentRef": ref("main"), "controllerName": "example.com/x", "conditions": []}


def test_entries_of_other_controllers_stay_where_they_are():
    given = stored(route())
    given["status"] = statuses.of_route(given, api.CONTROLLER, [(ref("main"), ACCEPTED)], 0)
    given["status"]["parents"].append(FOREIGN)
    again = statuses.of_route(given, api.CONTROLLER, [(ref("main"), ACCEPTED)], 99)
    assert again == given["status"]
    assert statuses.of_route(given, api.CONTROLLER, [], 0) == {"parents": [FOREIGN]}


def test_a_route_of_others_gets_no_status():
    assert statuses.of_route(stored(route()), api.CONTROLLER, [], 0) == {}


def test_conditions_name_the_generation_and_partially_invalid_is_removed_when_it_ends():
    partly = [*ACCEPTED, Condition("PartiallyInvalid", True, "UnsupportedValue")]
    old, new = stored(route()), stored(route())
    before = statuses.with_conditions(None, partly, old, 0)
    after = statuses.with_conditions(before, ACCEPTED, new, 99)
    assert reasons(after) == {"Accepted": "Accepted"}
    generation = {"observedGeneration": new["metadata"]["generation"]}
    assert after["conditions"][0] == before["conditions"][0] | generation


def test_a_policy_lists_as_many_gateways_as_fit():
    policy = stored(tls_policy()) | {"status": {"ancestors": [FOREIGN]}}
    found = statuses.of_policy(policy, [(f"default/g{i}", ACCEPTED) for i in range(20)], 0)
    assert (len(found["ancestors"]), found["ancestors"][0]) == (16, FOREIGN)
