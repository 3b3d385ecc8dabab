"""Containers that a probe kills, and pods that stay unready."""

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from podling.diagnosis.findings import Finding, gravest
from podling.diagnosis.pod_summary import LONG_RUN
from podling.diagnosis.pods import closed_machine, excuses, refused_writes
from podling.diagnosis.pods.case import LIKELY, Case, listing
from podling.diagnosis.pods.containers import LACKS_SERVER, Container, containers
from podling.kube.objects import conditions, first_request
from podling.kube.objects.meta import Object

INIT_SECONDS: Final = 300
"""For how long an init container may work, unless it only waits for something."""
_REPORTED_WITHIN: Final = 5
"""The seconds that it may take until a probe that is due shows in the pod's status."""
_THROTTLED_AFTER, _THROTTLED_SECONDS = 20, 600
"""An Event that has occurred about this often is written only once in some minutes."""
_FIRST_REQUEST: Final = "Readiness probe failed: GET / "
_WAITS: Final = re.compile(r"\b(until|while|wait)|\bsleep (\d{3,}|inf)")


def killed(case: Case) -> Finding | None:
    for container in containers(case):
        for kind in ("liveness", "startup"):
            probe = container.spec.get(f"{kind}Probe")
            if probe and _failure(container, kind) and _is_killed(container, kind, probe):
                if refused := refused_writes.find(container, of_last_end=bool(container.last_end)):
                    return refused
                predicate = f"keeps restarting: the {kind} probe kills its {container}"
                remedy = case.edit(f"Correct the {kind}Probe, or give the program more time")
                lines = container.last_lines(of_last_end=bool(container.last_end))
                evidence = [_answer(container, kind), _other_ports(container, probe), *lines]
                return case.finding(f"{kind}-probe", predicate, remedy, evidence, is_symptom=True)
    return None


def _is_killed(container: Container, kind: str, probe: Object) -> bool:
    case = container.case
    if container.last_end.get("reason") == "OOMKilled":
        return False
    for kill in case.events("Killing"):
        if not container.is_subject_of(kill) or f"failed {kind} probe" not in kill["message"]:
            continue
        ago, count = case.seconds_since(kill), kill.get("count", 1)
        if container.is_running and ago < container.running_for - 1:  # It is being stopped.
            stops_within = case.spec.get("terminationGracePeriodSeconds", 30) + 5
            lived, is_current = container.running_for - ago, ago <= stops_within
        else:
            began_ago = container.ended_ago + container.last_run
            lived, is_current = began_ago - ago, ago <= began_ago and not container.has_recovered
        if count >= _THROTTLED_AFTER and ago < _THROTTLED_SECONDS:
            return not container.has_recovered
        # A probe that ends a hang after a long run does its job.
        limit = _allowance(probe) + probe.get("periodSeconds", 10)
        return bool(is_current and lived <= limit + (LONG_RUN if count > 1 else 0))
    return False


def unready(case: Case) -> Finding | None:
    if conditions.status_of(case.pod, "Ready") == "True":
        return None
    return gravest(_why_unready(case))


def _why_unready(case: Case) -> Iterator[Finding]:
    for container in containers(case):
        if container.is_running and (found := _endless(container) or _fails_probe(container)):
            refused = refused_writes.find(container, of_last_end=False)
            yield refused or closed_machine.find(container, of_last_end=False) or found
    is_waiting = conditions.status_of(case.pod, "ContainersReady") == "True"
    if is_waiting and case.seconds_in("ContainersReady") >= 1.5 * LIKELY:
        for gate in case.spec.get("readinessGates") or ():
            if conditions.status_of(case.pod, name := gate["conditionType"]) != "True":
                predicate = f"is not ready: nothing has opened its readiness gate {name}"
                remedy = case.edit("Start the controller for that gate, or remove the gate")
                yield case.finding("readiness-gate", predicate, remedy)


