"""The last step of `podling up`: start the missing processes, and wait until all are Ready."""

import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from podling.cluster.clients.api_client import ApiProbe, ProbeError, ProbeSession
from podling.cluster.errors import ClusterError
from podling.cluster.layout import Layout
from podling.cluster.machines import membership
from podling.cluster.state import sizes
from podling.cluster.state.cluster_file import Cluster, member_of, store_of
from podling.cluster.state.faults import ChaosError
from podling.cluster.waiting import POLL_SECONDS, Deadline, WaitTimeout
from podling.kube.objects import conditions, meta
from podling.launcher import hollow_nodes, ingress_start
from podling.launcher.checks import missing_cel
from podling.launcher.cluster_processes import ClusterProcesses
from podling.launcher.drill_traces import DrillTraces
from podling.launcher.fault_board import FaultBoard
from podling.launcher.forking import process_logs
from podling.launcher.forking.fork_client import ForkClient
from podling.launcher.status import STATE_PATH, lacks_cel

PROBE_SECONDS = 10.0
LOST_STORE = "because store-connection died"
"""What an API server logs when its store stops serving, as it does for a repair."""


@dataclass(frozen=True, slots=True)
class StartedProcess:
    """A process that was started just now."""

    pid: int
    log_offset: int
    """The offset in the log at which the output of this run of the process begins."""


