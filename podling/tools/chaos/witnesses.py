"""Starts and stops everything that reports on the cluster during a fault."""

import contextlib
import sys
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.clients.api_client import ApiProbe
from podling.cluster.config.timings import PROFILES
from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import ReplicaEntry
from podling.cluster.state.faults import ChaosError
from podling.cluster.waiting import Deadline, WaitTimeout, no_message
from podling.kube import kinds
from podling.kube.objects import pod_state
from podling.launcher import hollow_nodes
from podling.tools.chaos import canaries, counter, refusals
from podling.tools.chaos.any_replica import FAILURES, AnyReplica
from podling.tools.chaos.doors import NAME, Door, GrpcDoor, TokenDoor
from podling.tools.chaos.fault_verdict import FINE, Problem
from podling.tools.chaos.observer import Observer, is_ready
from podling.tools.chaos.refusals import Refusals
from podling.tools.chaos.starvation import Starvation

READY_SECONDS = 60.0
POLL_SECONDS = 0.2
TOKEN_SECONDS = 24 * 3600
HOLLOW_NODES_MAX = 20
"""Polling more hollow nodes than this would be a load of its own."""


@dataclass(frozen=True, slots=True)
class Site:
    """How this process reaches the parts of a cluster."""

    layout: Layout
    replicas: Sequence[ReplicaEntry]
    shared: ReplicaEntry
    """The address and ports that lead to any replica."""
    nodes: Mapping[str, Layout]
    """The real nodes, each with the directory that has its logs."""
    pids: Callable[[], Iterable[int]]
    """Returns the cluster's processes."""
    crash: Callable[[str, str], None]
    """Kills a container, given its node and its ID, without the API."""


def problem_of(check: Callable[[], Problem]) -> Problem:
    """Return what a check finds wrong, which may be that the API has failed."""
    try:
        return check()
    except FAILURES as error:
        return str(error)


def wait_until_fine(check: Callable[[], Problem], seconds: float = READY_SECONDS) -> Problem:
    """Repeat a check until it finds nothing wrong. Return the remaining problem, or FINE."""
    try:
        Deadline(seconds).wait_for(lambda: not problem_of(check), no_message, POLL_SECONDS)
    except WaitTimeout:
        return problem_of(check)
    return FINE


