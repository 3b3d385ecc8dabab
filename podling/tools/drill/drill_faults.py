"""The faults of `podling chaos drill`, which are removed even if the drill crashes.

Each fault is recorded as the drill's before it takes effect, so another process can clean it up;
see `drill_traces`. A pause is recorded just after, when its processes are known.
"""

import contextlib
import dataclasses
import signal
import threading
from collections.abc import Iterator
from typing import Self

from podling.aiokit.system import ids
from podling.cluster.errors import LauncherError
from podling.cluster.state import faults
from podling.cluster.state.faults import BY_DRILL, ChaosError, Fault
from podling.cluster.state.sightings import Reader, Sighting
from podling.launcher.chaos.injector import Injector, lag_fault
from podling.launcher.chaos.signals import Signals
from podling.launcher.chaos.targets import Target, Targets
from podling.launcher.drill_traces import CLIENT_LABEL as CLIENT_LABEL
from podling.launcher.drill_traces import DrillTraces
from podling.launcher.local_cluster import LocalCluster


@contextlib.contextmanager
def _uninterrupted() -> Iterator[None]:
    """Put off Ctrl-C, SIGTERM and SIGHUP until the end, so that no step is left half done."""
    caught: list[int] = []
    try:
        with contextlib.ExitStack() as handlers:
            # Only the main thread handles signals.
            if threading.current_thread() is threading.main_thread():
                for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
                    before = signal.signal(number, lambda got, _: caught.append(got))
                    handlers.callback(signal.signal, number, before)
            yield
    finally:
        for each in caught:
            signal.raise_signal(each)


class DrillFaults:
    """Within this context, this machine's nodes hide no failing endpoint, and keep journals.

    Every method raises LauncherError. The user's own faults and cordons are left alone.
    """

    def __init__(self, cluster: LocalCluster, namespace: str) -> None:
        self._cluster = cluster
        self._namespace = namespace
        self._injector = Injector(cluster, ids.system_rng())
        self._targets = Targets(cluster, ids.system_rng())
        self._traces = DrillTraces(cluster.layout)
        self._journals: list[Reader] = []
        self._undo = contextlib.ExitStack()

    def __enter__(self) -> Self:
        cluster = self._targets.with_proxies()
        self._journals = [Reader(self._cluster.layout.sightings(n.name)) for n in cluster.nodes]
        try:
            self._start()
        except BaseException:
            self.__exit__()
            raise
        return self

    @_uninterrupted()
    def __exit__(self, *exc_info: object) -> None:
        for journal in self._journals:
            journal.close()
        self._undo.close()

    @_uninterrupted()
    def lag(self, seconds: float) -> None:
        """Delay endpoint updates at the proxies by `seconds`. 0 removes the delay."""
        if seconds:
            self._injector.begin([dataclasses.replace(lag_fault(seconds), named=BY_DRILL)])
        else:
            self._injector.end(lambda fault: fault.by_drill and fault.kind == faults.LAG)

    @_uninterrupted()
    def cordon(self, node: str) -> None:
        self._traces.cordon(node)

    @_uninterrupted()
    def kill(self, node: str) -> None:
        """Kill a node silently. Neither `up` nor the supervisor starts it before `restore`.

        Towards other machines, its connections close. The machine's replica is not hit.
        """
        hit = self._running_node(node)
        self._cluster.check_startable()
        silent_to = "" if self._cluster.load().machine else faults.EVERYBODY
        fault = Fault(faults.KILL, node, silent_to, named=BY_DRILL, processes=hit.processes)
        self._injector.begin([fault], ends=self._targets.addresses())
        Signals(self._cluster).kill(hit)

    @_uninterrupted()
    def cut(self, node: str) -> None:
        """Cut a node off from everybody."""
        self._running_node(node)
        fault = Fault(faults.CUT, node, faults.EVERYBODY, loss=1.0, named=BY_DRILL)
        self._injector.begin([fault], ends=self._targets.addresses())

    @_uninterrupted()
    def pause(self, pod: str) -> None:
        """Stop the processes of a pod of the drilled namespace."""
        hit = self._targets.resolve(f"pod/{pod}", self._namespace)
        pids = tuple(Signals(self._cluster).pause(hit))
        fault = Fault(faults.PAUSE, hit.name, named=BY_DRILL, namespace=self._namespace, pids=pids)
        self._injector.begin([fault])

    @_uninterrupted()
    def restore(self) -> None:
        """End the cordons, kills, cuts and pauses, without waiting until the nodes are Ready."""
        kinds = faults.KILL, faults.CUT, faults.PAUSE
        self._injector.end(lambda fault: fault.by_drill and fault.kind in kinds)
        self._traces.uncordon()

    def sightings(self) -> list[Sighting]:
        """Return what the nodes have seen since the last call, oldest first."""
        return sorted(sighting for journal in self._journals for sighting in journal.read())

    @_uninterrupted()
    def _start(self) -> None:
        lock = self._traces.lock()
        if lock is None:
            raise ChaosError(f"another drill is running in this cluster (pid {self._traces.pid()})")
        self._undo.enter_context(lock)
        self._injector.end(lambda fault: fault.by_drill)
        self._traces.sweep()
        self._undo.callback(self._finish)
        fault = Fault(faults.DRILL, faults.DRILL, namespace=self._namespace, named=BY_DRILL)
        self._injector.begin([fault])

    def _finish(self) -> None:
        try:
            self._injector.end(lambda fault: fault.by_drill)
            self._traces.finish()
        except LauncherError as error:
            raise ChaosError(f"{error}; end what the drill left with: podling up") from error

    def _running_node(self, node: str) -> Target:
        hit = self._targets.resolve(node)
        if hit.node != node or not all(map(self._cluster.pid, hit.processes)):
            raise ChaosError(f"{node} is not a running node; see: podling status")
        return hit
