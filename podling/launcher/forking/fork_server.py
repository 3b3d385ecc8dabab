"""The fork server: a process that imported everything once and forks the cluster's processes.

A process forked from it serves within milliseconds and shares its memory. It holds the shared API
listener, so that a killed replica costs a new connection nothing: the others accept from the same
queue. When none is left, clients are refused.

It never starts an event loop, a thread or a gRPC channel, because none of them survives a fork. It
restarts a process that crashed (`restarts`); one that was killed stays down until a client requests
its start.

Protocol: one request a connection, a line of JSON each way. Requests with a `node` come from its
process (`shared_listeners`), which sends two unbound sockets along with `listen`.

    {"op": "start", "name": "replica-1"}                  {"pid": 4711}
    {"op": "listen", "node": "node-1", "at": [...]}       {} and a listening socket
    {"op": "release", "node": "node-1", "at": [...]}      {}
    {"op": "report", "node": "node-1", "contact": 2, ...} {}
    {"op": "keep", "node": "node-1", "at": [...]}         {}  see `kept_sockets`
    {"op": "reclaim", "node": "node-1", "at": [...]}      {} and perhaps a listening socket
    {"op": "synced", "node": "node-1"}                    {}
    {"op": "check-nodes"}                                 {}
    {"op": "credentials"}                                 {"messages": ["..."]}
    {"op": "keep-warm", "address": "..."}                 {}  see `warm_server`
    {"op": "ping"}                                        {"protocol": 2, "restarting": ["node-1"]}
    {"op": "status", "output": "text"}                    ["...", {...}]  see `cli/status.py`
    {"op": "alerts"}                                      {}  see `alert_process`
    {"op": "exit"}                                        {}
    anything that fails                                   {"error": "...", "errno": 13}

A request may name the `protocol` of its client; a later one than `PROTOCOL` is refused.
"""

import contextlib
import json
import logging
import os
import select
import selectors
import signal
import socket
import sys
from collections.abc import Collection
from typing import Any, Protocol

from podling.aiokit.monitoring import logs
from podling.aiokit.system import portable
from podling.aiokit.system.pidfds import pidfd_open, pidfd_send_signal
from podling.aiokit.timing.clock import Stopwatch, system_stopwatch
from podling.cluster.errors import LauncherError
from podling.cluster.layout import LAUNCHER, Layout
from podling.cluster.private_files import try_lock
from podling.cluster.state.cluster_file import shim_of
from podling.launcher.forking import host_record, host_status, parking, process_lock, running_code
from podling.launcher.forking.api_listener import ApiListener
from podling.launcher.forking.node_sockets import OPERATIONS, NodeSockets
from podling.launcher.forking.restarts import Restarts

log = logging.getLogger(__name__)

NAME = "forkserver"
PROTOCOL = 2
REQUEST_MAX = 1 << 20
REQUEST_SECONDS = 5.0
BACKLOG = 1024


class Processes(Protocol):
    """The programs that the fork server can run. `name` is always that of a process of the
    cluster. `podling.programs.fork_server.processes` implements this.
    """

    def load(self, name: str) -> object:
        """Before the fork: import what the process needs."""

    def run(self, name: str) -> int:
        """In the child: run the process to its end; returns its exit code."""

    def ended(self, name: str) -> None:
        """In the fork server: clean up after the process has exited."""

    def prerequisites(self, name: str) -> Collection[str] | None:
        """The processes that must run before this one is restarted; None if it was removed."""

    def load_first(self) -> None:
        """Import what the processes that start first need."""

    def ensure_credentials(self) -> list[str]:
        """In a child: write missing certificates and keys, and return messages for the user."""

    def keep_warm(self, address: str) -> None:
        """In a child: run a warm server at `address` until it is no longer useful."""


