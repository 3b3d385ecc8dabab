"""Finds a warm server and sends it requests. `warm_server` describes what it does with them.

`podling up` imports this module before any other, so it imports as little as possible.
"""

import contextlib
import hashlib
import json
import os
import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

import podling
from podling import version

SERVER = (
    "-I", "-m", "podling.node.runtime.shim.read_only_python",
    "-I", "-m", "podling.cli.fork_server",
)  # fmt: skip
"""Python's arguments that start a fork server.

It runs from a read-only mount, so that containers cannot overwrite the shim's executable. It is
isolated from the user's PYTHON* variables, so that byte-code is used and kept.
"""
AHEAD = "--ahead"
ANSWER_SECONDS = 5.0
"""Seconds to wait for the warm server before doing without it. A fork takes milliseconds."""
NAMESPACES = ("mnt", "pid", "user")
LENGTH_BYTES = 4
"""Size of the length prefix of a request, which is sent together with the file descriptors."""
GO = b"!"
"""The client's confirmation, after the server's response, that it still waits for the fork."""
STATUS = ("Umask", "Uid", "Gid", "Groups", "Cap", "NoNewPrivs", "Seccomp", "Cpus_allowed")
"""Prefixes of the lines in /proc/self/status that describe what a child process inherits."""
READ_AT_START = (
    "AIOHTTP_",
    "GRPC_",
    "LANG",
    "LC_",
    "LD_",
    "MALLOC_",
    "OPENSSL_",
    "PROMETHEUS_",
    "PROTOCOL_BUFFERS_",
    "PYTHON",
    "SSL",
    "TZ",
)
"""Prefixes of the environment variables that libraries read only when they are loaded."""
SIGNAL_SECONDS = 0.2
"""The longest delay before Ctrl-C is passed on to a command."""
STREAMS = (0, 1, 2)


def address() -> str:
    """Return the address of the warm server for processes like this one, or "" if unsupported."""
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
    parts += [sys.executable, str(podling.__file__), version.revision()]
    digest = hashlib.sha256("\0".join(parts).encode(errors="surrogateescape")).hexdigest()
    return f"podling-fork-server-{digest[:32]}"


def is_taken(address: str) -> bool:
    """Return whether something listens at `address`."""
    with socket.socket(socket.AF_UNIX) as trial:
        try:
            trial.bind(f"\0{address}")
        except OSError:
            return True
    return False


def address_ahead(address: str) -> str:
    """Return the address of the server that this process has started with `started_ahead`."""
    return f"{address}-{os.getpid()}"


@contextlib.contextmanager
def started_ahead(address: str) -> Iterator[None]:
    """Have a fork server's modules imported on another CPU, while this process imports its own."""
    with contextlib.ExitStack() as stack:
        # If this fails, a fork server is started when it is needed, and then explains the failure.
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as listener:
            listener.bind(f"\0{address_ahead(address)}")
            listener.listen()
            process = subprocess.Popen(
                [sys.executable, *SERVER, AHEAD, str(listener.fileno())],
                pass_fds=[listener.fileno()],
                start_new_session=True,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
            )
            stack.callback(process.wait)
            stack.callback(process.kill)
        yield


def request_fork(address: str, root: Path, descriptors: Iterable[int]) -> int | None:
    """Ask a warm server to fork a fork server for `root`. Return its PID, or None if that fails.

    The new server gets duplicates of the descriptors, and the caller closes its own.
    """
    with socket.socket(socket.AF_UNIX) as connection:
        return _request(connection, address, {"root": str(root)}, descriptors)


def run_command(address: str, arguments: Sequence[str]) -> int | None:
    """Have a warm server run a `podling` command on this process's standard streams.

    Return its exit code, or None if it was not begun. It ends when this process does.
    """
    if _inherited_descriptors() != set(STREAMS):  # An argument could name one, as /dev/fd/63.
        return None
    with contextlib.ExitStack() as stack:
        try:
            directory = os.open(".", os.O_PATH)
        except OSError:
            return None
        stack.callback(os.close, directory)
        connection = stack.enter_context(socket.socket(socket.AF_UNIX))

        def pass_on(number: int, _frame: object) -> None:
            with contextlib.suppress(OSError):  # The command has just ended.
                connection.sendall(bytes([number]))

        # Ctrl-C is held back until it is known whether it is for the command or for this process.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
        try:
            pid = _request(connection, address, {"arguments": arguments}, [*STREAMS, directory])
            if pid is not None and signal.getsignal(signal.SIGINT) != signal.SIG_IGN:
                previous = signal.signal(signal.SIGINT, pass_on)
                stack.callback(signal.signal, signal.SIGINT, previous)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        return None if pid is None else _exit_code(connection, pid)


def _exit_code(connection: socket.socket, pid: int) -> int:
    """Wait for the end of a command."""
    # A signal that arrives just before `recv` blocks is handled only when it returns.
    connection.settimeout(SIGNAL_SECONDS)
    with contextlib.suppress(OSError):
        while True:
            with contextlib.suppress(TimeoutError):
                if code := connection.recv(1):
                    return code[0]
                break
    sys.exit(f"Error: process {pid}, which ran this command, was killed")


def peer(connection: socket.socket) -> tuple[int, int]:
    """Return the process ID and the user ID of the other end (unix(7), SO_PEERCRED)."""
    credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
    pid, user, _ = struct.unpack("3i", credentials)
    return pid, user


def is_our_like(connection: socket.socket) -> bool:
    """Return whether the peer is a process of this user outside any pod."""
    pid, user = peer(connection)
    try:
        same = all(
            os.readlink(f"/proc/{pid}/ns/{name}") == os.readlink(f"/proc/self/ns/{name}")
            for name in NAMESPACES
        )
    except OSError:  # it has gone, or may not be looked at
        return False
    return same and user == os.geteuid()


def _request(
    connection: socket.socket,
    address: str,
    request: Mapping[str, object],
    descriptors: Iterable[int],
) -> int | None:
    """Send a request, and return the PID of the process that was forked for it, if any."""
    data = json.dumps({**request, "environment": dict(os.environ)}).encode()
    try:
        connection.settimeout(ANSWER_SECONDS)
        connection.connect(f"\0{address}")
        if not is_our_like(connection):
            return None
        socket.send_fds(connection, [len(data).to_bytes(LENGTH_BYTES, "big")], list(descriptors))
        connection.sendall(data)
        answer = connection.recv(64)
        if not answer:
            return None
        connection.sendall(GO)
        return int(answer)
    except OSError:
        return None


def _inherited_descriptors() -> set[int]:
    found = set()
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        with contextlib.suppress(OSError):  # One was that of the listing itself.
            if os.get_inheritable(descriptor):
                found.add(descriptor)
    return found
