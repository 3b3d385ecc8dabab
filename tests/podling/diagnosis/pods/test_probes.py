"""Containers that a probe kills, and pods that stay unready."""

import pytest

from podling.kube.objects.first_request import ANNOTATION
from tests.podling.diagnosis.cluster_picture import diagnosed
from tests.podling.diagnosis.pods.pod_picture import (
    MAIN,
    causes,
    condition,
    crashing,
    ended,
    event,
    only,
    owner,
    pod,
    running,
    status,
)

PROBE = {"httpGet": {"path": "/up", "port": 80}}


def probed(kind, **more):
    return owner(containers=[MAIN | {f"{kind}Probe": PROBE | more}])


def test_an_unready_pod_shows_the_answer_of_its_probe():
    web = probed("readiness")
    one = pod(web, status(running(36)), age=36)
    found = only(web, one, event(one, "Unhealthy", "Readiness probe failed: statuscode: 500"))
    assert found.evidence == ("probe (GET /up on port 80): statuscode: 500",)
    assert found.is_symptom


@pytest.mark.parametrize(
    ("probe", "asks"),
    [
        ({"exec": {"command": ["pg_isready", "-q"]}}, "pg_isready -q"),
        ({"tcpSocket": {"port": 5432}}, "port 5432"),
        ({"grpc": {"port": 9000}}, "port 9000"),
    ],
)
def test_each_kind_of_probe_says_what_it_asks(probe, asks):
    web = owner(containers=[MAIN | {"readinessProbe": probe}])
    found = only(web, pod(web, status(running())))
    assert found.evidence == (f"probe ({asks}): its answer is not recorded",)


def test_a_slow_starter_gets_the_time_that_its_probes_allow():
    web = probed("readiness", initialDelaySeconds=260)
    assert causes(web, pod(web, status(running(285)))) == []
    startup = PROBE | {"failureThreshold": 23}
    web = owner(containers=[MAIN | {"readinessProbe": PROBE, "startupProbe": startup}])
    assert causes(web, pod(web, status(running(), started=False))) == []
    assert causes(web, pod(web, status(running(250), started=True))) == []
    assert causes(web, pod(web, status(running(270), started=True))) == ["readiness-probe"]


def test_the_last_probe_of_the_allowance_has_time_to_be_reported():
    web = probed("readiness")
    assert causes(web, pod(web, status(running()), age=32)) == []


@pytest.mark.parametrize("kind", ["liveness", "startup"])
@pytest.mark.parametrize(
    ("state", "killed_ago", "count", "is_found"),
    [
        (crashing(ended(137, at=5, ran=55)), 35, 5, True),
        (status(running(35)), 5, 1, True),
        (status(running(20), ended(137, at=20, ran=55), restarts=1), 50, 1, True),
        (status(running(100), ended(137, at=100, ran=55), restarts=1), 130, 1, False),
        (status(running(20), ended(137, at=20, ran=500), restarts=1), 50, 1, False),
        (status(running(20), ended(137, at=20, ran=30), restarts=40), 290, 30, True),
    ],
)
def test_a_probe_that_kills_is_named_while_it_goes_on(kind, state, killed_ago, count, is_found):
    web = probed(kind)
    one = pod(web, state)
    failure = event(one, "Unhealthy", f"{kind.capitalize()} probe failed: refused")
    kill = event(one, "Killing", f"Container main failed {kind} probe", at=killed_ago, count=count)
    found = causes(web, one, failure, answers={"Killing": {"items": [kill]}})
    assert found == [f"{kind}-probe"] * is_found


@pytest.mark.parametrize("declared", [80, 8000])
def test_between_two_runs_the_declared_ports_show_a_probe_that_calls_another(declared):
    ports = [{"containerPort": declared}]
    web = owner(containers=[MAIN | {"livenessProbe": PROBE, "ports": ports}])
    one = pod(web, crashing(ended(137, at=5, ran=55)))
    failure = event(one, "Unhealthy", "Liveness probe failed: refused")
    kill = event(one, "Killing", "Container main failed liveness probe", at=35)
    found = only(web, one, failure, answers={"Killing": {"items": [kill]}})
    hint = "The container declares 8000, but not port 80."
    assert found.evidence[1:] == (hint,) * (declared != 80)


def test_a_crash_is_not_blamed_on_a_probe_that_has_killed_nothing():
    web = probed("liveness")
    one = pod(web, crashing())
    assert causes(web, one, event(one, "Unhealthy", "Liveness probe failed: no")) == ["crash"]


@pytest.mark.parametrize(
    ("command", "log", "seconds", "is_found"),
    [
        ("until nc db 1; do :; done", "a\nwaiting", 35, True),
        ("until nc db 1; do :; done", "waiting", 25, False),
        ("until nc db 1; do :; done; migrate", "step 1\nstep 2", 35, False),
        ("migrate", "", 200, False),
        ("migrate", "step 1\nstep 2", 301, True),
    ],
)
def test_an_init_container_may_work_for_longer_than_it_may_wait(command, log, seconds, is_found):
    web = owner(initContainers=[{"name": "first", "args": [command]}])
    one = pod(web, initContainerStatuses=[status(running(seconds), name="first")])
    assert causes(web, one, answers={"log": log}) == ["init-container"] * is_found


@pytest.mark.parametrize(("seconds", "expected"), [(25, []), (35, ["readiness-gate"])])
def test_a_readiness_gate_that_stays_closed(seconds, expected):
    web = owner(readinessGates=[{"conditionType": "lb"}])
    assert (
        causes(web, pod(web, conditions=[condition("ContainersReady", True, seconds)])) == expected
    )


def awaiting(message, *, seconds=25, at=1, probe=None):
    web = owner(containers=[MAIN | {"readinessProbe": probe or {"tcpSocket": {"port": 80}}}])
    one = pod(web, status(running(seconds)))
    one["metadata"]["annotations"] = {ANNOTATION: "{}"}
    return web, one, event(one, "Unhealthy", f"Readiness probe failed: {message}", at=at)


@pytest.mark.parametrize(
    ("message", "at", "does"),
    [
        ("GET / was answered with 500", 1, "answers GET / with 500"),
        ("GET / has no answer yet", 1, "does not answer GET /"),
        ("GET / was answered with 500", 60, "does not answer GET /"),
    ],
)
def test_a_first_request_that_fails_is_the_program_s_fault(message, at, does):
    log = {"/log": "Error: no table\n" + "  at a\n" * 9}
    diagnosis = diagnosed(*awaiting(message, at=at), answers=log)
    (found,) = diagnosis.excused if "no answer" in message else diagnosis.findings
    assert (found.cause, found.is_symptom) == ("first-request", True)
    assert found.summary == f"shop/web is not ready: its container main {does}."
    assert found.evidence[0] == "log: Error: no table"
    assert "probe" not in found.remedy


def test_a_first_request_gets_some_time_and_is_not_blamed_for_other_failures():
    assert diagnosed(*awaiting("GET / has no answer yet", seconds=15)).excused == ()
    assert causes(*awaiting("dial tcp: connection refused", seconds=200)) == ["readiness-probe"]
    assert causes(*awaiting("", seconds=200, at=299, probe=PROBE)) == ["readiness-probe"]
