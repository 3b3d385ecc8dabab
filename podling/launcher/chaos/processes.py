"""Injects faults into the processes of a cluster on this machine: kill, pause, resume, restart.

A target is a name such as `replica-2`, `node-1` or `pod/web-0`, or the role `leader` or `follower`.
A role is resolved and signaled in one step, so that the replica still has it.
"""

import os
import random
import signal
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from podling.cluster import machine_reports
from podling.cluster.api_client import ApiProbe, ProbeError
from podling.cluster.cluster_file import AGENT, HOLLOW_NODES, Cluster, member_of, shim_of, store_of
from podling.cluster.errors import LauncherError
from podling.cluster.private_files import write_private
from podling.cluster.waiting import wait_for
from podling.compat import old_names
from podling.kube.kinds import POD
from podling.launcher import outdated
from podling.launcher.local_cluster import LocalCluster
from podling.launcher.status import observe
from podling.node.runtime.shim import leftovers, process_table
from podling.node.runtime.shim.process_files import MARKER, ProcessFiles, StateError

DEAD_SECONDS = 20.0
ASK_SECONDS = 5.0
ROLES = ("leader", "follower")


class ChaosError(LauncherError):
    """The fault could not be injected, for example because the target is not running."""


@dataclass(frozen=True, slots=True)
class Target:
    """A target of a fault, resolved to its processes."""

    description: str
    """The target as it is shown to users, such as `replica-2 (leader)`."""
    processes: tuple[str, ...] = ()
    """The names of the cluster's processes, in the order in which they are signaled."""
    node: str = ""
    """Set if the pods of this node belong to the target."""
    containers: tuple[str, ...] = ()
    """Set, together with `node`, if only these containers are the target."""


