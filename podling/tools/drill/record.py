"""What was observed in one round of a drill. Times are in seconds since the Unix epoch. Pure."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from podling.cluster.state import sightings
from podling.cluster.state.sightings import Sighting
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object
from podling.tools.drill import workloads
from podling.tools.drill.drills import CRASH, Drill

REFUSED, BROKEN, TIMEOUT, ERROR = "refused", "broken", "timeout", "error"
NEVER = math.inf
CHECK, WRITE, READ = "--check", "--write", "--read"


class Request(NamedTuple):
    """An HTTP request, or one run of `--check` or `--write`."""

    source: str
    start: float
    end: float
    settled: float
    """All requests of its source that began until this time have ended."""
    failure: str = ""
    """One of the four kinds above, or empty for a success."""
    error: str = ""
    peer: str = ""
    port: int = 0
    """The client's source port, which identifies the connection in a proxy's journal."""
    may_have_crossed: bool = False
    """Whether the failure may only be a race with the server closing an idle connection."""
    status: int = 0
    sender: int = 0
    """Identifies the keep-alive client that sent it, or is 0 for a one-off connection."""

    def earlier_by(self, seconds: float) -> Request:
        return self._replace(
            start=self.start - seconds, end=self.end - seconds, settled=self.settled - seconds
        )


class Connection(NamedTuple):
    """A TCP connection of a pod. The kernel also lists some that have closed in the last minute."""

    own_port: int
    peer: str
    is_open: bool


@dataclass(slots=True)
class Inspection:
    """A pod's listening ports, connections and shells at one moment, as read from /proc."""

    listening: set[int] = field(default_factory=set)
    connections: set[Connection] = field(default_factory=set)
    shells: dict[str, tuple[list[str], list[str]]] = field(default_factory=dict)
    """By container, the command lines of a shell that swallows SIGTERM and of its server."""

    @property
    def clients(self) -> set[str]:
        return {e.peer for e in self.connections if e.is_open and e.own_port in self.listening}


@dataclass(slots=True)
class PodHistory:
    """A pod's history. The time of an event is `NEVER` until it has happened."""

    name: str
    workload: str
    created: float
    node: str = ""
    address: str = ""
    restarts: int = 0
    claims: frozenset[str] = frozenset()
    readiness: list[tuple[float, bool]] = field(default_factory=list)
    """The time and new value of each readiness change before the pod's deletion."""
    deleted: float = NEVER
    signals: dict[str, float] = field(default_factory=dict)
    """When each container got SIGTERM."""
    kills: dict[str, float] = field(default_factory=dict)
    """When the grace period of a container ran out."""
    exits: dict[str, float] = field(default_factory=dict)
    unclean: set[str] = field(default_factory=set)
    """The containers whose exit code was not 0."""
    restarted: float = NEVER
    probed_out: str = ""
    """A container that the kubelet stopped without a pod deletion, as after a failed probe."""
    gone: float = NEVER
    spec: Object = field(default_factory=dict)
    interior: Inspection = field(default_factory=Inspection)
    """The inspection from just before the fault."""
    later: Inspection | None = None
    """The inspection from after its SIGTERM, if the pod kept running."""
    written: dict[str, list[str]] = field(default_factory=dict)
    """The files that each container had written outside claims before the fault, newest first."""
    is_elsewhere: bool = False
    """Whether it is on another machine. It is then not inspected, and its signals are estimates."""

    @property
    def containers(self) -> list[str]:
        """The container names, without native sidecars. By convention, the main one is first."""
        return [each["name"] for each in self.spec.get("containers", ())] or list(self.signals)

    @property
    def has_closed_port(self) -> bool:
        """Whether it has stopped listening on SIGTERM, and so has a handler."""
        return self.later is not None and self.later.listening < self.interior.listening

    @property
    def signalled(self) -> float:
        return min(self.signals.values(), default=NEVER)

    @property
    def leaving(self) -> float:
        """The estimated time of its deletion, which polling may notice only after the SIGTERM."""
        return min(self.deleted, self.signalled)

    @property
    def first_ready(self) -> float:
        return next((time for time, is_ready in self.readiness if is_ready), NEVER)

    def ready_since(self, time: float) -> float:
        """Return since when it had been Ready at that time, or `NEVER` if it was not."""
        since, is_ready = max((c for c in self.readiness if c[0] <= time), default=(0, False))
        return since if is_ready and time < self.deleted else NEVER

    def claim_mounts(self) -> dict[str, dict[str, str]]:
        """Return for each container the names of the claims that it mounts, by path."""
        sources = {e["name"]: e.get("persistentVolumeClaim") for e in self.spec.get("volumes", ())}
        sidecars = [each for each in self.spec.get("initContainers", ()) if "restartPolicy" in each]
        return {
            container["name"]: {
                mount["mountPath"]: source["claimName"]
                for mount in container.get("volumeMounts", ())
                if (source := sources.get(mount["name"]))
            }
            for container in (*self.spec.get("containers", ()), *sidecars)
        }

    def phases(self) -> list[tuple[float, str]]:
        middle = [(time, "ready" if is_ready else "unready") for time, is_ready in self.readiness]
        end = [(self.leaving, "terminating"), (self.signalled, "signalled"), (self.gone, "gone")]
        return [each for each in ((self.created, "starting"), *middle, *end) if each[0] != NEVER]


