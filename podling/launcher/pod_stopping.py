"""Asks the node processes to stop their pods gracefully before any other process is stopped.

`podling.programs.node.halt_server` describes the protocol. If a node does not take part, its shim
stops the pods and gives them 5 seconds.
"""

import contextlib
import json
import math
import os
import select
import signal
import socket
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import SHIM_SUFFIX, shim_of
from podling.cluster.waiting import Deadline, wait_for
from podling.launcher import shutdown_time
from podling.launcher.forking import fork_client, process_lock
from podling.node.runtime.shim import leftovers, process_table
from podling.node.runtime.shim.process_files import StateError

VERSION = 1
START_SECONDS = 10.0
"""Seconds that a starting node process may take before it listens."""
SILENCE_SECONDS = 15.0
"""Seconds without a report after which a node process counts as stuck. It reports once a second."""
MARGIN_SECONDS = 15.0
"""Seconds added to a grace period, for a hook that used it up and for SIGKILL to take effect."""
NAMED_PODS = 3


def socket_name(node: str) -> str:
    return f"{node}-halt"


@dataclass(slots=True)
class _NodeProcess:
    """The connection to one node process, and its latest report."""

    node: str
    connection: socket.socket
    silence: Deadline = field(default_factory=lambda: Deadline(SILENCE_SECONDS))
    unread: bytes = b""
    pods: dict[str, int] | None = None
    """The pods still running, with their grace periods. None before the first report."""


class PodStopping:
    """Stops the pods of the cluster in `layout`; progress is reported to `say`."""

    def __init__(self, layout: Layout, say: Callable[[str], None]) -> None:
        self._layout = layout
        self._say = say
        self._graces: dict[str, Deadline] = {}

    @contextlib.contextmanager
    def stopped(self, grace: int | None) -> Iterator[None]:
        """Stop all pods, and keep the nodes from starting any until the block ends.

        `grace` limits every pod's grace period, in seconds. A node that fails is only reported.
        """
        grace = shutdown_time.fitting(grace)
        shims = sorted(path.stem for path in self._layout.root.glob(f"run/*{SHIM_SUFFIX}.lock"))
        nodes = [shim.removesuffix(SHIM_SUFFIX) for shim in shims if self._resume(shim)]
        request = json.dumps({"version": VERSION, "grace": grace}).encode() + b"\n"
        with contextlib.ExitStack() as stack:
            processes = []
            self._resume_pods(nodes)
            for node in nodes:
                try:
                    processes.append(_NodeProcess(node, stack.enter_context(self._connect(node))))
                except (LauncherError, OSError) as error:
                    self._give_up(node, str(error))
            for process in processes:
                process.silence = Deadline(SILENCE_SECONDS)
                with contextlib.suppress(OSError):  # Reading reports it.
                    process.connection.sendall(request)
            self._graces = {}
            Deadline(math.inf, self._say).wait_for(
                lambda: self._follow(processes), lambda: self._describe(processes)
            )
            yield

    def _resume(self, name: str) -> bool:
        """Resume the process if it is paused, and return whether it is running."""
        process_lock.send(self._layout.lock(name), signal.SIGCONT)
        return process_lock.holder(self._layout.lock(name)) is not None

    def _resume_pods(self, nodes: list[str]) -> None:
        """Resume containers that `podling chaos` paused, so that they can handle their stop
        signal.
        """
        if not nodes:
            return
        paused = {each.pid for each in process_table.all_processes() if each.state == "T"}
        for node in nodes if paused else ():
            with contextlib.suppress(StateError):
                own = leftovers.container_pids(self._layout.shim_state(node))
                for pid in paused.intersection(own):
                    with contextlib.suppress(OSError):
                        os.kill(pid, signal.SIGCONT)

    def _connect(self, node: str) -> socket.socket:
        if not self._resume(node):
            if not self._resume(fork_client.NAME):
                raise LauncherError("its node process is not running")
            self._say(f"starting {node} again to stop its pods")
            fork_client.ForkClient(self._layout).start(node)
        elif not (self._layout.root / self._layout.socket(socket_name(node))).exists():
            raise LauncherError("its node process has not finished starting")

        def attempt() -> socket.socket | None:
            connection = socket.socket(socket.AF_UNIX)
            connection.settimeout(START_SECONDS)
            with self._layout.reach(socket_name(node)) as path:
                if not connection.connect_ex(path):
                    return connection
            connection.close()
            return None

        return wait_for(attempt, START_SECONDS, lambda: "its node process")

    def _follow(self, processes: list[_NodeProcess]) -> bool:
        """Read pending reports and drop the nodes that are done. Return whether all are done."""
        for process in list(processes):
            try:
                self._read(process)
                if process.pods == {}:
                    processes.remove(process)
                elif not process.silence.remaining:
                    raise LauncherError("its node process does not answer")
                elif process.pods and not any(self._graces[pod].remaining for pod in process.pods):
                    raise LauncherError("they still run after their grace periods")
            except (LauncherError, OSError) as error:
                self._give_up(process.node, str(error))
                processes.remove(process)
        return not processes

    def _read(self, process: _NodeProcess) -> None:
        poller = select.poll()
        poller.register(process.connection, select.POLLIN)
        if not poller.poll(0):
            return
        data = process.connection.recv(1 << 20)
        if not data:
            raise LauncherError("its node process closed the connection")
        *lines, process.unread = (process.unread + data).split(b"\n")
        if lines:
            pods: dict[str, int] = json.loads(lines[-1])["pods"]
            if pods and not self._graces:
                self._say("stopping the pods")
            for pod, grace in pods.items():
                self._graces.setdefault(pod, Deadline(grace + MARGIN_SECONDS))
            process.pods, process.silence = pods, Deadline(SILENCE_SECONDS)

    def _describe(self, processes: list[_NodeProcess]) -> str:
        pods = sorted(pod for process in list(processes) for pod in process.pods or ())
        if not pods:
            return "the nodes to stop their pods"
        left = max(0.0, *(self._graces[pod].remaining - MARGIN_SECONDS for pod in pods))
        more = f" and {len(pods) - NAMED_PODS} more" if len(pods) > NAMED_PODS else ""
        return (
            f"{', '.join(pods[:NAMED_PODS])}{more} to stop (up to {left:.0f} s of grace period "
            "left; `podling down --grace-period SECONDS` waits less)"
        )

    def _give_up(self, node: str, why: str) -> None:
        self._say(
            f"warning: cannot stop the pods of {node} gracefully: {why}. "
            f"{shim_of(node)} sends them SIGTERM, and SIGKILL 5 seconds later"
        )