class ForkServer:
    """Forks processes on request, restarts crashed ones, and holds their shared listeners.

    A process of the cluster is in one of four states:

        child     in `_children`; SIGCHLD reports its end, with the exit code
        adopted   in `_adopted`; a pidfd reports its end, with no exit code, so it is not restarted
        crashed   in `_restarts`, until its delay has passed and its prerequisites run
        down      in none of them, until a client starts it

    What keeps a process from running twice is its lock file, not these tables. The lock is taken
    before the fork and inherited, so it also holds when the fork server is killed and replaced.
    """

    def __init__(
        self,
        layout: Layout,
        listener: socket.socket,
        processes: Processes,
        api_servers: Collection[str],
        tether: int | None = None,
        clock: Stopwatch = system_stopwatch,
    ) -> None:
        """`api_servers` names the processes that inherit `listener`. For `tether`, see `serve`."""
        self._layout = layout
        self._api_listener = ApiListener(listener)
        """Open only while an API server runs, so that clients are refused instead of left waiting.
        """
        self._sockets = NodeSockets(lambda node: self._runs(shim_of(node)), clock)
        self._api_servers = api_servers
        self._tether = tether
        self._processes = processes
        self._children: dict[int, str] = {}
        """The names of the children that have not been reaped yet, by PID."""
        self._adopted: dict[int, tuple[str, process_lock.Holder]] = {}
        """The running processes that this fork server did not start, by pidfd."""
        self._clock = clock
        self._restarts = Restarts()
        self._exit = False

    def serve(self) -> bool:
        """Serve requests on `run/forkserver.sock`. The working directory is the cluster's.

        Returns True if it ended because the other end of the tether pipe closed, in which case all
        processes of the cluster have been killed.
        """
        path = self._layout.socket(NAME)
        path.unlink(missing_ok=True)
        beats = not host_record.write(self._layout.root / "run").has_local_disk
        # A signal wakes the selector through this pipe, but only if it has a Python handler. That
        # of SIGCHLD is empty, so that children are reaped between requests, never within one.
        wake_read, wake_write = os.pipe()
        os.set_blocking(wake_write, False)
        signal.set_wakeup_fd(wake_write)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        signal.signal(signal.SIGTERM, lambda *_: self._request_exit())
        with socket.socket(socket.AF_UNIX) as server, selectors.PollSelector() as selector:
            self._adopt()
            parking.collect(self._layout, self._sockets.adopt)
            self._api_listener.set_open(self._is_api_served())
            server.bind(str(path))
            path.chmod(0o600)
            server.listen(BACKLOG)
            selector.register(server, selectors.EVENT_READ)
            selector.register(wake_read, selectors.EVENT_READ)
            for descriptor in self._adopted:
                selector.register(descriptor, selectors.EVENT_READ)
            if self._tether is not None:
                selector.register(self._tether, selectors.EVENT_READ)
            while not self._exit:
                for key, _ in selector.select(self._timeout(beats)):
                    if key.fileobj is server:
                        self._accept(server)
                    elif key.fileobj == wake_read:
                        os.read(wake_read, 4096)
                        self._check_nodes()
                    elif key.fd in self._adopted:
                        selector.unregister(key.fd)
                        self._adopted_ended(key.fd)
                    else:  # The other end of the tether has closed.
                        self._kill_all()
                        return True
                if beats:
                    host_record.touch(self._layout.root / "run")
                self._reap()
                self._sockets.expire()
                for name in self._restarts.due(self._clock()):
                    self._restart(name)
        path.unlink(missing_ok=True)
        return False

    def _timeout(self, beats: bool) -> float | None:
        beat = host_record.BEAT_SECONDS if beats else None
        waits = self._restarts.timeout(self._clock()), self._sockets.timeout(), beat
        return min((each for each in waits if each is not None), default=None)

    def _adopt(self) -> None:
        """Adopt the processes that are already running, as after an earlier fork server was
        killed.
        """
        for path in (self._layout.root / "run").glob("*.lock"):
            holder = process_lock.own_holder(path)
            if holder is not None and holder.pid != os.getpid():
                with contextlib.suppress(OSError):  # It has just ended, or there are no pidfds.
                    self._adopted[pidfd_open(holder.pid)] = (path.stem, holder)

    def _adopted_ended(self, descriptor: int) -> None:
        name, _ = self._adopted.pop(descriptor)
        os.close(descriptor)
        self._ended(name)

    def _kill_all(self) -> None:
        """Kill all processes and wait for them, because the holder of the tether has exited."""
        for pid in self._children:
            os.kill(pid, signal.SIGKILL)
        for descriptor in self._adopted:
            with contextlib.suppress(ProcessLookupError):
                pidfd_send_signal(descriptor, signal.SIGKILL)
        for pid, name in self._children.items():
            os.waitpid(pid, 0)
            self._processes.ended(name)
        for descriptor, (name, _) in self._adopted.items():
            select.select([descriptor], [], [])  # A pidfd is readable once its process has exited.
            self._processes.ended(name)

    def _request_exit(self) -> None:
        self._exit = True

    def _accept(self, server: socket.socket) -> None:
        connection, _ = server.accept()
        with connection, contextlib.ExitStack() as received:
            # Requests are served one at a time, so a silent client would block all others.
            connection.settimeout(REQUEST_SECONDS)
            try:
                start, descriptors, _, _ = socket.recv_fds(connection, 4096, 2)
                unbound = [received.enter_context(socket.socket(fileno=n)) for n in descriptors]
                request = json.loads(_read_line(connection, start))
                _check_protocol(request)
                if request["op"] == "credentials":
                    self._ensure_credentials(connection)
                    return
                if request["op"] == "status":
                    host_status.serve(self._layout, str(request["output"]), connection)
                    return
                answer, descriptor = self._handle(request, connection, unbound)
            except OSError as error:
                answer = {"error": error.strerror or str(error), "errno": error.errno}
                descriptor = None
            except (LauncherError, ValueError, KeyError, TypeError, AttributeError) as error:
                answer = {"error": str(error)}
                descriptor = None
            data = json.dumps(answer).encode() + b"\n"
            with contextlib.suppress(OSError):  # the client has gone
                if descriptor is None:
                    connection.sendall(data)
                else:
                    socket.send_fds(connection, [data], [descriptor])

    def _handle(
        self, request: dict[str, Any], client: socket.socket, unbound: list[socket.socket]
    ) -> tuple[dict[str, Any], int | None]:
        """Return the response to `client`, and the descriptor to send with it."""
        match request["op"]:
            case "start":
                return {"pid": self._start(str(request["name"]))}, None
            case "ping":
                state = {"restarting": self._restarts.pending, "unclaimed": self._sockets.unclaimed}
                return {"protocol": PROTOCOL, **state}, None
            case operation if operation in OPERATIONS:
                if operation != "release" and _has_gone(client):
                    log.info("ignoring a late request of %s, which may have ended", request["node"])
                    return {}, None
                listener = self._sockets.serve(request, unbound)
                return {}, listener.fileno() if listener else None
            case "check-nodes":
                self._check_nodes()
                return {}, None
            case "alerts":
                from podling.launcher.forking import alert_process

                alert_process.start(self._layout)
                return {}, None
            case "exit":
                self._exit = True
                return {}, None
            case "keep-warm":
                self._keep_warm(str(request["address"]))
                return {}, None
            case unknown:
                raise ValueError(f"the fork server knows no operation {unknown!r}")

    def _check_nodes(self) -> None:
        """Find the node processes that are paused or dying. SIGCHLD announces stops and resumes."""
        self._sockets.expire()
        lent = self._sockets.lent
        pids = {name: pid for pid, name in self._children.items() if name in lent.nodes}
        states = portable.process_states(list(pids.values())) if pids else {}
        lent.set_halted(
            {name for name, pid in pids.items() if states.get(pid) == "T" or not self._runs(name)}
        )

    def _ensure_credentials(self, connection: socket.socket) -> None:
        """Fork a child that writes the credentials and responds, while this process goes on
        importing.
        """
        if (pid := os.fork()) == 0:
            try:
                _forget_parent()
                answer = self._write_credentials()
                connection.sendall(json.dumps(answer).encode() + b"\n")
            finally:
                os._exit(0)
        # Listed so that `_kill_all` ends it: it must not write into a directory being removed.
        self._children[pid] = "credentials"
        connection.close()
        self._processes.load_first()

    def _write_credentials(self) -> dict[str, Any]:
        try:
            return {"messages": self._processes.ensure_credentials()}
        except Exception as error:  # noqa: BLE001 - the client shows it
            return {"error": str(error)}

    def _keep_warm(self, address: str) -> None:
        """Fork a warm server, which does not belong to this cluster and outlives it."""
        if os.fork() == 0:
            try:
                _forget_parent()
                leave_directory()
                self._processes.keep_warm(address)
            finally:
                os._exit(0)

    def _restart(self, name: str) -> None:
        """Start a process that crashed, unless `up` or `down` is at work or it would be useless."""
        now = self._clock()
        try:
            needed = self._processes.prerequisites(name)
            if needed is None or self._runs(name):
                self._restarts.cancel(name)
                return
            ready = all(self._runs(n) and not self._restarts.is_settling(n, now) for n in needed)
            lock = try_lock(self._layout.busy(LAUNCHER)) if ready and not self._exit else None
            if lock is None:
                self._restarts.postpone(name, now)
                return
            with lock:
                log.warning("restarting %s, which crashed", name)
                self._start(name)
        except (LauncherError, OSError, ValueError) as error:
            log.error("cannot restart %s: %s", name, error)
            self._restarts.failed(name, now)

    def _runs(self, name: str) -> bool:
        return process_lock.holder(self._layout.lock(name)) is not None

    def _start(self, name: str) -> int:
        # Import before the fork, so that later processes share the modules' memory.
        self._processes.load(name)
        try:
            # If the child took the lock, a second request could fork before the first had it.
            lock = process_lock.take(self._layout.lock(name))
        except process_lock.AlreadyRunning as error:
            raise ValueError(str(error)) from None
        self._sockets.ended(name)  # Its predecessor may not have been reaped yet.
        listener = self._api_listener.fileno() if name in self._api_servers else None
        try:
            process_lock.reserve(lock)
            running_code.reserve(self._layout, name)
            if listener is not None:
                self._api_listener.set_open(True)  # before the child accepts from it
            pid = os.fork()
            if pid == 0:
                self._become(name, lock, listener)
            self._children[pid] = name
            self._restarts.started(name, self._clock())
            running_code.record(self._layout, name, pid)
            process_lock.name_holder(lock, process_lock.Holder(pid, listener))
        finally:
            os.close(lock)  # the child has it
            self._api_listener.set_open(self._is_api_served())
        log.info("started %s as pid %d", name, pid)
        return pid

    def _become(self, name: str, lock: int, listener: int | None) -> None:
        """In the child: run the process of that name, and never return."""
        code = 1
        try:
            _forget_parent()
            redirect_output(self._layout, name)
            kept = [lock] if listener is None else [lock, listener]
            _close_all_but(*kept)
            if not portable.FORK_IS_SAFE:  # The program will replace this process.
                for descriptor in kept:
                    os.set_inheritable(descriptor, True)
            portable.set_process_title(f"podling: {name} ({self._layout.root})")
            logs.configure(name, rotated=self._layout.log(name))
            code = self._processes.run(name)
        except BaseException as error:  # the last frame of this process
            actionable = isinstance(error, LauncherError)  # its text says all there is to know
            log.critical("%s ends: %s", name, error, exc_info=None if actionable else error)
        finally:
            with contextlib.suppress(OSError):  # The disk may be full.
                logging.shutdown()
                sys.stderr.flush()
            # `sys.exit` would unwind into this child's copy of the fork server's loop.
            os._exit(code)

    def _reap(self) -> None:
        while self._children:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if pid == 0:
                return
            name = self._children.pop(pid, None)
            if name is not None:
                code = os.waitstatus_to_exitcode(status)
                log.info("%s (pid %d) ended: %s", name, pid, code)
                if name not in self._children.values():  # Its successor may run already.
                    self._restarts.ended(name, code, self._clock())
                self._ended(name)

    def _ended(self, name: str) -> None:
        self._api_listener.set_open(self._is_api_served())
        if name not in self._children.values():
            self._sockets.ended(name)
        self._processes.ended(name)

    def _is_api_served(self) -> bool:
        if any(name in self._api_servers for name in self._children.values()):
            return True
        return any(holder.listener is not None for _, holder in self._adopted.values())


