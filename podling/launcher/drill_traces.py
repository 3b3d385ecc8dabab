"""Finds and removes what a drill has put into a cluster, also after the drill was killed.

    `Layout.drill_lock`   meaning
    missing               there is nothing of a drill, and the API need not be asked
    locked                a drill is running, or somebody is cleaning up after one
    unlocked              a drill was abandoned; the file outlasts `podling down`

Everything else is recognized by a mark: faults by a name, cordons by an annotation, and client pods
by a label.
"""

import contextlib
import math
import os
from collections.abc import Iterator
from typing import Any, BinaryIO

from podling.cluster.clients.admin_client import AdminClient, Unreachable
from podling.cluster.layout import Layout
from podling.cluster.private_files import try_lock
from podling.cluster.state import faults
from podling.cluster.state.faults import ChaosError, Fault
from podling.cluster.waiting import Deadline, WaitTimeout, no_message, wait_for
from podling.kube.kinds import NODE, POD
from podling.kube.objects import meta
from podling.kube.objects.errors import ApiError
from podling.launcher.cluster_processes import ClusterProcesses
from podling.launcher.forking import process_lock

CLIENT_LABEL = "podling.io/drill"
"""The client pods of a drill have this label with the value `client`, and no controller."""
CORDON_ANNOTATION = "podling.io/cordoned-by-drill"
ASK_SECONDS = 10.0
RECOVERY_SECONDS = 30.0
"""How long cleaning up waits for the API, whose failure may be what has ended the drill."""
LOCK_SECONDS = 1.0
"""Whoever looks whether the lock is held keeps it for a moment."""


class DrillTraces:
    """The methods that ask the API raise ChaosError."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout

    def pid(self) -> int | None:
        """Return the process of the drill that is running, if any."""
        holder = process_lock.holder(self._layout.drill_lock)
        return None if holder is None else holder.pid

    def lock(self) -> BinaryIO | None:
        """Take the lock until the result is closed, or return None if somebody else has it."""
        try:
            file = wait_for(lambda: try_lock(self._layout.drill_lock), LOCK_SECONDS, no_message)
        except WaitTimeout:
            return None
        file.truncate()
        process_lock.name_holder(file.fileno(), process_lock.Holder(os.getpid(), None))
        return file

    @contextlib.contextmanager
    def abandoned(self) -> Iterator[bool]:
        """Say whether a drill was abandoned, and if so, keep new ones out meanwhile."""
        lock = self.lock() if self._layout.drill_lock.exists() and not self.pid() else None
        with lock or contextlib.nullcontext():
            yield lock is not None

    def lost_nodes(self) -> set[str]:
        """Return the nodes that a running drill has killed or cut off, and that must stay so."""
        recorded = faults.load(self._layout).faults if self.pid() else ()
        return {f.target for f in recorded if f.by_drill and f.kind in (faults.KILL, faults.CUT)}

    def cordon(self, node: str) -> None:
        """Cordon a node. A cordon that it already has stays the user's."""
        if not self._ask("GET", NODE.path("", node))["spec"].get("unschedulable"):
            self._patch(node, "true", True)

    def in_api(self) -> list[Fault]:
        """Return the cordons and client pods, or nothing if the API does not serve."""
        if self._layout.drill_lock.exists():
            with contextlib.suppress(ChaosError):
                return self._cordons() + self._clients()
        return []

    def uncordon(self) -> list[Fault]:
        cordons = self._cordons()
        for cordon in cordons:
            self._patch(cordon.target, None, None)
        return cordons

    def sweep(self) -> list[Fault]:
        """Remove the journals, cordons and client pods. The caller has the lock."""
        journals = self._layout.sightings("*")
        for journal in journals.parent.glob(journals.name):
            journal.unlink(missing_ok=True)
        cordons = self.uncordon()
        clients = self._clients()
        for client in clients:
            path = POD.path(client.namespace, client.target.removeprefix("pod/"))
            self._ask("DELETE", f"{path}?gracePeriodSeconds=0")
        return cordons + clients

    def finish(self) -> list[Fault]:
        """Sweep, and record that nothing is left. The caller has ended the other faults."""
        swept: list[Fault] = []
        deadline = Deadline(RECOVERY_SECONDS)

        def is_swept() -> bool:
            try:
                swept.extend(self.sweep())
            except ChaosError:
                if deadline.remaining and ClusterProcesses(self._layout).running():
                    return False
                raise
            return True

        Deadline(math.inf).wait_for(is_swept, no_message, interval=0.2)
        self._layout.drill_lock.unlink(missing_ok=True)
        return swept

    def _cordons(self) -> list[Fault]:
        return [
            Fault(faults.CORDON, meta.name(node), named=faults.BY_DRILL)
            for node in self._ask("GET", NODE.path())["items"]
            if CORDON_ANNOTATION in meta.annotations(node)
        ]

    def _clients(self) -> list[Fault]:
        pods = self._ask("GET", f"{POD.path()}?labelSelector={CLIENT_LABEL}=client")["items"]
        return [
            Fault(
                faults.CLIENT,
                f"pod/{meta.name(pod)}",
                namespace=meta.namespace(pod),
                named=faults.BY_DRILL,
            )
            for pod in pods
            if meta.controller_of(pod) is None
        ]

    def _patch(self, node: str, mark: str | None, unschedulable: bool | None) -> None:
        patch = {
            "metadata": {"annotations": {CORDON_ANNOTATION: mark}},
            "spec": {"unschedulable": unschedulable},
        }
        self._ask("PATCH", NODE.path("", node), patch)

    def _ask(self, method: str, path: str, patch: object = None) -> Any:
        kind = "application/merge-patch+json" if patch else "application/json"
        try:
            api = AdminClient.of(self._layout)
            return api.request(method, path, patch, content_type=kind, timeout=ASK_SECONDS)
        except (ApiError, Unreachable) as error:
            if method != "GET" and isinstance(error, ApiError) and error.code == 404:
                return None
            raise ChaosError(f"cannot change a drill's cordons or client pods: {error}") from error
