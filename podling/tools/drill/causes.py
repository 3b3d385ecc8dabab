"""Traces each failed request to a pod or a workload, and to what was happening to it. Pure."""

import itertools
from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from podling.cluster.state import sightings
from podling.cluster.state.sightings import Sighting
from podling.tools.drill import drills
from podling.tools.drill.record import BROKEN, ERROR, NEVER, REFUSED, PodHistory, Record, Request

NO_PRE_STOP = "no-prestop"
CUT_OFF = "cut-off-by-sigterm"
IGNORES_SIGTERM = "sigterm-ignored"
READY_TOO_SOON = "ready-too-soon"
ONE_REPLICA = "one-replica"
RECREATE = "recreate"
ONE_NODE = "one-node"
NO_BUDGET = "no-budget"
BUDGET_BLOCKS = "budget-blocks"
NO_RECONNECT = "no-reconnect"
LOST_DATA = "lost-data"
SIDECAR_FIRST = "sidecar-stops-first"
SWALLOWED = "signal-swallowed"
KEEPS_CONNECTIONS = "keeps-connections"
STALE_ADDRESS = "stale-address"
DEAD_CONNECTION = "dead-connection"
DROPS_JOBS = "drops-jobs"
RESETS_REPLICAS = "resets-replicas"
CRASHES = "crashes-with-dependency"
LIVENESS = "killed-by-probe"
SELECTOR_CHANGED = "selector-changed"
SECRET_CHANGED = "secret-changed"
FAILS_IN_SHUTDOWN = "errors-after-sigterm"
CALLED_UNREADY = "called-before-ready"
STUCK = "stuck"
UNKNOWN = "unknown"
BROADER = {
    SIDECAR_FIRST: NO_PRE_STOP,
    STALE_ADDRESS: NO_PRE_STOP,
    SWALLOWED: IGNORES_SIGTERM,
    KEEPS_CONNECTIONS: IGNORES_SIGTERM,
    **dict.fromkeys(
        (DEAD_CONNECTION, CRASHES, LIVENESS, SELECTOR_CHANGED, CALLED_UNREADY), UNKNOWN
    ),
    FAILS_IN_SHUTDOWN: CUT_OFF,
}
"""The general cause for each special case. Ignoring a general cause ignores its special cases."""
IGNORABLE = {*BROADER, *BROADER.values(), CUT_OFF, READY_TOO_SOON, ONE_REPLICA, RECREATE, ONE_NODE}
IGNORABLE |= {NO_BUDGET, BUDGET_BLOCKS, NO_RECONNECT, RESETS_REPLICAS}

UNSEEN = "unseen"
"""The failure kind for a pod that is called without a proxy, so that no journal has its traffic."""
SLACK = 0.75
"""The tolerance in seconds between when the drill and the proxies see a pod change."""
RELOAD = 2.5
"""How long an ingress controller may take to apply an endpoint change after receiving it."""
LINGER = 1.0
"""A server that accepts requests this many seconds after SIGTERM is not merely draining."""
QUEUED = 0.15
"""How long a new connection may wait until its server accepts it."""
TICK = 0.005
"""The precision of the times in the proxies' journals."""
_FAILURES = {sightings.REFUSED: REFUSED, sightings.BROKEN: BROKEN, sightings.ERROR: ERROR}


class Suspect(NamedTuple):
    """A pod at which a request, or a concurrent call between pods, has failed."""

    pod: PodHistory
    failure: str
    time: float


class Blame(NamedTuple):
    cause: str
    workload: str
    suspect: Suspect | None = None
    container: str = ""


