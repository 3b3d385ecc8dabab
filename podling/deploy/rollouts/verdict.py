"""Decides from a project's objects whether each service of a rollout is ready or
has failed. Pure.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from podling.deploy import checks, own_objects
from podling.deploy.live import Live
from podling.diagnosis import owner_summary
from podling.diagnosis.findings import Finding, Subject
from podling.kube import kinds
from podling.kube.deployments import release_labels
from podling.kube.objects import conditions, failing_requests, first_request, meta, pod_state
from podling.kube.objects.meta import Object
from podling.kube.objects.timestamps import parse_time

RECOVERY_SECONDS: Final = 10.0
"""How long a container that has been restarted must run to count as working."""
ANSWERING_SECONDS: Final = 5.0
"""The seconds after which a pod that answers HTTP only with errors no longer holds back the
services that depend on it.

The errors may be because it is waiting for one of those services.
"""
SETTLING_SECONDS: Final = 2.0
"""A service's failed requests are ignored for this long after another service has become ready."""
DOUBT_SECONDS: Final = 10.0
"""The seconds for which no request to a pod may have failed before its service counts as rolled
out.
"""
TRANSIENT_CAUSES: Final = frozenset(
    {"readiness-probe", "first-request", "probe-port", "anti-affinity", "spread", "no-room"}
    | {"target-port", "protocol", "requests-failing"}
)
"""The kinds of diagnosed problems that do not abort a rollout, because a slow start or a
terminating old pod can cause them too.
"""
CERTAIN: Final = frozenset({"localhost", "worker-memory"})
"""The kinds of diagnosed problems that abort a rollout even if the container is running and has not
crashed.
"""


class State(NamedTuple):
    text: str
    is_usable: bool = False
    """Whether the service is far enough along that the services which depend on it may start."""
    is_done: bool = False
    failure: str = ""