class Witnesses:
    """The namespace must exist, and have the workload's Service if there are real nodes."""

    def __init__(self, site: Site, namespace: str, refused: Refusals | None = None) -> None:
        cluster = cluster_file.load(site.layout.cluster_file)
        self._namespace = namespace
        self._tls = ApiProbe.of(site.layout).tls
        self._token = ""
        self.site = site
        self.refusals = refused or Refusals()
        self.timings = PROFILES[cluster.timings]
        self.unchecked: list[str] = []
        """What cannot be checked in this cluster, and why."""
        if not site.nodes:
            self.unchecked.append("pods, Services and DNS, because no node runs processes")
        nodes_path = kinds.NODE.path()
        if cluster.hollow_nodes > HOLLOW_NODES_MAX:
            self.unchecked.append(f"hollow nodes, because there are over {HOLLOW_NODES_MAX}")
            nodes_path = hollow_nodes.REAL
        self.api = AnyReplica(site.replicas, self._tls)
        self.observer = Observer(self.api, namespace, nodes_path)
        self.canaries = canaries.Canaries(
            self.api, namespace, cluster.cluster_domain, site.nodes, self.refusals
        )
        self.counter = counter.Counter(namespace)
        self.starvation = Starvation(site.pids)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Raises ChaosError if the witnesses do not start."""
        stop = threading.Event()
        with contextlib.ExitStack() as undo:
            for images in map(ImageTable, set(self.site.nodes.values())):
                script = canaries.SCRIPT.read_text("utf-8")
                images.add(canaries.IMAGE, (sys.executable, "-I", "-S", "-c", script))
                undo.callback(images.remove, canaries.IMAGE)
            undo.callback(wait_until_fine, self._delete_definition, READY_SECONDS / 4)
            if problem := wait_until_fine(self._create_objects):
                raise ChaosError(f"cannot create the workload: {problem}")
            writer = AdminClient(self.site.shared.api_url, self._tls)
            jobs: list[Callable[[threading.Event], None]] = [
                self.observer.follow,
                self.starvation.measure,
            ]
            jobs += [partial(self.counter.write, writer)] if self.has_counter else []
            for client, door in self._doors():
                undo.callback(door.close)
                jobs.append(partial(self.counter.read, client, door))
                jobs.append(partial(self.counter.watch, client, door))
            pool = undo.enter_context(ThreadPoolExecutor(len(jobs)))
            undo.callback(problem_of, self._delete_definition)  # This wakes the watches.
            undo.callback(stop.set)
            started = [pool.submit(job, stop) for job in jobs]
            self._start_canaries()
            if problem := wait_until_fine(partial(self.late_clients, 1)):
                raise ChaosError(f"the workload did not start: {problem}")
            yield
        for job in started:
            job.result()

    @property
    def has_counter(self) -> bool:
        return refusals.CLIENTS not in self.refusals

    def check_replacement(self) -> None:
        """Raise Refused if a quota has no room for the pod that replaces a lost one."""
        web = self.api.get(kinds.DEPLOYMENT.path(self._namespace, "web"))
        if self.refusals.note(refusals.of_deployment(web), refusals.REPLACEMENT):
            raise refusals.Refused

    def late_clients(self, generation: int, entries: Sequence[ReplicaEntry] = ()) -> Problem:
        """Describe the clients that have not seen a write: those of `entries`, or else all."""
        if not self.has_counter:
            return FINE
        if self.counter.acknowledged < generation:
            return f"no write succeeded at {self.site.shared.name}"
        entries = entries or [self.site.shared, *self.site.replicas]
        clients = [
            client for entry in entries for client in _clients(entry)[: 2 if self._token else 1]
        ]
        late = [each for each in clients if not self.counter.has_reached(each, generation)]
        return f"a write did not reach {', '.join(late)}" if late else FINE

    def has_canary(self, node: str) -> bool:
        """Return whether the node has a ready canary that the run has not crashed."""
        name = self.canaries.names.get(node, "")
        return name not in self.canaries.retired and is_ready(self.observer.view.pods.get(name, {}))

    def restore_canaries(self) -> Problem:
        """Replace lost canaries, and describe the nodes that still lack one."""
        view = self.observer.view
        self.canaries.reconcile(view, list(filter(view.is_well, self.site.nodes)))
        refused = self.canaries.refused
        late = [
            node
            for node in self.canaries.names
            if not (view.is_well(node) and (self.has_canary(node) or node in refused))
        ]
        return f"no new pod is ready on {', '.join(late)}" if late else FINE

    def _create_objects(self) -> Problem:
        attempt = self.refusals.attempt
        of_the_counter = refusals.CLIENTS, refusals.TOKENS
        for kind, obj in self.counter.objects():
            is_needed = kind in (kinds.CUSTOM_RESOURCE_DEFINITION, self.counter.kind)
            create = partial(self.api.create, kind.path(self._namespace), obj)
            attempt(create, *(of_the_counter if is_needed else [refusals.TOKENS]))
        path = self.counter.kind.path(self._namespace, NAME)
        attempt(partial(self.api.patch, path, {"value": -1}), *of_the_counter)
        attempt(self._request_token, refusals.TOKENS)
        if self.site.nodes:
            self.canaries.create_objects()
        return FINE

    def _request_token(self) -> None:
        path = kinds.SERVICE_ACCOUNT.path(self._namespace, counter.ACCOUNT, "token")
        made = self.api.create(path, {"spec": {"expirationSeconds": TOKEN_SECONDS}})
        self._token = made["status"]["token"]

    def _delete_definition(self) -> Problem:
        path = kinds.CUSTOM_RESOURCE_DEFINITION.path("", self.counter.kind.resource)
        self.refusals.attempt(partial(self.api.delete, path))
        return FINE

    def _doors(self) -> Iterator[tuple[str, Door]]:
        layout = self.site.layout
        kind = self.counter.kind
        for entry in (self.site.shared, *self.site.replicas) if self.has_counter else ():
            over_grpc, with_token = _clients(entry)
            address = f"{entry.address}:{entry.grpc_port}"
            yield over_grpc, GrpcDoor(layout, address, kind, self._namespace)
            if self._token:
                address, path = f"{entry.address}:{entry.api_port}", kind.path(self._namespace)
                yield with_token, TokenDoor(layout, address, path, self._token)

    def _start_canaries(self) -> None:
        """A node on which no canary works without a fault is judged without one."""
        if refusals.NEW_PODS in self.refusals:
            self.canaries.names.clear()

        def waiting() -> list[str]:
            nodes = self.canaries.names
            return [n for n in nodes if not (self.has_canary(n) and self.canaries.works(n))]

        def give_up(node: str, reason: str) -> None:
            self.canaries.retired.add(self.canaries.names.pop(node))
            self.unchecked.append(f"changes and restarts on {node}, because {reason}")

        def check() -> Problem:
            if not self.observer.polls:
                return "the nodes are unknown"
            for node in waiting():
                if reason := self._refusal(node):
                    give_up(node, f"it cannot run the pod for that ({reason})")
            self.restore_canaries()
            return ", ".join(waiting())

        if wait_until_fine(check):
            for node in waiting():
                give_up(node, "its pod did not reach a Service by name before any fault")

    def _refusal(self, node: str) -> str:
        view = self.observer.view
        if node in self.canaries.refused:
            return self.canaries.refused[node]
        if is_ready(view.nodes.get(node, {})) and not view.is_well(node):
            taints = view.nodes[node]["spec"]["taints"]
            if not any(each["key"].startswith("node.kubernetes.io/") for each in taints):
                return "it is tainted"
        pod = view.pods.get(self.canaries.names[node], {"status": {}})
        if pod_state.is_finished(pod):
            return str(pod["status"].get("reason"))
        for status in pod["status"].get("containerStatuses", ()):
            waiting = status["state"].get("waiting", {})
            if waiting.get("reason", "").endswith("Error"):
                return str(waiting.get("message"))
        return ""


def _clients(entry: ReplicaEntry) -> tuple[str, str]:
    return f"a gRPC client of {entry.name}", f"a client of {entry.name} with a token"
