"""The shim: starts, stops and records processes. `server` serves it on a socket.

A process is known from `start` until `forget`, across restarts of the shim: first as running,
then as ended with its exit code. Every change is on disk before it is reported.
"""

import asyncio
import fcntl
import os
import signal
import socket
import struct
import termios
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv4Network
from weakref import WeakValueDictionary

from podling.aiokit.timing.clock import WallClock
from podling.node.runtime.shim import child, linux, process_table
from podling.node.runtime.shim.attachments import AWAIT_SECONDS, Attachment
from podling.node.runtime.shim.isolation import landlock
from podling.node.runtime.shim.isolation.capabilities import Capabilities
from podling.node.runtime.shim.isolation.live_overlays import LiveOverlays
from podling.node.runtime.shim.isolation.mount_plan import NodeFiles
from podling.node.runtime.shim.isolation.namespaces import Namespaces
from podling.node.runtime.shim.isolation.sandboxes import Sandboxes
from podling.node.runtime.shim.process_files import MARKER, ProcessFiles
from podling.node.runtime.shim.protocol import (
    EXIT_UNKNOWN,
    OOM_KILLED,
    STATUS_UNKNOWN,
    STOPPED,
    ExecResult,
    ExecSpec,
    ProcessRecord,
    ProcessSpec,
    ShimError,
)
from podling.node.runtime.shim.reaper import Reaper
from podling.node.runtime.shim.sockets.machine_servers import MachineServers
from podling.node.runtime.shim.sockets.pod_cuts import PodCuts
from podling.node.runtime.shim.sockets.pod_sockets import PodSockets
from podling.node.runtime.shim.sockets.socket_keeper import SocketKeeper
from podling.node.runtime.shim.stdio import standard_streams
from podling.node.runtime.shim.stdio.output import (
    Backlog,
    Capture,
    Discard,
    LogFile,
    Sink,
    Throttle,
)
from podling.node.runtime.shim.stdio.standard_streams import Descriptors
from podling.node.runtime.shim.supervised import Supervised, decode_status

OnEnded = Callable[[ProcessRecord], None]


@dataclass(frozen=True, slots=True)
class ShimLimits:
    """The limits on one shim's logs, command output and processes."""

    log_bytes: int = 256 * 1024 * 1024
    """The size at which the shim rotates a log. The kubelet does so much earlier, unless it is
    down.
    """
    log_files: int = 2
    """The number of log files kept for one container, including the current one."""
    log_rate: int = 8 * 1024 * 1024
    """Bytes a second that each stream of a container may add to its log."""
    exec_output_bytes: int = 16 * 1024 * 1024
    """The most bytes that are kept of each output of an exec command."""
    processes: int = 2000
    """The most containers and exec commands at one time."""


