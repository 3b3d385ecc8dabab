"""Changes the faults in force on this machine, and tells the processes that carry them out."""

import contextlib
import dataclasses
import os
from collections.abc import Callable, Mapping, Sequence

from podling.aiokit import portable
from podling.aiokit.clock import system_wall_clock
from podling.cluster.config.host_names import is_node_process
from podling.cluster.layout import Layout
from podling.cluster.private_files import locked
from podling.cluster.state import faults
from podling.cluster.state.cluster_file import HOLLOW_NODES, SHIM_SUFFIX
from podling.cluster.state.faults import Fault, FaultFile
from podling.cluster.waiting import wait_for
from podling.launcher.cluster_processes import ClusterProcesses
from podling.node.runtime.shim import process_table

RECEIPT_SECONDS = 20.0
FAULTS_MAX = 256


class FaultBoard:
    """The faults of one cluster. Several commands may change them at the same time."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._processes = ClusterProcesses(layout)

    def in_force(self) -> list[Fault]:
        now = system_wall_clock()
        recorded = faults.load(self._layout).faults
        return [
            f for f in recorded if self._lasts(f) and (f.processes or f.pids or not f.is_over(now))
        ]

    def add(self, new: Sequence[Fault], networks: Mapping[str, str] | None = None) -> None:
        """Record faults in place of earlier ones of the same link or disk; then call `announce`."""
        with locked(self._layout.busy("faults")):
            old = faults.load(self._layout)
            replaced = set(map(_place, new))
            kept = [f for f in old.faults if self._lasts(f) and _place(f) not in replaced]
            if len(kept) + len(new) > FAULTS_MAX:
                raise faults.ChaosError(f"at most {FAULTS_MAX} faults can be in force")
            known = {**old.networks, **(networks or {})}
            faults.save(self._layout, FaultFile(old.serial + 1, (*kept, *new), known))

    def remove(self, chosen: Callable[[Fault], bool]) -> list[Fault]:
        """Forget the chosen faults, and return those that still needed to be ended."""
        if not self._layout.faults.exists():
            return []
        with locked(self._layout.busy("faults")):
            old = faults.load(self._layout)
            lasting = [fault for fault in old.faults if self._lasts(fault)]
            kept = tuple(fault for fault in lasting if not chosen(fault))
            faults.save(self._layout, dataclasses.replace(old, serial=old.serial + 1, faults=kept))
        return [fault for fault in lasting if fault not in kept]

    def announce(self) -> None:
        """Have every process read the faults, and wait until it has. Raises WaitTimeout.

        A paused process reads them when it continues, and a stopped one when it starts.
        """
        serial, names = faults.load(self._layout).serial, self.signal()

        def behind() -> list[str]:
            return [
                name
                for name in names
                if self._receipt(name) < serial
                and self._processes.pid(name) is not None
                and not self._processes.is_paused(name)
            ]

        wait_for(
            lambda: not behind(),
            RECEIPT_SECONDS,
            lambda: (
                f"{', '.join(behind())} to read the faults; if that is an earlier version of "
                "Podling, restart it with: podling up"
            ),
        )

    def clear(self) -> None:
        """End the faults of links and disks, and forget all others, because the cluster stops."""
        if self._layout.faults.exists():
            self._layout.faults.unlink(missing_ok=True)
            self.signal()
            for receipt in self._layout.faults.parent.glob(self._layout.fault_receipt("*").name):
                receipt.unlink(missing_ok=True)

    def signal(self) -> list[str]:
        """Have every process read the faults, without waiting. Returns their names."""
        names = [
            name
            for name in self._processes.running()
            if (is_node_process(name) or name.startswith(("replica-", HOLLOW_NODES)))
            and not self._is_deaf_shim(name)
        ]
        for pid in filter(None, map(self._processes.pid, names)):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, faults.SIGNAL)
        return names

    def _is_deaf_shim(self, name: str) -> bool:
        """Return whether this is a shim that is still starting, or that an upgrade left running."""
        pid = self._processes.pid(name) if name.endswith(SHIM_SUFFIX) else None
        return pid is not None and process_table.disposition(pid, faults.SIGNAL) != "handled"

    def _receipt(self, name: str) -> int:
        try:
            return int(self._layout.fault_receipt(name).read_text())
        except (OSError, ValueError):
            return 0

    def _lasts(self, fault: Fault) -> bool:
        """Return whether something has yet to end the fault. `podling up` ends a kill too."""
        if fault.kind == faults.PAUSE:
            return any(map(is_stopped, fault.pids))
        if fault.kind == faults.KILL:
            return any(self._is_down_since(name, fault.since) for name in fault.processes)
        if fault.processes:
            return any(map(self._processes.pid, fault.processes))
        # After a full disk, its timer still has to start the replica.
        return fault.kind == faults.FULL_DISK or not fault.is_over(system_wall_clock())

    def _is_down_since(self, name: str, since: float) -> bool:
        lock = self._layout.lock(name)
        started = lock.stat().st_mtime if lock.exists() else 0.0
        return started <= since and self._processes.pid(name) is None


def is_stopped(pid: int) -> bool:
    """Return whether the process was stopped by a signal."""
    return portable.process_states([pid]).get(pid) in ("T", "t")


def _place(fault: Fault) -> object:
    """Return what a fault occupies. A later fault in the same place replaces it."""
    if fault.kind in faults.LINK_KINDS:
        ends = fault.target, fault.peer
        return ends if fault.one_way else frozenset(ends)
    if fault.kind in faults.DISK_KINDS:
        return fault.target
    return fault.kind, fault.target, fault.namespace, fault.processes
