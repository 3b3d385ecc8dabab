"""Carries out the steps of a change of size."""

import signal
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from ipaddress import IPv4Network

from podling.cluster import reconfiguration
from podling.cluster.clients.admin_client import AdminClient, Unreachable
from podling.cluster.errors import LauncherError
from podling.cluster.network import addresses
from podling.cluster.state import cluster_file, sizes
from podling.cluster.state.cluster_file import HOLLOW_NODES, Cluster, shim_of, store_of
from podling.cluster.state.sizes import Size
from podling.cluster.waiting import Deadline, WaitTimeout
from podling.kube.objects.errors import ApiError
from podling.launcher import purging, strict_isolation
from podling.launcher.fault_board import FaultBoard
from podling.launcher.forking import process_lock
from podling.launcher.forking.fork_client import ForkClient
from podling.launcher.local_cluster import LocalCluster
from podling.launcher.startup import Startup
from podling.operate.resizing import plan
from podling.operate.resizing.draining import Draining, Refused
from podling.operate.resizing.members import Members, NotNow
from podling.operate.resizing.plan import Action, Step

RETRY_SECONDS = 0.2


class Resizer:
    """Changes the size of a cluster that `up` has just started. Each step may take `timeout`."""

    def __init__(
        self,
        launcher: LocalCluster,
        timeout: float,
        new_id: Callable[[], int],
        say: Callable[[str], None],
    ) -> None:
        self._launcher = launcher
        self._layout = launcher.layout
        self._timeout = timeout
        self._new_id = new_id
        self._say = say
        self._draining = Draining(AdminClient.of(self._layout))

    def run(self, counts: Mapping[str, int]) -> Cluster:
        """Reach these fields of `Size`, and the others of an unfinished change.

        Raises LauncherError. After a refusal nothing is left for the next `up` to finish.
        """
        with self._launcher.one_at_a_time(self._deadline()):
            self._launcher.check_startable()
            unfinished = sizes.unfinished(self._layout)
            wanted = replace(unfinished or Size.of(self._launcher.load()), **counts)
            try:
                if unfinished:
                    self._say(f"finishing the interrupted change to {unfinished}")
                    self._take_steps(plan.loose_end, unfinished)
                self._check(wanted)
                sizes.begin(self._layout, wanted)
                self._take_steps(partial(plan.next_step, wanted=wanted), wanted)
            except Refused as error:
                raise Refused(f"{error}\nthe cluster keeps its {Size.of(self._end())}") from None
            cluster = self._end()
            self._say(f"the cluster now has {wanted}")
            return cluster

    def _end(self) -> Cluster:
        self._retry("the API", partial(self._draining.cordon_only, ()))
        sizes.end(self._layout)
        self._start()
        return self._launcher.load()

    def _check(self, wanted: Size) -> None:
        cluster = self._launcher.load()
        leaving = sizes.leaving_nodes(cluster, wanted)
        planned = _with_nodes(_without(cluster, leaving), wanted)
        try:
            reconfiguration.plan(planned, {})  # A published port may be a leaving node's.
            strict_isolation.check(planned)
        except LauncherError as error:
            raise Refused(f"with {wanted}: {error}") from None
        pods, prefix = IPv4Network(cluster.pod_network), cluster.node_cidr_mask_size
        grows = len(planned.nodes) > len(cluster.nodes)
        if grows and pods.num_addresses < len(planned.nodes) << 32 - prefix:
            raise Refused(
                f"{pods} is too small: each of {len(planned.nodes)} nodes needs a /{prefix}"
            )
        self._retry("the API", partial(self._draining.check_no_volumes, leaving))

    def _take_steps(
        self, decide: Callable[[Cluster, Mapping[str, bool]], Step | None], wanted: Size
    ) -> None:
        def take_next() -> bool:
            cluster = self._launcher.load()
            votes = {replica.name: True for replica in cluster.replicas}
            if cluster.stores:
                votes = Members(self._layout, cluster).votes()
            if unknown := plan.strangers(cluster, votes):
                raise Refused(
                    f"the store has the member {unknown[0]!r}, which {self._layout.cluster_file} "
                    "lacks: put the right file back, or remove that member"
                )
            if step := decide(cluster, votes):
                self._take(step, cluster, wanted)
            return step is not None

        while self._retry("the replicas", take_next):
            pass

    def _take(self, step: Step, cluster: Cluster, wanted: Size) -> None:
        match step.action:
            case Action.ADD_REPLICA:
                self._add_replica(cluster)
            case Action.AWAIT_VOTE:
                raise NotNow(f"{step.names[0]} has yet to catch up")
            case Action.REMOVE_REPLICA:
                self._remove_replica(cluster, step.names[0])
            case Action.ADD_NODES:
                self._add_nodes(cluster, wanted)
            case Action.REMOVE_NODES:
                self._remove_nodes(cluster, step.names)

    def _add_replica(self, cluster: Cluster) -> None:
        entry = addresses.another_replica(cluster, self._new_id())
        self._discard(entry.name)
        if cluster.stores:
            Members(self._layout, cluster).add_learner(entry, self._new_id())
        self._say(f"{entry.name} joins{' as a learner' if cluster.stores else ''}")
        self._save(replace(cluster, replicas=(*cluster.replicas, entry)))
        self._launcher.stop([HOLLOW_NODES])  # It reads the replicas only when it starts.
        self._start()

    def _remove_replica(self, cluster: Cluster, name: str) -> None:
        self._launcher.stop([name])  # Its clients and its duties move while its store still votes.
        if cluster.stores:
            Members(self._layout, cluster).remove(name)
            # It would ask to be taken back, and nothing that it could still write is kept.
            process_lock.send(self._layout.lock(store_of(name)), signal.SIGKILL)
        self._discard(name)
        staying = tuple(replica for replica in cluster.replicas if replica.name != name)
        self._save(replace(cluster, replicas=staying))
        self._say(f"{name} has left")

    def _add_nodes(self, cluster: Cluster, wanted: Size) -> None:
        grown = _with_nodes(cluster, wanted)
        self._save(grown)
        self._start()
        self._tell_replicas(cluster, grown)

    def _remove_nodes(self, cluster: Cluster, names: Sequence[str]) -> None:
        self._say(f"draining {', '.join(names)}")
        self._draining.cordon_only(names)
        self._draining.check_no_volumes(names)

        def drain() -> None:
            if waiting := [pod for name in names for pod in self._draining.evict(name)]:
                raise NotNow(waiting[0])

        try:
            self._retry("the drain", drain)
        except WaitTimeout as error:
            raise Refused(f"{error}\nlet that pod go, or give a longer --timeout") from None
        self._draining.check_no_volumes(names)  # One may have been in the making.
        for name in names:
            self._launcher.stop([name])
            self._discard(name)
            self._draining.forget(name)
            self._save(_without(self._launcher.load(), [name]))
            self._say(f"{name} has left")
        self._tell_replicas(cluster, self._launcher.load())

    def _tell_replicas(self, before: Cluster, after: Cluster) -> None:
        """Restart the API servers in turn if the first node came or the last one went.

        They decide at their start whether any node enforces NetworkPolicies.
        """
        if bool(before.nodes) != bool(after.nodes) and not after.max_nodes:
            for replica in after.replicas:
                self._launcher.stop([replica.name])
                self._start()

    def _discard(self, name: str) -> None:
        """End the processes of a replica or a node, and remove its data and keys. Logs stay."""
        layout = self._layout
        self._launcher.stop([name, store_of(name), shim_of(name)])
        if (board := FaultBoard(layout)).remove(lambda fault: name in (fault.target, fault.peer)):
            board.signal()
        purging.remove_member(layout, name)
        files = layout.certificate, layout.key, layout.log_position, layout.last_view
        for file in files:
            file(name).unlink(missing_ok=True)

    def _save(self, cluster: Cluster) -> None:
        cluster_file.save(cluster, self._layout.cluster_file)
        cluster_file.note_start(cluster, self._layout.cluster_file)  # An old copy lacks voters.

    def _start(self) -> None:
        """Start what is new or was killed, and wait until all is Ready."""
        cluster = self._launcher.load()
        for text in ForkClient(self._layout).ensure_credentials():
            self._say(text)
        Startup(self._layout, cluster, self._say).run(self._deadline(), announce=False)

    def _retry[Result](self, who: str, attempt: Callable[[], Result]) -> Result:
        """Repeat `attempt` while it fails for a passing reason. Raises WaitTimeout."""
        reason = ""

        def once() -> tuple[Result] | None:
            nonlocal reason
            try:
                return (attempt(),)
            except (NotNow, Unreachable, ApiError) as error:
                reason = str(error)
            cluster = sizes.without_leaving_replica(self._layout, self._launcher.load())
            stores = [store_of(replica.name) for replica in self._launcher.load().stores]
            if not all(map(self._launcher.pid, (*cluster.process_names, *stores))):
                self._start()
            return None

        # A step that is only slow reports its own waits.
        deadline = Deadline(self._timeout, lambda text: self._say(text) if reason else None)
        return deadline.wait_for(once, lambda: f"{who}: {reason}", RETRY_SECONDS)[0]

    def _deadline(self) -> Deadline:
        return Deadline(self._timeout, self._say)


def _without(cluster: Cluster, nodes: Sequence[str]) -> Cluster:
    return replace(cluster, nodes=tuple(node for node in cluster.nodes if node.name not in nodes))


def _with_nodes(cluster: Cluster, wanted: Size) -> Cluster:
    while Size.of(cluster).nodes < wanted.nodes:
        node = replace(addresses.another_node(cluster), autoscaled=False)
        cluster = replace(cluster, nodes=(*cluster.nodes, node))
    return cluster