class Shim:
    """Manages all container processes of one node, on one event loop in the main thread.

    The state of a container is the set of tables that have its ID:

        starting   `_records`, `_running`, `_starting`   forked; its exec may still fail
        running    `_records`, `_running`                until all of its processes are gone
        ended      `_records`                            until `forget`

    A container that exits while it is starting is recorded by `start`, not by the reaper's
    callback, so that the one report of its end says whether the command ran, and if not, why. Exec
    commands have no record: only their caller learns the result.
    """

    def __init__(
        self,
        limits: ShimLimits,
        files: ProcessFiles,
        reaper_marker: str,
        capabilities: Capabilities,
        wall_clock: WallClock,
        on_ended: OnEnded,
        node_files: NodeFiles,
        cuts: PodCuts,
    ) -> None:
        """`on_ended` is called once for each exit."""
        self._limits = limits
        self._files = files
        self._marker = reaper_marker
        """Goes into each child's environment, by which its descendants can be recognized."""
        self.sandboxes = Sandboxes(capabilities.mount_namespace)
        self._wall_clock = wall_clock
        self._on_ended = on_ended
        self._node_files = node_files
        self._cuts = cuts
        self.networks: Sequence[IPv4Network] = ()
        self._socket_access = capabilities.sockets.access
        self._landlock = capabilities.landlock
        self._keepers: WeakValueDictionary[tuple[object, ...], SocketKeeper] = WeakValueDictionary()
        """The keepers by address and name servers. Pods with `hostNetwork` share an address."""
        self._boot_id = process_table.boot_id()
        self._records: dict[str, ProcessRecord] = {}
        self._running: dict[str, Supervised] = {}
        self._starting: set[str] = set()
        """The processes whose exec has not yet succeeded or failed."""
        self._execs: set[int] = set()
        """The PIDs of the exec commands in progress, which count toward the process limit."""
        self._reaper = Reaper(reaper_marker, self._process_ended)
        self._null = -1
        """A descriptor of /dev/null, for the streams that a process does not use. Set by `open`."""
        self._closing = False

    def open(self, remembered: Sequence[ProcessRecord]) -> None:
        """Start reaping, and record the processes that an earlier shim left running as ended."""
        self._null = standard_streams.open_null()
        for record in remembered:
            if not record.finished_at:
                record.finished_at = self._now()
                record.exit_code = EXIT_UNKNOWN
                record.reason = STATUS_UNKNOWN
                record.message = "the node's shim ended while this container was running"
                self._files.save(record)
            self._records[record.id] = record
        self._reaper.start()

    async def close(self, grace: float) -> None:
        """Stop everything that runs, with `grace` seconds between SIGTERM and SIGKILL."""
        self._closing = True
        running = list(self._running.values())
        for process in running:
            self._begin_stop(process, signal.SIGTERM, grace)
        for process in running:
            await process.settled.wait()
        self._reaper.stop()
        self._reaper.kill_everything()
        os.close(self._null)

    def records(self) -> list[ProcessRecord]:
        return list(self._records.values())

    async def start(self, process_id: str, spec: ProcessSpec) -> ProcessRecord:
        """Start a process, and return once its command runs. This call must not be canceled.

        Raises ShimError: `exists`, `invalid`, or `start_failed`. In the last case the process is
        recorded as ended, with the exit code and message of the failure.
        """
        if process_id in self._records:
            raise ShimError("exists", f"process {process_id} exists already")
        if not spec.argv or not process_id.replace("-", "").isalnum():
            raise ShimError("invalid", "a process needs an id and a command")
        self._check_room()
        try:
            plan = self._child_plan(process_id, spec)
            log_file = self._open_log(spec.log_path)
            sinks = _log_sinks(None if spec.awaits_client else log_file)
            forked = standard_streams.fork(plan, sinks)
        except ShimError as error:
            self._remember_refused(process_id, str(error))
            raise
        process = Supervised(
            forked.child.pid, process_id, spec=spec, pumps=forked.pumps, log_file=log_file,
            stdin=forked.stdin, terminal=forked.terminal,
        )  # fmt: skip
        self._reaper.add(process)
        self._running[process_id] = process
        for pump in process.pumps:
            pump.copies.append(Throttle(pump, self._limits.log_rate, logs=not spec.awaits_client))
        if spec.awaits_client:
            process.backlogs = [Backlog(pump) for pump in process.pumps]
            asyncio.get_running_loop().call_later(AWAIT_SECONDS, self._stop_awaiting, process)
        self._starting.add(process_id)
        # PIDs are reused, so the record also has the start time and the boot ID. It is saved before
        # the child may exec, so that no command runs which a later shim could not find.
        stat = process_table.stat(process.pid)
        record = ProcessRecord(
            process_id, process.pid, stat.start_ticks if stat else 0, self._boot_id, self._now(),
            has_namespace=bool(spec.sandbox),
        )  # fmt: skip
        self._records[process_id] = record
        self._files.save(record)
        record.message = await _release_child(forked.child, self._keeper(plan.spec))
        if plan.namespaces and plan.namespaces.live:
            plan.namespaces.live.refresh_until(process.ended)
        self._starting.discard(process_id)
        record.ran = not record.message
        record.started_at = self._now()
        if record.message:
            process.take_backlogs()
        if process.ended.is_set() and not process.backlogs:
            self._record_exit(process)
        else:
            self._files.save(record)
        if record.message:
            await process.settled.wait()
            raise ShimError("start_failed", record.message)
        return record

    async def stop(self, process_id: str, number: int, grace: float) -> ProcessRecord:
        """Signal a process, SIGKILL it after `grace` seconds; returns when it has ended.

        May be called again with a shorter grace period. Raises ShimError `not_found`.
        """
        record = self._record(process_id)
        process = self._running.get(process_id)
        if process is not None:
            self._begin_stop(process, number, grace)
            await process.settled.wait()
        return record

    async def exec(
        self, process_id: str, spec: ExecSpec, streams: Descriptors | None = None
    ) -> ExecResult:
        """Run a command in a container, and return its result.

        `streams` are its standard input, output and error, which are closed here once it has them.
        Without them it has no input, and its output is in the result.

        The command is ended by its timeout, by the container's end, or by canceling this call.
        Raises ShimError: `not_found`, `not_running`, `start_failed`.
        """
        record = self._record(process_id)
        if process_id not in self._running or not record.ran:
            raise ShimError("not_running", f"container {process_id} is not running")
        self._check_room()
        out = Capture(self._limits.exec_output_bytes)
        err = Capture(self._limits.exec_output_bytes)
        plan = self._exec_plan(record, spec)
        if streams is None:
            forked = standard_streams.fork(plan, (out, err))
        else:
            forked = standard_streams.fork_on(plan, streams)
        process = Supervised(
            forked.child.pid, process_id, self._running[process_id].spec, is_exec=True,
            pumps=forked.pumps,
        )  # fmt: skip
        self._reaper.add(process)
        self._execs.add(process.pid)
        timed_out = False
        try:
            async with asyncio.timeout(spec.timeout or None):
                failure = await _release_child(forked.child, self._keeper(plan.spec))
                await process.ended.wait()
        except TimeoutError:
            timed_out = True
            failure = ""
        finally:
            if not process.ended.is_set():
                self._reaper.kill(process)
            process.close_output()
        if failure:
            raise ShimError("start_failed", failure)
        if process.exit_status is None:  # It was just killed, and has not been reaped yet.
            code = 128 + signal.SIGKILL
        else:
            code, _ = decode_status(process.exit_status)
        return ExecResult(code, out.content(), err.content(), timed_out)

    async def attach(self, process_id: str, streams: Descriptors, *, types: bool) -> None:
        """Connect a client's descriptors to a process, until it has ended and its output is
        written.

        `types` says whether the client sends input. Canceling this call detaches the client. Raises
        ShimError: `not_found`, `not_running`.
        """
        process = self._running_process(process_id)
        attachment = Attachment(process, streams, types=types)
        self._stop_awaiting(process)
        try:
            await attachment.ended()
        finally:
            attachment.close()

    def resize(self, process_id: str, width: int, height: int) -> None:
        """Resize a process's terminal, in characters. Raises ShimError `not_found`,
        `not_running`.
        """
        process = self._running_process(process_id)
        if process.terminal >= 0 and process.pumps[0].open:
            size = struct.pack("HHHH", height, width, 0, 0)
            fcntl.ioctl(process.terminal, termios.TIOCSWINSZ, size)

    def forget(self, process_id: str) -> None:
        """Drop an ended process; an unknown one is no error. Raises ShimError `invalid`."""
        if process_id in self._running:
            raise ShimError("invalid", f"process {process_id} still runs: stop it first")
        if self._records.pop(process_id, None) is not None:
            self._files.delete(process_id)

    def reopen_log(self, process_id: str) -> None:
        """Reopen a log file after rotation. Raises ShimError `not_found`, `not_running`,
        `internal`.
        """
        process = self._running_process(process_id)
        if process.log_file is not None:
            try:
                process.log_file.reopen()
            except OSError as error:
                raise ShimError("internal", f"cannot reopen the log: {error}") from None

    def _record(self, process_id: str) -> ProcessRecord:
        record = self._records.get(process_id)
        if record is None:
            raise ShimError("not_found", f"no process {process_id}")
        return record

    def _running_process(self, process_id: str) -> Supervised:
        self._record(process_id)
        process = self._running.get(process_id)
        if process is None:
            raise ShimError("not_running", f"container {process_id} is not running")
        return process

    def _check_room(self) -> None:
        if self._closing:
            raise ShimError("internal", "the node's shim is stopping")
        if len(self._running) + len(self._execs) >= self._limits.processes:
            raise ShimError(
                "internal", f"this node already runs {self._limits.processes} processes"
            )

    def _begin_stop(self, process: Supervised, number: int, grace: float) -> None:
        self._stop_awaiting(process)
        if process.ended.is_set():
            return
        if grace <= 0:
            self._reaper.kill(process)
            return
        if not self._reaper.signal(process, number):
            return
        deadline = asyncio.get_running_loop().time() + grace
        # A repeated stop can bring the SIGKILL forward, but never postpone it.
        if process.kill_timer is None or process.kill_timer.when() > deadline:
            process.cancel_kill()
            process.kill_timer = asyncio.get_running_loop().call_at(
                deadline, self._reaper.kill, process
            )

    def _child_plan(
        self, process_id: str, spec: ProcessSpec, container: int = 0
    ) -> child.ChildPlan:
        """Return the plan for a new child; for an exec, `container` is the container's PID."""
        # An image's PID 1 needs no marker, since nothing that it starts can leave it.
        if container or spec.pids != "container" or not spec.root.layers:
            spec = replace(spec, env={**spec.env, MARKER: f"{self._marker}/{process_id}"})
        if spec.host_network:
            spec = replace(spec, env={"HOSTNAME": socket.gethostname(), **spec.env})
        if self._socket_access == "none":
            spec = replace(spec, address="")
        namespaces = confinement = None
        if spec.sandbox:
            target = self._running_process(spec.pid_target).pid if spec.pid_target else 0
            sandbox = self.sandboxes.get(spec.sandbox)
            has_overlays = not container and any(bind.copy_on_write for bind in spec.binds)
            live = LiveOverlays() if has_overlays else None
            namespaces = Namespaces(spec, sandbox, self._node_files, container, target, live)
        elif unseen := [
            bind for bind in spec.binds if not linux.is_same_place(bind.source, bind.target)
        ]:
            raise ShimError(
                "start_failed",
                f"cannot mount {unseen[0].source} at {unseen[0].target}: isolation level "
                '"process" has no mount namespace (the others need root, or user namespaces)',
            )
        elif spec.grants and self._landlock:
            confinement = landlock.Confinement(
                spec.grants, self._node_files, self._landlock, container > 0
            )
        is_lent, null, abi = self._socket_access == "lent", self._null, self._landlock
        return child.ChildPlan(spec, namespaces, null, null, null, is_lent, confinement, abi)

    def _exec_plan(self, record: ProcessRecord, command: ExecSpec) -> child.ChildPlan:
        container = self._running[record.id]
        if container.exit_status is not None:  # Its pid may be another process's by now.
            raise ShimError("not_running", f"container {record.id} is not running")
        spec = replace(
            container.spec, argv=command.argv, env=command.env, cwd=command.cwd, stdin=False,
            terminal=command.terminal, pid_target="",
        )  # fmt: skip
        return self._child_plan(record.id, spec, record.pid)

    def _keeper(self, spec: ProcessSpec) -> SocketKeeper | None:
        if not spec.address:
            return None
        sockets = PodSockets(
            IPv4Address(spec.address),
            self._files.listeners,
            self.networks,
            host_network=spec.host_network,
        )
        rules = None if spec.host_network else self._files.rules
        dns = [IPv4Address(each) for each in spec.name_servers]
        keeper = SocketKeeper(
            sockets,
            self._files.listeners,
            rules,
            self._cuts,
            dns,
            guards_low_ports=spec.guards_low_ports,
            machine=MachineServers(spec, self.networks) if spec.machine_access else None,
        )
        if is_guarded := spec.grants and not spec.sandbox and self._landlock < landlock.SOCKETS:
            keeper.closed = landlock.socket_places(self._node_files)
        key = (spec.address, spec.guards_low_ports, bool(is_guarded), *spec.name_servers)
        return self._keepers.setdefault((*key, spec.machine_access), keeper)

    def _open_log(self, path: str) -> LogFile | None:
        if not path:
            return None
        try:
            return LogFile(path, self._wall_clock, self._limits.log_bytes, self._limits.log_files)
        except OSError as error:
            raise ShimError("start_failed", f"cannot write the log: {error}") from None

    def _process_ended(self, process: Supervised) -> None:
        if process.is_exec:
            self._execs.discard(process.pid)
        elif process.owner not in self._starting and not process.backlogs:
            self._record_exit(process)

    def _stop_awaiting(self, process: Supervised) -> None:
        process.take_backlogs()
        if process.ended.is_set() and not process.settled.is_set():
            self._process_ended(process)

    def _record_exit(self, process: Supervised) -> None:
        """Record and report a process's exit, once nothing of it is left."""
        record = self._records[process.owner]
        assert process.exit_status is not None
        record.exit_code, record.signal = decode_status(process.exit_status)
        if process.cgroup.oom_kills():
            record.reason = OOM_KILLED
        elif self._closing and not record.exit_code:
            record.reason = STOPPED
        process.cgroup.remove()
        record.finished_at = self._now()
        self._files.save(record)
        process.close_output()
        self._running.pop(process.owner)
        process.settled.set()
        self._on_ended(record)

    def _remember_refused(self, process_id: str, message: str) -> None:
        """Record a process that could not even be forked as ended, like any other failed start."""
        now = self._now()
        record = ProcessRecord(
            process_id, 0, 0, self._boot_id, now, now, child.EXIT_SETUP, message=message
        )
        self._records[process_id] = record
        self._files.save(record)
        self._on_ended(record)

    def _now(self) -> int:
        return int(self._wall_clock() * 1e9)


def _log_sinks(log_file: LogFile | None) -> tuple[Sink, Sink]:
    if log_file is None:
        return Discard(), Discard()
    return log_file.stream("stdout"), log_file.stream("stderr")


async def _release_child(made: child.Child, keeper: SocketKeeper | None) -> str:
    """Let a child exec, and return its error message, or "" if its command runs."""
    try:
        os.write(made.go, b"g")
    except BrokenPipeError:
        pass  # It failed before it came to wait; `status` says how.
    finally:
        os.close(made.go)
    failure = child.failure(await standard_streams.read_all(made.status))
    if made.calls is not None and keeper is not None:
        with made.calls:
            _, listeners, _, _ = socket.recv_fds(made.calls, 1, 1, socket.MSG_DONTWAIT)
        for listener in listeners:
            keeper.serve(listener)
    return failure
