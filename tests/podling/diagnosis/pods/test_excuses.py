"""Pods that may be starting or standing by, and those that only look so."""

import pytest

from podling.diagnosis.problems import Trouble
from podling.operate.alerts.check_results import summarize
from tests.podling.diagnosis.cluster_picture import diagnosed
from tests.podling.diagnosis.network.shop import app, service
from tests.podling.diagnosis.pods.pod_picture import (
    MAIN,
    condition,
    ended,
    event,
    owner,
    pod,
    running,
    status,
)

REFUSED = "dial tcp 10.0.0.1:80: connect: connection refused"
BUSY = "HTTP probe failed with statuscode: 503"
HTTP = {"httpGet": {"port": 80}}
EXEC = {"exec": {"command": ["is-leader"]}}
LABELS = {"app": "web", "controller-revision-hash": "1"}
TROUBLE = Trouble("readiness-probe", "StatefulSet", "shop", "web")


def web(replicas=2, probe=HTTP):
    return owner(own={"replicas": replicas}, containers=[MAIN | {"readinessProbe": probe}])


def unready(of, said, up=600, *, since=None, last=None, name="web-1", labels=LABELS):
    more = {"conditions": [condition("Ready", False, since or up)], "labels": labels}
    one = pod(of, status(running(up), last), name=name, age=up + 20 * bool(last), **more)
    return one, event(one, "Unhealthy", f"Readiness probe failed: {said}")


def leader(of, name="web-0"):
    return pod(of, status(running(), ready=True), name=name, ready=True, labels=LABELS)


def verdicts(*objects):
    return [each.excuse or each.cause for each in diagnosed(*objects).without_excuses().findings]


@pytest.mark.parametrize(
    ("said", "up", "more", "expected"),
    [
        (REFUSED, 100, {}, "starting"),
        (BUSY, 179, {}, "starting"),
        (REFUSED, 180, {}, "readiness-probe"),
        ("HTTP probe failed with statuscode: 404", 40, {}, "readiness-probe"),
        (REFUSED, 100, {"since": 40}, "readiness-probe"),
        (REFUSED, 100, {"last": ended(at=100)}, "readiness-probe"),
        (REFUSED, 100, {"last": ended(at=500)}, "starting"),
    ],
)
def test_only_a_first_start_without_a_plain_error_gets_three_minutes(said, up, more, expected):
    assert verdicts(web(), *unready(web(), said, up, **more)) == [expected]


@pytest.mark.parametrize(
    ("probe", "said", "more", "expected"),
    [
        (HTTP, BUSY, {}, "standby"),
        (EXEC, "exit code 1", {}, "standby"),
        (EXEC, "is-leader: not found", {}, "readiness-probe"),
        (HTTP, REFUSED, {}, "readiness-probe"),
        (HTTP, "connection reset", {}, "readiness-probe"),
        (HTTP, BUSY, {"since": 300}, "readiness-probe"),
        (HTTP, BUSY, {"labels": LABELS | {"controller-revision-hash": "2"}}, "readiness-probe"),
    ],
)
def test_a_standby_has_always_declined_beside_a_leader_like_itself(probe, said, more, expected):
    of = web(probe=probe)
    assert verdicts(of, service("web"), leader(of), *unready(of, said, **more)) == [expected]


def test_a_standby_needs_one_leader_their_service_and_all_other_pods():
    two, three = web(), web(3)
    for others in (
        [two, leader(two), service("other")],
        [web(1), service("web")],
        [three, leader(three), service("web")],
        [three, leader(three), leader(three, "web-2"), service("web")],
    ):
        assert verdicts(*others, *unready(two, BUSY)) == ["readiness-probe"]


@pytest.mark.parametrize("name", ["a", "z"])
def test_standbys_do_not_hide_a_replica_that_has_broken(name):
    of = web(6)
    standbys = [each for n in range(4) for each in unready(of, BUSY, name=f"standby-{n}")]
    broken = unready(of, BUSY, since=60, name=name)
    assert verdicts(of, service("web"), leader(of), *standbys, *broken) == ["readiness-probe"]


def test_a_start_is_reported_if_an_older_workload_fails_because_of_it():
    probe = {"readinessProbe": HTTP}
    front = app("front", ready=False, env={"WEB_URL": "http://web"}, **probe)
    (found,) = diagnosed(web(), *unready(web(), REFUSED, 100), service("web"), *front).findings
    assert found.subject.name == "web"


def test_a_slow_start_raises_an_alert_only_in_an_outage_and_clears_none():
    def examined(*objects):
        diagnosis = diagnosed(web(), service("web"), *objects)
        assert diagnosis.findings == ()
        return summarize((), (), diagnosis, (), "")

    starting = unready(web(), REFUSED, 100)
    assert TROUBLE in examined(*starting).troubles
    beside = examined(leader(web()), *starting)
    assert TROUBLE not in beside.troubles and not beside.clears(TROUBLE)
    assert examined(leader(web()), *unready(web(), BUSY)).clears(TROUBLE)
