"""The warm fork server: it has imported everything and instantly forks the next cluster's server.

A running cluster leaves one behind. `podling up` finds it at an address in Linux's abstract socket
namespace, which leaves no stale file, and sends it a directory, an environment and file
descriptors. A process forked from it becomes the fork server of that directory.

It only serves clients that could have started it themselves. The address depends on the user,
privileges, limits, namespaces and installation, and each side checks the other's user and
namespaces. A pod, which cannot see the cluster's directory, can therefore neither start a process
outside its sandbox nor impersonate the server. The server exits when it has been idle for a while,
or when the code that it imported has changed.
"""

import contextlib
import hashlib
import json
import logging
import os
import signal
import socket
import struct
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from setproctitle import setproctitle

import podling
from podling.launcher.forking import process_lock

log = logging.getLogger(__name__)

IDLE_SECONDS = 300.0
ANSWER_SECONDS = 5.0
"""Seconds to wait for the warm server before starting a new fork server. A fork takes
milliseconds.
"""
REQUEST_MAX = 4 * 1024 * 1024
"""Maximum request size in bytes. A process's environment can be this large."""
NAMESPACES = ("mnt", "pid", "user")
LENGTH_BYTES = 4
"""Size of the length prefix of a request, which is sent together with the file descriptors."""
GO = b"!"
"""The client's confirmation, after the server's response, that it still waits for this fork
server.
"""
STATUS = ("Umask", "Uid", "Gid", "Groups", "Cap", "NoNewPrivs", "Seccomp", "Cpus_allowed")
"""Prefixes of the lines in /proc/self/status that describe what a child process inherits."""
READ_AT_START = ("GRPC_", "LANG", "LC_", "LD_", "MALLOC_", "OPENSSL_", "PYTHON", "SSL_", "TZ")
"""Prefixes of environment variables that libraries read at load time, so later changes are
ignored.
"""


@dataclass(frozen=True, slots=True)
class Descriptors:
    """The numbers of the file descriptors that a fork server inherits."""

    listener: int
    """The shared API listener."""
    lock: int
    """The fork server's own lock file, already locked."""
    tether: int | None = None
    """The read end of a pipe; see `ForkServer.serve`."""

    def __iter__(self) -> Any:
        return (each for each in (self.listener, self.lock, self.tether) if each is not None)


#: Is the fork server of that folder, and returns the exit code.
Serve = Callable[[Path, Descriptors], int]


def address() -> str:
    """Return the socket address of the warm server for processes like this one, or "" if
    unsupported.
    """
    try:
        status = Path("/proc/self/status").read_text().splitlines()
        own = Path("/proc/self")
        parts = [
            *(line for line in status if line.startswith(STATUS)),
            *(os.readlink(each) for each in sorted(own.joinpath("ns").iterdir())),
            *(own.joinpath(name).read_text() for name in ("limits", "cgroup", "oom_score_adj")),
        ]
    except OSError:  # another system, or a /proc of which parts are hidden
        return ""
    root = os.stat("/")
    variables = sorted(each for each in os.environ.items() if each[0].startswith(READ_AT_START))
    parts += map(str, (root.st_dev, root.st_ino, os.nice(0), variables))
    parts += [sys.executable, str(podling.__file__), podling.__version__]
    digest = hashlib.sha256("\0".join(parts).encode(errors="surrogateescape")).hexdigest()
    return f"podling-fork-server-{digest[:32]}"


def request_fork(address: str, root: Path, descriptors: Descriptors) -> int | None:
    """Ask the warm server to fork a fork server for `root`. Return its PID, or None if that fails.

    The new server gets duplicates of the descriptors, and the caller closes its own.
    """
    request = json.dumps({"root": str(root), "environment": dict(os.environ)}).encode()
    try:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(ANSWER_SECONDS)
            connection.connect(f"\0{address}")
            if not _is_our_like(connection):
                return None
            socket.send_fds(
                connection, [len(request).to_bytes(LENGTH_BYTES, "big")], list(descriptors)
            )
            connection.sendall(request)
            answer = connection.recv(64)
            if not answer:
                return None
            connection.sendall(GO)
            return int(answer)
    except OSError:
        return None