class Tracer:
    """Finds the pod and the cause behind each failed request in a finished record."""

    def __init__(self, record: Record) -> None:
        self._record = record
        # Of several workloads without pods, the one that was drilled is blamed first.
        serving = sorted(record.serving, key=lambda name: (name != record.drill.workload, name))
        self._gaps = {name: record.gaps(name) for name in serving}
        self._proxied = {each.address for each in record.traffic if each.kind != sightings.ENTERED}
        self._by_client: dict[str, list[Sighting]] = defaultdict(list)
        self._failed: list[Sighting] = []
        """Failed calls from sources other than the client pod, matched to requests by time."""
        for each in sorted(record.traffic):
            self._by_client[each.client].append(each)
            if each.kind in _FAILURES and not each.client.startswith(f"{record.client_address}:"):
                self._failed.append(each)

    def blame(self, request: Request) -> Blame:
        """Return the likeliest cause of a failed request, trying direct evidence first."""
        suspects = list(self.suspects(request))
        for each in suspects:
            if found := self._shutdown_cause(request, each):
                return Blame(found[0], each.pod.workload, each, found[1])
            if each.pod.signalled <= request.end and self._has_no_successor(each.pod.workload):
                return Blame(self._why_gap(each.pod.workload), each.pod.workload)
        new = [each for each in suspects if self._is_new(each)]
        for each in new:
            if each.failure == REFUSED:
                return Blame(READY_TOO_SOON, each.pod.workload, each)
        if unseen := self._unproxied_suspect(request):
            name = _signalled_container(unseen.pod, request.end)
            cause = STALE_ADDRESS if self._has_waited(unseen.pod, name) else NO_PRE_STOP
            return Blame(cause, unseen.pod.workload, unseen, name)
        for workload in self._gaps:
            if self._is_in_gap(request, workload) and (cause := self._why_gap(workload)):
                return Blame(cause, workload)
        for each in new:
            if self._has_warmed_up(each):
                return Blame(READY_TOO_SOON, each.pod.workload, each)
        unknown = Blame(UNKNOWN, self._record.drill.workload, next(iter(suspects), None))
        return self._earlier_gap(request) or self._blame_unready_pod(suspects) or unknown

    def _blame_unready_pod(self, suspects: list[Suspect]) -> Blame | None:
        early = (each for each in suspects if each.time < each.pod.first_ready - SLACK)
        return next((Blame(CALLED_UNREADY, each.pod.workload, each) for each in early), None)

    def _earlier_gap(self, request: Request) -> Blame | None:
        """Blame another workload's earlier outage, on which this one's readiness may depend."""
        starts = [gaps[0][0] for name, gaps in self._gaps.items() if self._is_in_gap(request, name)]
        for workload, start in itertools.product(self._gaps, starts):
            is_earlier = self._is_in_gap(request._replace(start=start, end=start), workload)
            if is_earlier and (cause := self._why_gap(workload)):
                return Blame(cause, workload)
        return None

    def suspects(self, request: Request) -> Iterator[Suspect]:
        """Yield the pods that may have failed a request, the likeliest first."""
        own = self.endpoint(request)
        # A pod that responds with an error, or not at all, may only be waiting for another.
        if own is None or own.failure not in (REFUSED, BROKEN):
            for each in self._failed:
                is_meanwhile = request.start - TICK <= each.time <= request.end + TICK
                if is_meanwhile and (pod := self._pod_at(each.address, each.time)):
                    yield Suspect(pod, _FAILURES[each.kind], each.time)
        if own is not None:
            yield own

    def why_not_stopped(self, pod: PodHistory, container: str) -> str:
        """Return the cause that kept a container from shutting down gracefully, or ""."""
        if container in pod.interior.shells:
            return SWALLOWED
        since = pod.signals[container] + LINGER
        later = (each for each in self._record.requests if each.start > since and not each.failure)
        has_served = any(each and each.pod is pod for each in map(self.endpoint, later))
        return KEEPS_CONNECTIONS if pod.has_closed_port and has_served else ""

    def _unproxied_suspect(self, request: Request) -> Suspect | None:
        """Find a stopping pod by timing alone, for callers that bypass the service proxy.

        Ingress controllers do that, by connecting to pod IPs directly. A proxy records nothing
        either if a NetworkPolicy denies an endpoint whose pod is gone: it resets the connection.
        """
        record = self._record
        workload = record.drill.workload
        pods = record.ready(workload, record.began) if workload in record.serving else []
        is_seen = f"{record.client_address}:{request.port}" in self._by_client
        is_reset = request.failure == BROKEN and not is_seen
        if any(each.address in self._proxied for each in pods) and not is_reset:
            return None
        gaps = {name for name in self._gaps if self._is_in_gap(request, name)}
        if gaps - {workload} or self._has_no_successor(workload):
            return None
        for pod in pods:
            if pod.signalled <= request.end < pod.leaving + record.lag + RELOAD:
                return Suspect(pod, UNSEEN, request.end)
        return None

    def _has_no_successor(self, workload: str) -> bool:
        """Return whether no other pod was meant to take over, so `preStop` is not the remedy."""
        has_gap = bool(self._gaps.get(workload))
        return has_gap and self._why_gap(workload) in (ONE_REPLICA, RECREATE)

    def endpoint(self, request: Request) -> Suspect | None:
        """Return the pod that received the request's connection, with the failure there, if any."""
        seen = self._by_client.get(f"{self._record.client_address}:{request.port}", ())
        earlier = [each for each in seen if each.time <= request.end + TICK]
        during = [e for e in earlier if e.time >= request.start - TICK and e.kind in _FAILURES]
        connected = [each for each in earlier if each.kind == sightings.CONNECTED]
        if during:
            pod = self._pod_at(during[0].address, during[0].time)
            return Suspect(pod, _FAILURES[during[0].kind], during[0].time) if pod else None
        pod = self._pod_at(connected[-1].address if connected else request.peer, request.end)
        return Suspect(pod, request.failure, request.end) if pod else None

    def _pod_at(self, address: str, time: float) -> PodHistory | None:
        """Return the pod with an IP. If the IP was reused, prefer the newest that proxies knew."""
        heard = time - self._record.lag + SLACK
        found = [
            each for each in self._record.lives.values() if address and each.address == address
        ]
        known = [each for each in found if each.first_ready <= heard]
        return known[-1] if known else next(iter(found), None)

    def _shutdown_cause(self, request: Request, suspect: Suspect) -> tuple[str, str] | None:
        """Return the cause and the container, if the pod's stopping explains the failure."""
        pod = suspect.pod
        if request.end < pod.signalled or self._has_no_successor(pod.workload):
            return None
        is_withdrawn = request.start > pod.leaving + self._record.lag + SLACK
        # The last pod of a Service remains an endpoint, however long it waits.
        if is_withdrawn and self._is_in_gap(request, pod.workload):
            return None
        for name, killed in pod.kills.items():
            if suspect.time > killed - SLACK:
                return self.why_not_stopped(pod, name) or IGNORES_SIGTERM, name
        if sidecar := _early_sidecar(pod, suspect.failure, request.end):
            return SIDECAR_FIRST, sidecar
        name = _signalled_container(pod, request.end)
        has_waited = self._has_waited(pod, name)
        if suspect.failure == REFUSED:
            return STALE_ADDRESS if has_waited else NO_PRE_STOP, name
        # A connection that is still queued in the kernel is reset by a correct server too.
        was_taken = request.may_have_crossed or request.start < pod.signals[name] - QUEUED
        if (suspect.failure == BROKEN and was_taken) or is_withdrawn or has_waited:
            usual = FAILS_IN_SHUTDOWN if suspect.failure == ERROR else CUT_OFF
            return self.why_not_stopped(pod, name) or usual, name
        return NO_PRE_STOP, name

    def _has_waited(self, pod: PodHistory, container: str) -> bool:
        """Return whether a container got SIGTERM only after the proxies removed its endpoint."""
        return pod.signals[container] > pod.leaving + self._record.lag + 2 * SLACK

    def _is_new(self, suspect: Suspect) -> bool:
        if suspect.pod in self._record.collateral_restarts():
            return False
        return self._record.began < suspect.pod.ready_since(suspect.time + SLACK) < NEVER

    def _has_warmed_up(self, suspect: Suspect) -> bool:
        """Return whether the pod has served requests, but only after this failure."""
        for request in self._record.requests:
            endpoint = None if request.failure else self.endpoint(request)
            if endpoint and endpoint.pod is suspect.pod:
                return request.end > suspect.time - SLACK
        return False

    def _is_in_gap(self, request: Request, workload: str) -> bool:
        return any(
            start - SLACK <= request.end and request.start <= end + self._record.lag + SLACK
            for start, end in self._gaps.get(workload, ())
        )

    def _why_gap(self, workload: str) -> str:
        record = self._record
        kind = record.drill.kind
        pods = record.ready(workload, record.began)
        are_deleted = all(each.deleted != NEVER for each in pods)
        are_on_node = all(each.node == record.node for each in pods)
        if not (are_deleted or are_on_node or workload == record.drill.workload):
            return ""  # Its pods became unready only because a dependency failed.
        can_overlap = len(pods) > 1 or workload.startswith("deployment/")
        can_overlap = can_overlap and not record.is_restart_undone
        if kind in (drills.ROLLOUT, drills.COMMAND) and can_overlap:
            return RECREATE if self._were_stopped_together(workload) else ""
        if len(pods) == 1:
            return ONE_REPLICA
        if are_on_node:
            return ONE_NODE
        is_evicted = kind in (drills.EVICT, drills.DRAIN)
        return NO_BUDGET if is_evicted and self._were_stopped_together(workload) else ""

    def _were_stopped_together(self, workload: str) -> bool:
        """Return whether the last old pod was deleted before any new one was Ready."""
        old = self._record.ready(workload, self._record.began)
        return max(each.deleted for each in old) == self._gaps[workload][0][0]


def _signalled_container(pod: PodHistory, time: float) -> str:
    """Return the first container that had got its SIGTERM by then."""
    names = (*pod.containers, *pod.signals)
    return next(each for each in names if pod.signals.get(each, NEVER) <= time)


def _early_sidecar(pod: PodHistory, failure: str, time: float) -> str:
    """Return a container whose stopping has failed a request that another could have served."""
    main, *others = pod.containers
    stopping = [each for each in others if pod.signals.get(each, NEVER) <= time]
    main_signal = pod.signals.get(main, NEVER)
    if time < main_signal:
        return next(iter(stopping), "")
    # Another container sent the error response, so the first one is really the sidecar.
    if failure == ERROR and others and not stopping:
        return main
    # If both got SIGTERM, blame the sidecar only if the pod listens on several ports.
    if failure != REFUSED and len(pod.interior.listening) > 1:
        for each in stopping:
            has_left_first = pod.exits.get(each, NEVER) < pod.exits.get(main, NEVER)
            is_recent = abs(pod.signals[each] - main_signal) < SLACK
            if has_left_first and (is_recent or failure == ERROR):
                return each
    return ""