class Chaos:
    """Injects faults by signaling a cluster's processes. Each call returns the target's
    description.
    """

    def __init__(self, cluster: LocalCluster, rng: random.Random) -> None:
        self._cluster = cluster
        self._layout = cluster.layout
        self._rng = rng

    def kill(self, target: str, namespace: str = "default") -> str:
        """Send SIGKILL, and wait until the processes are dead. Killing a node also kills its
        pods.
        """
        hit = self._running(target, namespace)
        self._signal(hit, signal.SIGKILL)
        names = hit.processes
        wait_for(
            lambda: all(self._cluster.pid(name) is None for name in names),
            DEAD_SECONDS,
            lambda: f"{hit.description} to die",
        )
        if hit.node and not hit.containers:
            try:
                leftovers.kill_leftovers(self._layout.shim_state(hit.node))
            except StateError as error:
                raise ChaosError(f"its pods cannot be found: {error}") from error
        return hit.description

    def pause(self, target: str, namespace: str = "default") -> str:
        """Send SIGSTOP. The processes stay alive and keep their sockets, but do nothing."""
        hit = self._running(target, namespace)
        if target in ROLES:
            # A paused replica soon loses its role, and `resume` has to find it by that.
            write_private(self._layout.paused(hit.processes[0]), target)
        pids = self._signal(hit, signal.SIGSTOP)
        wait_for(
            lambda: not any(_state(pid) in ("R", "S") for pid in pids),
            DEAD_SECONDS,
            lambda: f"{hit.description} to stop",
        )
        return hit.description

    def resume(self, target: str, namespace: str = "default") -> str:
        """Send SIGCONT. Returns "" if the target was not paused.

        `leader` and `follower` mean the replicas that were paused in that role, or by name.
        """
        hits = self._paused_as(target) if target in ROLES else [self._running(target, namespace)]
        resumed = []
        for hit in hits:
            if any(_state(pid) in ("T", "t") for pid in self._pids(hit)):
                resumed.append(hit.description)
            self._signal(hit, signal.SIGCONT)
            for name in hit.processes:
                self._layout.paused(name).unlink(missing_ok=True)
        return ", ".join(resumed)

    def restart(self, target: str, namespace: str = "default") -> str:
        """Kill, and start again; a pod's containers are started again by their kubelet."""
        hit = self._resolve(target, namespace)
        if hit.processes:
            self._cluster.check_startable()  # before it is too late
        if self._runs(hit) or hit.containers:
            self.kill(hit.processes[0] if hit.processes else target, namespace)
        for name in self._cluster.load().process_names:
            if name in hit.processes:
                self._cluster.start(name)
        return hit.description

    def _running(self, target: str, namespace: str) -> Target:
        """Resolve a target. Raises ChaosError if none of its processes is running."""
        hit = self._resolve(target, namespace)
        if hit.processes and not self._runs(hit):
            raise ChaosError(f"{hit.description} does not run; start it with: podling up")
        return hit

    def _runs(self, hit: Target) -> bool:
        return any(self._cluster.pid(name) is not None for name in hit.processes)

    def _resolve(self, target: str, namespace: str) -> Target:
        cluster = self._cluster.load()
        if target.startswith(("pod/", "node-")):
            self._check_pods_can_be_found(cluster)
        if target in ROLES:
            return self._by_role(cluster, target)
        if target in {replica.name for replica in cluster.replicas}:
            return _replica(target, target)
        if target in {node.name for node in cluster.nodes}:
            # The agent first, lest it sees its shim die and says so.
            return Target(target, (target, shim_of(target)), node=target)
        if target in (HOLLOW_NODES, AGENT) and target in cluster.process_names:
            return Target(target, (target,))
        if target.startswith("pod/"):
            return self._pod(cluster, namespace, target.removeprefix("pod/"))
        known = dict.fromkeys(map(member_of, cluster.process_names))
        raise ChaosError(
            f"no target {target!r}; choose from: leader, follower, {', '.join(known)}, pod/NAME"
        )

    def _check_pods_can_be_found(self, cluster: Cluster) -> None:
        if (old := outdated.find(self._layout, cluster)).restarts_pods:
            raise ChaosError(
                f"the nodes still run Podling {old.version}, whose pods this version cannot find, "
                "so nothing was done; restart them with: podling up"
            )

    def _elsewhere(self, cluster: Cluster) -> str:
        """Return the error message for a missing local leader, naming the machine that has it."""
        for machine, report in machine_reports.collect(self._layout) if cluster.machine else ():
            if report and report.store == "leader":
                return f"the leader is on the machine {machine.name}; run this command there"
        return "there is no leader now; see: podling status"

    def _by_role(self, cluster: Cluster, role: str) -> Target:
        seen = observe(self._layout)
        leader = seen.leader
        if role == "leader":
            if leader is None:
                raise ChaosError(self._elsewhere(cluster))
            return _replica(f"{leader} (leader)", leader)
        followers = [replica.name for replica in seen.replicas if replica.role == "follower"]
        if not followers:
            raise ChaosError("there is no follower now; see: podling status")
        follower = self._rng.choice(followers)
        return _replica(f"{follower} (follower)", follower)

    def _pod(self, cluster: Cluster, namespace: str, name: str) -> Target:
        if not name or not namespace:
            raise ChaosError("a pod is named as: pod/NAME, with --namespace if not in default")
        path = POD.path(namespace, name)
        try:
            pod = ApiProbe.of(self._layout).get_json(
                cluster.api_address, cluster.api_port, path, ASK_SECONDS
            )
        except ProbeError as error:
            raise ChaosError(f"cannot find pod {namespace}/{name}: {error}") from None
        containers = tuple(_container_ids(pod))
        if not containers:
            raise ChaosError(f"pod {namespace}/{name} runs no container now")
        node = pod["spec"]["nodeName"]
        if node in cluster.hollow_node_names:
            raise ChaosError(f"pod {namespace}/{name} has no processes: {node} is a hollow node")
        if node not in cluster.process_names:
            raise ChaosError(f"pod {namespace}/{name} is on {node}: run this on its machine")
        return Target(f"pod {namespace}/{name} on {node}", node=node, containers=containers)

    def _paused_as(self, role: str) -> list[Target]:
        roles = {}
        for replica in self._cluster.load().replicas:
            if any(map(self._cluster.is_paused, (replica.name, store_of(replica.name)))):
                note = self._layout.paused(replica.name)
                roles[replica.name] = note.read_text() if note.exists() else ""
        if role in roles.values():
            return [_replica(f"{n} (paused as {role})", n) for n in roles if roles[n] == role]
        return [_replica(name, name) for name in roles if not roles[name]]

    def _signal(self, hit: Target, number: signal.Signals) -> list[int]:
        """Signal the target, and return the pids that were reached. Raises ChaosError if none
        was.
        """
        reached = [pid for pid in self._pids(hit) if _send(pid, number)]
        if not reached:
            raise ChaosError(
                f"no process of {hit.description} was found, so nothing was done; see: "
                "podling status"
            )
        return reached

    def _pids(self, hit: Target) -> list[int]:
        """Return the target's pids in the order in which they are signaled."""
        own = [pid for name in hit.processes if (pid := self._cluster.pid(name))]
        return own + (self._pod_pids(hit) if hit.node else [])

    def _pod_pids(self, hit: Target) -> list[int]:
        try:
            identity = ProcessFiles(self._layout.shim_state(hit.node)).load_identity()
        except StateError as error:
            raise ChaosError(f"its pods cannot be found: {error}") from error
        if identity is None:
            return []
        markers = {f"{identity.marker}/{container}" for container in hit.containers}
        belongs: Callable[[str], bool] = (
            markers.__contains__
            if markers
            else lambda marker: marker.startswith(f"{identity.marker}/")
        )
        pids = (process.pid for process in process_table.all_processes())
        return [pid for pid in pids if belongs(process_table.environment_value(pid, MARKER))]


def _replica(description: str, name: str) -> Target:
    """Return a replica as a target. Its API server comes first, so that it logs no store
    failure.
    """
    return Target(description, (name, store_of(name)))


def _container_ids(pod: Any) -> Iterable[str]:
    for status in pod.get("status", {}).get("containerStatuses", ()):
        if "running" in status.get("state", {}):
            # `podling://ID`: the runtime's name, then its own id.
            yield status["containerID"].partition("://")[2]


def _send(pid: int, number: signal.Signals) -> bool:
    try:
        os.kill(pid, number)
    except ProcessLookupError:
        return False
    return True


def _state(pid: int) -> str:
    """Return the process's state letter from proc(5), or "" if it has exited."""
    found = process_table.stat(pid)
    return found.state if found else ""


old_names.restore(__name__)