def _endless(container: Container) -> Finding | None:
    case = container.case
    if not container.is_init or container.running_for < 1.5 * LIKELY:
        return None
    words = [container.name, *(container.spec.get("command") or ())]
    only_waits = _WAITS.search(" ".join([*words, *(container.spec.get("args") or ())]))
    if container.running_for < INIT_SECONDS and (not only_waits or case.may_wait_for_others()):
        return None
    lines = container.last_lines(of_last_end=False)
    is_working = lines and not any(map(LACKS_SERVER.search, lines[-2:])) and len({*lines[-2:]}) > 1
    if is_working and container.running_for < INIT_SECONDS:  # Its wait is over.
        return None
    predicate = f"does not start: its {container} does not end"
    remedy = f"See what it waits for: {container.logs(of_last_end=False)}"
    return case.finding("init-container", predicate, remedy, lines, is_symptom=True)


def _fails_probe(container: Container) -> Finding | None:
    case, probe = container.case, container.spec.get("readinessProbe")
    if not probe or container.status.get("ready") or container.status.get("started") is False:
        return None
    seconds = min(container.running_for, case.seconds_in("Ready"))
    if startup := container.spec.get("startupProbe"):
        # Only the first failure shows when the startup probe gave way to this one.
        first = _failure(container, "readiness").get("firstTimestamp")
        seconds = max(seconds - _allowance(startup), min(seconds, case.facts.seconds_since(first)))
    if seconds >= LIKELY and "tcpSocket" in probe and (found := _first_request(container)):
        return found
    if seconds < max(LIKELY, _allowance(probe) + _REPORTED_WITHIN):
        return None
    predicate = f"is not ready: its {container} does not pass its readiness probe"
    logs = container.logs(of_last_end=False)
    remedy = f"Correct the probe, or find in the log why the program fails it: {logs}"
    evidence = [_answer(container, "readiness"), *container.last_lines(of_last_end=False)]
    found = case.finding("readiness-probe", predicate, remedy, evidence, is_symptom=True)
    return replace(found, excuse=excuses.of(container))


def _first_request(container: Container) -> Finding | None:
    case, said = container.case, _failure(container, "readiness")
    is_of_this_run = case.seconds_since(said) <= container.running_for + 1
    message = said.get("message", "") if is_of_this_run else ""
    is_other = message and not message.startswith(_FIRST_REQUEST)
    if is_other or first_request.FirstRequest.of(case.pod) is None:
        return None
    status = first_request.answered(message)
    does = f"answers GET / with {status}" if status else "does not answer GET /"
    predicate = f"is not ready: its {container} {does}"
    remedy = f"Find the reason in its log: {container.logs(of_last_end=False)}"
    lines = container.error_lines(of_last_end=False)
    found = case.finding("first-request", predicate, remedy, lines, is_symptom=True)
    return found if status else replace(found, excuse=excuses.of(container))


def _allowance(probe: Object) -> float:
    """Return the seconds that a probe gives a program to start."""
    failing = probe.get("failureThreshold", 3) * probe.get("periodSeconds", 10)
    return float(probe.get("initialDelaySeconds", 0) + failing)


def _failure(container: Container, kind: str) -> Object:
    return container.warning("Unhealthy", f"{kind.capitalize()} probe ")


def _answer(container: Container, kind: str) -> str:
    """Say what a probe asks, and what it got last."""
    probe = container.spec[f"{kind}Probe"]
    if http := probe.get("httpGet"):
        asks = f"GET {http.get('path', '/')} on port {http.get('port')}"
    elif "exec" in probe:
        asks = " ".join(probe["exec"].get("command") or ())[:100]
    else:
        asks = f"port {(probe.get('tcpSocket') or probe.get('grpc') or {}).get('port')}"
    answer = _failure(container, kind).get("message", "").partition(": ")[2]
    return f"probe ({asks}): {answer.strip() or 'its answer is not recorded'}"


def _other_ports(container: Container, probe: Object) -> str:
    """Name the declared ports if the probe calls none of them. They are known between runs too."""
    port = (probe.get("httpGet") or probe.get("tcpSocket") or probe.get("grpc") or {}).get("port")
    declared = {each["containerPort"] for each in container.spec.get("ports") or ()}
    if not isinstance(port, int) or not declared or port in declared:
        return ""
    return f"The container declares {listing(map(str, declared))}, but not port {port}."
