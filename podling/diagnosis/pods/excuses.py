"""Tells a pod that may still be starting, or be a standby, from one that fails its probe."""

import re
from typing import Final

from podling.diagnosis.findings import STANDBY, STARTING
from podling.diagnosis.pods.case import Case
from podling.diagnosis.pods.containers import Container
from podling.kube import kinds
from podling.kube.objects import meta, pod_state

START_SECONDS: Final = 180
"""For how long a program may load before it passes its readiness probe for the first time."""
_STATUS: Final = re.compile(r"(?:statuscode:|was answered with) (\d{3})")
_NOT_NOW: Final = ("429", "473", "503")
"""The statuses with which servers say that they take no requests now. Vault uses the first two."""
_NO_ANSWER: Final = re.compile(r"refused|timed? ?out|deadline|not found|no such", re.IGNORECASE)
_REVISIONS: Final = ("pod-template-hash", "controller-revision-hash")


def of(container: Container) -> str:
    """Return the excuse of a running container that is not ready, or ""."""
    case = container.case
    unready_for = case.seconds_in("Ready")
    said = container.warning("Unhealthy", "Readiness probe ").get("message", "")
    status = _STATUS.search(said)
    if unready_for < container.running_for or (status and status[1] not in _NOT_NOW):
        return ""  # It has been ready, or its answer is a plain error.
    # After its node's start, a container has restarts without having failed.
    is_first_run = not container.last_end or container.ended_ago > case.uptime - 1
    if not is_first_run:
        return ""
    is_asked = "exec" in (container.spec.get("readinessProbe") or ()) or "NOT_SERVING" in said
    declines = status or (is_asked and said and not _NO_ANSWER.search(said))
    if declines and _has_leader(case):
        return STANDBY
    return STARTING if container.running_for < START_SECONDS else ""


def _has_leader(case: Case) -> bool:
    """Whether the workload has all its pods, of one revision, and just one serves their Service."""
    pods = [*filter(pod_state.is_active, case.workload.pods)]
    ready = [*filter(pod_state.is_ready, pods)]
    revisions = {tuple(map(meta.labels(each).get, _REVISIONS)) for each in pods}
    wanted = ((case.workload.obj or {}).get("spec") or {}).get("replicas")
    if len(ready) != 1 or len(revisions) > 1 or len(pods) != wanted:
        return False
    shared = meta.labels(ready[0]).items() & meta.labels(case.pod).items()
    services = case.facts.in_namespace(kinds.SERVICE, case.subject.namespace).values()
    selectors = (each["spec"].get("selector") for each in services)
    return any(each and each.items() <= shared for each in selectors)
