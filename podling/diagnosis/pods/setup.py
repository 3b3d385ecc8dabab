"""The reasons, other than its image, why a node cannot start a container."""

from typing import Final

from podling.diagnosis import pod_summary
from podling.diagnosis.findings import Finding
from podling.diagnosis.pods import crashes, references
from podling.diagnosis.pods.case import CERTAIN, LIKELY, Case
from podling.diagnosis.pods.containers import Container, containers
from podling.kube.objects import conditions

_STUCK: Final = ("FailedMount", "FailedAttachVolume", "FailedCreatePodSandBox")
_EVENT_SECONDS: Final = 360
"""For how long an Event counts. One that repeats is written at least every five minutes."""


def find(case: Case) -> Finding | None:
    if case.age < CERTAIN:
        return None
    for container in containers(case):
        waiting = container.state("waiting")
        is_crashing = container.last_end and waiting.get("reason") in crashes.HELD
        if not waiting or is_crashing or waiting.get("reason") in pod_summary.PULL_FAILURES:
            continue
        message = waiting.get("message") or _recorded(case)
        if message and (found := _explain(container, message)):
            return found
    return None


def _recorded(case: Case) -> str:
    """Return the reason that only an Event has, as with Kubernetes' own kubelet."""
    ready = conditions.status_of(case.pod, pod_summary.SET_UP) == "True"
    for each in () if ready else case.facts.warnings(case.pod):
        if each.get("reason") in _STUCK and case.seconds_since(each) < _EVENT_SECONDS:
            return str(each.get("message", ""))
    return ""


def _explain(container: Container, message: str) -> Finding | None:
    case = container.case
    found = references.from_message(case, message)
    if found or references.is_about_absence(message):
        return found
    if "runAsNonRoot" in message or "non-root policy" in message:
        predicate = f"cannot start: its {container} has runAsNonRoot, but no user other than root"
        advice = "Set runAsUser to a number other than 0"
        remedy = case.change(advice, container.path("securityContext/runAsUser"), 1000)
        return case.finding("run-as-non-root", predicate, remedy, [message])
    if container.state("waiting").get("reason", "") not in pod_summary.STARTING:
        predicate = pod_summary.with_cause(f"cannot set up its {container}", message)
        return case.finding("container-setup", predicate, case.edit("Correct the container"))
    if case.age < 1.5 * LIKELY:  # A volume's driver or the node's network may still be starting.
        return None
    if "volume" in message.lower():
        predicate = pod_summary.with_cause("cannot mount a volume", message)
        return case.finding("mount", predicate, case.edit("Provide the volume, or correct it"))
    predicate = pod_summary.with_cause("cannot start", message)
    return case.finding("pod-setup", predicate, f"See: {case.describe()}")
