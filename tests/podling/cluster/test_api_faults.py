"""The Python API for faults sets the rules that the API server then follows."""

from datetime import timedelta

import pytest

from podling.cluster.api_faults import Faults
from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.waiting import WaitTimeout
from podling.kube.client.transport import HttpRequest
from podling.kube.objects.errors import BadRequest, NotFound

PATH = "/podling/v1/faults"


@pytest.fixture
def faults(served):
    return Faults(AdminClient.of(served.layout))


def test_a_rule_fails_its_calls_and_its_counts_outlast_it(served, faults):
    def status(resource):
        return served.api.respond(HttpRequest("GET", f"/api/v1/{resource}")).status

    with faults.fail(429, retry_after=3, verb="get,list", resource="pods", nth=2) as rule:
        assert [status(each) for each in ("pods", "nodes")] == [200, 200]
        with pytest.raises(WaitTimeout, match=r"matched 1 call\(s\) and fired 0 time"):
            rule.wait_until_fired(timeout=0)
        assert status("pods") == 429
        rule.wait_until_fired(timeout=0)
        assert rule.id in repr(rule) and rule.state["description"] in repr(rule)
    assert not faults.rules()
    asked = len(served.front.requests)
    rule.remove()
    assert (rule.calls, rule.fired) == (2, 1) and len(served.front.requests) == asked


def test_each_method_sets_its_action_with_its_options(served, faults):
    present = faults.resource_version()
    rules = [
        (faults.fail(503, retry_after=2), {"action": "fail", "code": 503, "retryAfter": 2}),
        (faults.delay("1m30s", user_agent="a"), {"seconds": 90, "userAgent": "a"}),
        (faults.delay(timedelta(minutes=1), duration="1h"), {"seconds": 60, "forSeconds": 3600}),
        (faults.lose_response(verb=["create"]), {"action": "lose-response", "verbs": ["create"]}),
        (faults.cut_off(after=1, user="a"), {"action": "cut-off", "nth": 1, "user": "a"}),
        (faults.drop_watch(user="a"), {"action": "drop-watch", "user": "a"}),
        (faults.expire(user="a"), {"action": "expire", "user": "a"}),
        (faults.stale(at=present), {"action": "stale", "resourceVersion": present}),
        (faults.stale(lag=2, user="a"), {"seconds": 2, "user": "a"}),
        (faults.skip_events("DELETED"), {"action": "skip-events", "eventTypes": ["DELETED"]}),
        (faults.delay_events(2), {"action": "delay-events", "seconds": 2}),
        (
            faults.add("expire", verbs=["list"], for_seconds=99),
            {"verbs": ["list"], "forSeconds": 99},
        ),
    ]
    for rule, expected in rules:
        assert {key: rule.state.get(key) for key in expected} == expected
    assert len(faults.clear()) == len(rules)
    rules[0][0].remove()  # It is gone, which is no error.
    assert rules[1][0].fired == 0


def test_a_wrong_id_never_means_all_rules(served, faults):
    rule = faults.expire()
    with pytest.raises(BadRequest):
        faults.remove("")
    with pytest.raises(NotFound):
        faults.remove("?")
    with pytest.raises(ValueError, match="at least 1"):
        faults.cut_off(after=0)
    assert [each["id"] for each in faults.in_force()] == [rule.id]
    served.front.answers |= dict.fromkeys([f"GET {PATH}", f"DELETE {PATH}"], (404, b"turned off"))
    assert faults.in_force() == faults.clear() == []