class Verdict:
    def __init__(self, before: Live, live: Live, now: float) -> None:
        """`before` and `live` are the project's objects at the start of the rollout and now.

        `now` is the cluster's time.
        """
        self._before = before
        self._live = live
        self._now = now
        self._old = {meta.uid(each): each for each in before.all(kinds.POD)}

    def state(self, workload: Object) -> State:
        if workload["kind"] == "Job":
            if conditions.status_of(workload, "Failed") == "True":
                return State("failed", failure=f"{meta.name(workload)} has failed")
            is_done = conditions.status_of(workload, "Complete") == "True"
            return State("completed" if is_done else "running", is_done, is_done)
        pods, replicas = self._live.pods(workload), workload["spec"]["replicas"]
        completed = sum(map(pod_state.has_completed, pods))
        if release_labels.completed_at(workload) or (replicas and completed == replicas):
            return self._after_completion(meta.name(workload))
        ready = sum(map(pod_state.is_ready, pods))
        is_done = release_labels.is_complete(workload) and len(pods) == ready == replicas
        is_probed = "readinessProbe" in own_objects.container(workload)
        is_usable = is_done or (is_probed and sum(map(self._is_up, pods)) >= replicas)
        is_done = is_done and not any(map(self._is_doubtful, pods))
        if is_done or (ready == replicas and is_probed):
            text = f"{replicas} of {replicas} ready"
        else:
            text = f"{len(pods)} of {replicas} started"
        return State(text, is_usable, is_done, next(self._failures(workload, pods), ""))

    def _after_completion(self, name: str) -> State:
        old = self._before.own(kinds.DEPLOYMENT).get(name)
        pods = self._before.pods(old) if old else []
        if any(pod_state.is_ready(each) and not _has_ended_well(each) for each in pods):
            return State(
                "ended",
                failure=f"{name} exits with status 0, but it kept running before this release",
            )
        return State("completed", is_usable=True, is_done=True)

    def is_answering(self, workload: Object) -> bool:
        """Return whether a Deployment has a ready pod, so that other services can
        already call it.
        """
        is_running = workload["kind"] != "Job"
        return is_running and any(map(pod_state.is_ready, self._live.pods(workload)))

    def is_current(self, finding: Finding) -> bool:
        """Return whether a diagnosed problem concerns this rollout, instead of failures from before
        it began.

        A restricted account cannot ask the nodes whether requests still fail. Its diagnosis relies
        on the Events of the last ten minutes, although the service may have recovered since.
        """
        if finding.cause != "requests-failing":
            return True
        pods = self._live.all(kinds.POD)
        own = (it for it in pods if meta.labels(it).get(own_objects.NAME) == finding.subject.name)
        return any(self._news(each, failing_requests.REASON) for each in own)

    def is_new(self, pod: Object) -> bool:
        return meta.uid(pod) not in self._old

    def restarts(self, pod: Object) -> int:
        """Return how often the pod has restarted since the rollout began."""
        return pod_state.restarts(pod) - pod_state.restarts(self._old.get(meta.uid(pod), {}))

    def ends_attempt(self, finding: Finding, workload: Object) -> bool:
        """Return whether a diagnosed problem shows that a service will not start, so that the
        rollout should fail without waiting.
        """
        if workload["kind"] == "Job":  # A Job's exit status says more than a symptom would.
            return finding.cause not in TRANSIENT_CAUSES and not finding.is_symptom
        pods = self._live.pods(workload)
        is_only_slow = bool(pods) and all(_began(it) and not pod_state.restarts(it) for it in pods)
        return finding.cause in CERTAIN or not (is_only_slow or finding.cause in TRANSIENT_CAUSES)

    def _is_up(self, pod: Object) -> bool:
        if pod_state.is_ready(pod):
            return True
        probes = (each.get("message", "") for each in self._live.warnings(pod, "Unhealthy"))
        return any(map(first_request.answered, probes)) and self._uptime(pod) > ANSWERING_SECONDS

    def _is_doubtful(self, pod: Object) -> bool:
        if self.restarts(pod) and self._uptime(pod) < RECOVERY_SECONDS:
            return True
        reasons = failing_requests.FIRST_FAILED, failing_requests.REASON
        events = (each for reason in reasons for each in self._failing(pod, reason))
        return any(self._now - _seen(each) < DOUBT_SECONDS for each in events)

    def _uptime(self, pod: Object) -> float:
        return self._now - parse_time(began) if (began := _began(pod)) else 0.0

    def _failures(self, workload: Object, pods: Sequence[Object]) -> Iterator[str]:
        name = meta.name(workload)
        for pod in pods:
            if self.is_new(pod) and self._live.warnings(pod, failing_requests.WORKER_KILLED):
                yield f"{name} runs out of memory"
            for each in self._failing(pod, failing_requests.REASON):
                if _seen(each) >= self._settled(name):
                    yield f"{name} fails its requests ({each.get('message', '')})"

    def _news(self, pod: Object, reason: str) -> list[Object]:
        """Return the pod's warning Events with this reason that have occurred since the rollout
        began.
        """
        known = max(map(_seen, self._before.warnings(pod, reason)), default=0.0)
        return [each for each in self._live.warnings(pod, reason) if _seen(each) > known]

    def _failing(self, pod: Object, reason: str) -> list[Object]:
        """Return the Events since the rollout began that report failing requests to a pod. Return
        none if requests to the service's old pods were already failing.
        """
        events = self._news(pod, reason)
        old = self._before.own(kinds.DEPLOYMENT).get(meta.labels(pod).get(own_objects.NAME, ""))
        if not events or old is None:
            return []
        if checks.probed_port(old) and not checks.named_port(old) and not _has_ports_of(pod, old):
            return []  # Its Service cannot follow the change of port before the release succeeds.
        earlier = (
            _seen(each)
            for one in self._before.pods(old)
            for each in self._before.warnings(one, failing_requests.REASON)
        )
        is_known = any(self._now - each < failing_requests.RECENT_SECONDS for each in earlier)
        return [] if is_known else events

    def _settled(self, name: str) -> float:
        """Return the time from which this service's failed requests count against the release.

        That is shortly after all other services have become ready. Until they have, the result is
        infinity.
        """
        since = 0.0
        for other, deployment in self._live.own(kinds.DEPLOYMENT).items():
            if other != name and (replicas := deployment["spec"]["replicas"]):
                times = [*filter(None, map(pod_state.ready_since, self._live.pods(deployment)))]
                since = max(since, *times) if len(times) >= replicas else float("inf")
        return since + SETTLING_SECONDS


def about(findings: Sequence[Finding], workload: Object) -> list[Finding]:
    """Return the diagnosed problems that are about a workload or affect it, and so may explain its
    failure.
    """
    subject = Subject.of(workload["kind"], workload)
    faults = (each for each in findings if each.cause != "database-open")
    return [each for each in faults if subject == each.subject or subject in each.affects]


def _began(pod: Object) -> str:
    """Return when the pod's container was started, if it is running."""
    statuses = pod.get("status", {}).get("containerStatuses") or [{}]
    return str(statuses[0].get("state", {}).get("running", {}).get("startedAt", ""))


def _has_ended_well(pod: Object) -> bool:
    last = (pod["status"].get("containerStatuses") or [{}])[0].get("lastState", {})
    return pod_state.restarts(pod) > 1 and last.get("terminated", {}).get("exitCode") == 0


def _seen(event: Object) -> float:
    return parse_time(owner_summary.last_seen(event))


def _has_ports_of(pod: Object, deployment: Object) -> bool:
    ports = pod["spec"]["containers"][0].get("ports", ())
    return any(each["containerPort"] == checks.probed_port(deployment) for each in ports)