@dataclass(slots=True)
class Record:
    drill: Drill
    lag: float
    recovery: float
    """How long requests may fail after a crash or the loss of a node."""
    start: float
    node: str = ""
    """The node that is hit, if any."""
    fault: str = ""
    began: float = NEVER
    ended: float = NEVER
    """When the fault began and ended."""
    judged_until: float = NEVER
    """When the drill began to restart pods in search of a cause."""
    now: float = 0.0
    """The time of the latest poll of the pods."""
    lives: dict[str, PodHistory] = field(default_factory=dict)
    requests: list[Request] = field(default_factory=list)
    traffic: list[Sighting] = field(default_factory=list)
    client_address: str = ""
    serving: set[str] = field(default_factory=set)
    """The workloads that are behind a Service."""
    client: Inspection = field(default_factory=Inspection)
    pod_addresses: set[str] = field(default_factory=set)
    """The pod IPs of all namespaces, except the client's."""
    controllers: dict[str, Object] = field(default_factory=dict)
    budgets: list[Object] = field(default_factory=list)
    autoscalers: dict[str, str] = field(default_factory=dict)
    ports: dict[str, int] = field(default_factory=dict)
    paths: dict[str, str] = field(default_factory=dict)
    """By workload, these three have its autoscaler, its only port and a path for a plain GET."""
    resets: dict[str, tuple[int, int]] = field(default_factory=dict)
    """The old and new replica counts of each autoscaled workload that a manifest scaled down."""
    is_disrupted: bool = False
    """Whether the fault has happened, even if no pod has come, gone or been unready."""
    is_restart_undone: bool = False
    """Whether the drill had to delete the pods, because their rollout has left them in place."""
    changes: list[str] = field(default_factory=list)
    """What a command has changed besides the workloads, such as `Secret db: password`."""
    has_backlog: bool = False
    """Whether written values took time to appear."""
    quiet: float = 0.0
    """If set, no request is sent until all pods have been Ready again for this many seconds."""
    claim_nodes: dict[str, str] = field(default_factory=dict)
    """For each claim whose volume only one node has, that node."""
    copied_claims: set[str] = field(default_factory=set)
    """Those of these claims whose volume has a copy on another machine."""
    guarded_claims: set[str] = field(default_factory=set)
    """Those of these claims whose database has a current standby."""
    own_node: str = ""
    """With `--advertise`, the only node with a journal, a lag and pods that can be inspected."""
    called: set[str] = field(default_factory=set)
    """The workloads that are behind a Service with a port."""
    reached_before: set[str] = field(default_factory=set)
    """If the client is on another machine, the workloads that it reached from this one."""
    needed: dict[str, bool] = field(default_factory=dict)
    """The workloads without which a value was seen not to appear, though no request reaches them.

    Each has whether it is only a worker: the commands succeeded while it was paused.
    """

    def see_workloads(self, seen: Iterable[workloads.Workload]) -> None:
        for each in seen:
            if each.obj is not None:
                before = self.controllers.get(each.name, each.obj)["spec"].get("replicas", 0)
                if each.replicas < before and each.name in self.autoscalers and not each.is_scaled:
                    self.resets[each.name] = before, each.replicas
                self.controllers[each.name] = each.obj

    def see_pods(self, pods: Iterable[Object], now: float) -> None:
        self.now = now
        present = {meta.uid(pod): pod for pod in pods if workloads.owner(pod)}
        for uid, pod in present.items():
            life = self.lives.setdefault(uid, PodHistory(meta.name(pod), workloads.owner(pod), now))
            life.node = pod_state.node_name(pod)
            life.is_elsewhere = self.own_node not in ("", life.node)
            life.address = pod["status"].get("podIP") or life.address
            if now > self.began and pod_state.restarts(pod) > life.restarts:
                self.is_disrupted = True
                life.restarted = min(life.restarted, now)
            life.restarts = pod_state.restarts(pod)
            life.spec = pod["spec"]
            sources = (each.get("persistentVolumeClaim") for each in pod["spec"].get("volumes", ()))
            life.claims = frozenset(each["claimName"] for each in sources if each)
            if not pod_state.is_active(pod):
                life.deleted = min(life.deleted, now)
            elif pod_state.is_ready(pod) != (life.ready_since(now) != NEVER):
                life.readiness.append((now, pod_state.is_ready(pod)))
        for uid in self.lives.keys() - present.keys():
            life = self.lives[uid]
            life.deleted = min(life.deleted, now)
            life.gone = min(life.gone, now)

    def see_nodes(self, seen: Iterable[Sighting]) -> None:
        """Add the entries of the nodes' journals, which must predate the latest poll of pods."""
        for each in seen:
            life = self.lives.get(each.uid)
            if not each.uid:
                self.traffic.append(each)
            elif life is not None and each.kind == sightings.ENTERED:
                self.traffic.append(each._replace(address=life.address))
            elif life is None:
                continue
            elif life.deleted == NEVER:
                life.probed_out = each.container
            elif each.kind == sightings.SIGTERM:
                life.signals.setdefault(each.container, each.time)
            elif each.container in life.signals:
                life.exits[each.container] = each.time
                if each.status:
                    life.unclean.add(each.container)
                if each.kind == sightings.KILLED:
                    life.kills[each.container] = each.time

    def collateral_restarts(self) -> list[PodHistory]:
        """Return the pods whose containers restarted although the fault did not target them."""
        is_crash = self.drill.kind == CRASH
        return [
            each
            for each in self.lives.values()
            if each.restarted < self.judged_until
            and (each.probed_out or each.created < self.began)
            and each.node != self.node
            and not (is_crash and each.workload == self.drill.workload)
        ]

    def callers(self, pod: PodHistory) -> list[PodHistory]:
        """Return the pods of other workloads that had a connection to it just before the fault."""
        clients = pod.interior.clients
        others = (each for each in self.lives.values() if each.workload != pod.workload)
        return [each for each in others if each.address in clients and each.created < self.began]

    def failures(self, since: float = 0.0) -> list[Request]:
        return [each for each in self.requests if each.failure and each.start >= since]

    def calm_seconds(self, sources: Sequence[str], since: float) -> float:
        """Return for how long, after `since`, all requests are known to have succeeded."""
        requests = list(self.requests)  # Other threads add to it.
        settled = {each.source: each.settled for each in requests}
        troubled = max([since, *(each.start for each in requests if each.failure)])
        return min(settled.get(source, 0.0) for source in sources) - troubled

    def last_change(self) -> float:
        """Return when the fault or a pod last changed, including the proxies' lag."""
        times = [self.began, self.ended]
        for life in self.lives.values():
            times += [time + self.lag for time, _ in life.readiness]
            times += [life.deleted + self.lag, life.gone]
        return max(time for time in times if time != NEVER)

    def last_progress(self) -> float:
        """Return when a pod last became Ready for the first time, or ended."""
        times = [time for each in self.lives.values() for time in (each.first_ready, each.gone)]
        return max((time for time in times if time != NEVER), default=0.0)

    def affected_workloads(self) -> set[str]:
        """Return the workloads that the fault has hit."""
        return {self.drill.workload} - {""} | {
            each.workload
            for each in self.lives.values()
            if each.created > self.began or (self.node and each.node == self.node)
        }

    def ready(self, workload: str, time: float) -> list[PodHistory]:
        own = (each for each in self.lives.values() if each.workload == workload)
        return [each for each in own if each.ready_since(time) != NEVER]

    def gaps(self, workload: str) -> list[tuple[float, float]]:
        """Return the spans in which a workload that had Ready pods had none."""
        changes = {time for life in self.lives.values() for time, _ in life.readiness}
        changes |= {life.deleted for life in self.lives.values()} - {NEVER}
        edges: list[float] = []
        if self.ready(workload, self.began):
            for time in sorted(each for each in changes if each > self.began):
                is_in_gap = len(edges) % 2 == 1
                if bool(self.ready(workload, time)) == is_in_gap:
                    edges.append(time)
        spans = zip(edges[::2], [*edges[1::2], self.now], strict=False)
        return [(start, end) for start, end in spans if start <= self.judged_until]