def serve(address: str, serve_cluster: Serve, idle: float = IDLE_SECONDS) -> None:
    """Serve fork requests at `address`, and return after `idle` seconds without one."""
    files = _imported_files()  # once: what the standard library imports on first use is no change
    code = _stamps(files)
    os.chdir("/")
    setproctitle("podling: warm fork server, for the next cluster")
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # so that the kernel reaps
    with socket.socket(socket.AF_UNIX) as server:
        try:
            server.bind(f"\0{address}")
        except OSError:  # there is one
            return
        server.listen()
        server.settimeout(idle)
        while code == _stamps(files):
            try:
                connection, _ = server.accept()
            except TimeoutError:
                return
            with connection, contextlib.suppress(OSError, ValueError, LookupError, TypeError):
                if _is_our_like(connection) and code == _stamps(files):
                    _serve_one(server, connection, serve_cluster)


def _serve_one(server: socket.socket, connection: socket.socket, serve_cluster: Serve) -> None:
    connection.settimeout(ANSWER_SECONDS)
    length, received, _, _ = socket.recv_fds(connection, LENGTH_BYTES, 3)
    try:
        request = json.loads(_receive(connection, int.from_bytes(length, "big")))
        descriptors = Descriptors(*received)
        pid = os.fork()
        if pid == 0:
            server.close()
            _become(
                connection,
                Path(request["root"]),
                request["environment"],
                serve_cluster,
                descriptors,
            )
        process_lock.name_holder(descriptors.lock, process_lock.Holder(pid, descriptors.listener))
        connection.sendall(str(pid).encode())
    finally:
        for descriptor in received:
            os.close(descriptor)


def _receive(connection: socket.socket, length: int) -> bytes:
    """Read a request of `length` bytes. Raises ValueError if it is too long or incomplete."""
    data = bytearray()
    while length <= REQUEST_MAX and len(data) < length:
        piece = connection.recv(length - len(data))
        if not piece:
            break
        data += piece
    if len(data) != length:
        raise ValueError("not a whole request")
    return bytes(data)


def _become(
    connection: socket.socket,
    root: Path,
    environment: Mapping[str, str],
    serve_cluster: Serve,
    descriptors: Descriptors,
) -> None:
    """Run as the fork server of `root` in the forked child. Never returns."""
    code = 1
    try:
        os.setsid()
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os.environ.clear()
        os.environ.update(environment)
        with connection:
            # A client that timed out has started another fork server.
            wanted = connection.recv(1) == GO
        code = serve_cluster(root, descriptors) if wanted else 0
    except Exception:  # the last frame of this process
        log.exception("the fork server of %s failed", root)
    finally:
        logging.shutdown()
        os._exit(code)


def _is_our_like(connection: socket.socket) -> bool:
    """Return whether the peer is a process of this user outside any pod (unix(7), SO_PEERCRED)."""
    credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
    pid, user, _ = struct.unpack("3i", credentials)
    try:
        same = all(
            os.readlink(f"/proc/{pid}/ns/{name}") == os.readlink(f"/proc/self/ns/{name}")
            for name in NAMESPACES
        )
    except OSError:  # it has gone, or may not be looked at
        return False
    return same and user == os.geteuid()


def _imported_files() -> set[str]:
    """Return the files of all imported modules and the package's data files."""
    files = {getattr(module, "__file__", None) for module in tuple(sys.modules.values())}
    package = Path(podling.__file__).parent
    files.update(map(str, package.glob("*/data/*")))
    return {str(file) for file in files if file}


def _stamps(files: set[str]) -> frozenset[tuple[str, int, int]]:
    """Return a fingerprint of `files` that changes when any of them is modified or replaced."""
    found = set()
    for file in files:
        with contextlib.suppress(OSError):
            status = os.stat(file)
            found.add((file, status.st_mtime_ns, status.st_ino))
    return frozenset(found)