class Startup:
    """Starts missing processes through a running fork server. Progress is reported to `say`."""

    def __init__(self, layout: Layout, cluster: Cluster, say: Callable[[str], None]) -> None:
        self._layout = layout
        self._cluster = sizes.without_leaving_replica(layout, cluster)
        self._leaving = [each for each in cluster.stores if each not in self._cluster.stores]
        self._say = say
        self._fork = ForkClient(layout)
        self._processes = ClusterProcesses(layout, say)
        self._drill = DrillTraces(layout)
        self._started: dict[str, StartedProcess] = {}
        self._has_checked_cel = False

    def _start_missing(self) -> None:
        """Start the missing processes, and fail if one that was already started has exited."""
        FaultBoard(self._layout).end_silence(self._cluster.process_names)
        missing = [
            name for name in self._cluster.process_names if self._processes.pid(name) is None
        ]
        spared = self._drill.lost_nodes()
        new = [n for n in missing if n not in self._started and member_of(n) not in spared]
        if new:
            self._say(f"starting {', '.join(new)}")
        for name in new:
            said_before = process_logs.end_of(self._layout, name)
            self._started[name] = StartedProcess(self._fork.start(name), said_before)
        self._start_leaving_store()
        self._check_alive()

    def _start_leaving_store(self) -> None:
        """The quorum may need it. If it was removed already, it ends, and that is no failure."""
        while self._leaving:
            if self._processes.pid(store := store_of(self._leaving.pop().name)) is None:
                self._fork.start(store)

    def run(self, deadline: Deadline, *, announce: bool = True) -> None:
        """Start the processes and wait until all is Ready. Raises ClusterError on an exit or
        timeout.

        What an abandoned drill has left is ended, and the faults of a running one stay.
        """
        board = FaultBoard(self._layout)
        with self._drill.abandoned() as is_abandoned:
            if is_abandoned:
                self._say("ending what an interrupted drill has left")
                board.remove(lambda fault: fault.by_drill)
                board.signal()
            elif pid := self._drill.pid():
                self._say(f"a drill is running (pid {pid}), so its faults stay in force")
            for fault in board.in_force():
                if not (fault.processes or fault.by_drill):
                    self._say(f"a fault is in force: {fault}; end it with: podling chaos heal")
            board.start_process()
            self._start_missing()
            if announce:
                self._say("waiting until all is Ready")
            self._start_and_wait(deadline)
            if is_abandoned:
                try:
                    self._drill.finish()
                except ChaosError as error:  # Perhaps the pod of a webhook is still starting.
                    self._say(f"{error}; try again with: podling chaos heal")

    def _start_and_wait(self, deadline: Deadline) -> None:
        cluster, waiting_for = self._cluster, "the processes to start"

        def ready() -> bool:
            nonlocal waiting_for
            # Looked at again each time: what was just killed may still have been there before.
            self._start_missing()
            self._check_not_paused()
            try:
                if cluster.machine is not None:
                    membership.check_served(session, cluster)
                for replica in map(cluster.reachable, cluster.replicas):
                    session.get(replica.address, replica.api_port, "/readyz")
                self._warn_once_of_missing_cel(session)
                if cluster.hollow_nodes and not hollow_nodes.are_ready(self._layout, cluster):
                    waiting_for = f"{cluster.hollow_nodes} hollow nodes to be Ready"
                    return False
                nodes = session.get_json(cluster.api_address, cluster.api_port, hollow_nodes.REAL)
                spared = self._drill.lost_nodes()
                wanted = [node for node in cluster.nodes if node.name not in spared]
                unready = unready_nodes(nodes, [node.name for node in wanted])
                if cluster.established and not unready:
                    # A node's condition may be older than this life of it.
                    for node in map(cluster.reachable, wanted):
                        session.get(node.address, node.kubelet_port, "/healthz")
            except ProbeError as error:
                waiting_for = f"the cluster to serve ({error.failed_checks or error})"
                return False
            self._register_again([n for n, why in unready.items() if not why])
            waiting_for = ", ".join(
                f"{name} to be Ready ({why or self._why_missing(name)})"
                for name, why in unready.items()
            )
            return not unready

        logs = self._layout.log("*")
        patience = min(PROBE_SECONDS, max(1.0, deadline.remaining))
        try:
            with ApiProbe.of(self._layout).session(patience) as session:
                interval = 0.2 if cluster.machine else POLL_SECONDS
                deadline.wait_for(ready, lambda: f"{waiting_for}; the logs are {logs}", interval)
                ingress_start.wait(self._layout, cluster, session, self._say, deadline.remaining)
        except WaitTimeout as error:
            self._check_alive()  # One may have ended during the last probe.
            remedy = "the processes keep starting: to wait longer, run `podling up` again"
            if not all(it.processes or it.by_drill for it in FaultBoard(self._layout).in_force()):
                remedy = "a fault is in force: run `podling chaos heal`, and `podling up` again"
            raise ClusterError(f"{error}\n{remedy}") from None

    def _warn_once_of_missing_cel(self, session: ProbeSession) -> None:
        """Do not wait for the nodes first, because a policy may keep them from becoming Ready."""
        if self._has_checked_cel:
            return
        lacking = [
            replica.name
            for replica in map(self._cluster.reachable, self._cluster.replicas)
            if lacks_cel(session.get_json(replica.address, replica.api_port, STATE_PATH))
        ]
        self._has_checked_cel = True
        problems = missing_cel.problems(self._layout, self._cluster, lacking)
        for line in (*missing_cel.notes(lacking), *problems):
            self._say(f"warning: {line}")

    def _why_missing(self, node: str) -> str:
        return process_logs.refused_registration(self._layout, node) or "it has not registered"

    def _register_again(self, deleted: Sequence[str]) -> None:
        """Restart the processes of deleted Nodes, so that they register again. Pods continue."""
        for name in deleted:
            if name not in self._started:
                self._say(f"{name} was deleted from the cluster: its kubelet registers it again")
                self._processes.stop([name])

    def _check_alive(self) -> None:
        """An API server that has lost its store is started again, unless the store has ended."""
        for name, process in list(self._started.items()):
            try:
                os.kill(process.pid, 0)
            except ProcessLookupError:
                why = process_logs.reason(self._layout, name, process.log_offset)
                if LOST_STORE not in why:
                    raise ClusterError(f"{name} ended at once:\n{why}") from None
                del self._started[name]

    def _check_not_paused(self) -> None:
        paused = self._processes.paused(self._cluster.process_names)
        if paused:
            raise ClusterError(
                f"{', '.join(paused)} cannot become Ready while paused: "
                f"podling chaos resume {member_of(paused[0])}"
            )


def unready_nodes(node_list: Any, wanted: Sequence[str]) -> dict[str, str]:
    """Map each `wanted` node that is not Ready in a NodeList to the reason, or "" if it is
    missing.
    """
    nodes = {meta.name(node): node for node in node_list["items"]}
    return {
        name: _complaint(nodes[name]) if name in nodes else ""
        for name in wanted
        if name not in nodes or conditions.status_of(nodes[name], "Ready") != conditions.TRUE
    }


def _complaint(node: Any) -> str:
    for condition in node.get("status", {}).get("conditions", ()):
        if condition["type"] == "Ready" and condition.get("message"):
            return str(condition["message"])
    return "it has not said why"