def _check_protocol(request: dict[str, Any]) -> None:
    if request.get("protocol", 1) > PROTOCOL:
        raise ValueError(
            f"the fork server runs an older version of Podling (protocol {PROTOCOL}, not "
            f"{request['protocol']}); restart it with: podling up"
        )


def _forget_parent() -> None:
    """In a child: be a session of its own, without the fork server's signal handlers."""
    signal.set_wakeup_fd(-1)
    for number in (signal.SIGCHLD, signal.SIGTERM):
        signal.signal(number, signal.SIG_DFL)
    os.setsid()


def redirect_output(layout: Layout, name: str) -> None:
    """Send this process's standard output and error to its log file, and close its input."""
    output = os.open(layout.log(name), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    nothing = os.open(os.devnull, os.O_RDONLY)
    for source, target in ((nothing, 0), (output, 1), (output, 2)):
        os.dup2(source, target)
    for descriptor in (output, nothing):
        if descriptor > 2:
            os.close(descriptor)


def leave_directory(*kept: int) -> None:
    """Close all files but `kept`, also the log: a network file system cannot remove an open one."""
    _close_all_but(*kept)
    os.chdir("/")
    logging.getLogger().handlers[:] = [logging.StreamHandler()]
    nothing = os.open(os.devnull, os.O_WRONLY)
    for target in (1, 2):
        os.dup2(nothing, target)
    os.close(nothing)


def _close_all_but(*kept: int) -> None:
    """In a child: close the inherited descriptors, except the standard streams and `kept`."""
    first = 3
    highest = max(map(int, os.listdir("/proc/self/fd" if portable.HAS_PROC else "/dev/fd")))
    for descriptor in (*sorted(kept), highest + 1):
        os.closerange(first, descriptor)
        first = descriptor + 1


def _has_gone(client: socket.socket) -> bool:
    poll = select.poll()
    poll.register(client, select.POLLHUP)
    return bool(poll.poll(0))


def _read_line(connection: socket.socket, start: bytes) -> bytes:
    data = bytearray(start)
    while not data.endswith(b"\n"):
        piece = connection.recv(4096)
        if not piece:
            raise ValueError("the request is not a whole line")
        data += piece
        if len(data) > REQUEST_MAX:
            raise ValueError("the request is too long")
    return bytes(data)
