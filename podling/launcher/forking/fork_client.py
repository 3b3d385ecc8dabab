"""Starts and asks the fork server (`podling.launcher.forking.fork_server` has the protocol)."""

import json
import os
import socket
import subprocess
import sys
from typing import Any

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.launcher.forking import process_lock, warm_server
from podling.launcher.forking.warm_server import Descriptors

NAME = "forkserver"
PROTOCOL = 2
"""`fork_server.PROTOCOL`; the command line does not import that module."""
MODULE = "podling.launcher.forking"
READ_ONLY = ("-I", "-m", "podling.node.runtime.shim.read_only_python")
"""It forks shims, whose executable containers must not be able to change."""
TIMEOUT = 60.0
"""Seconds; it answers within milliseconds, unless the machine is busy."""
PING_TIMEOUT = 5.0
ANSWER_MAX = 64 * 1024


class ForkServerError(LauncherError):
    """It refused, or is not there; the text says which."""


class ForkClient:
    """Blocking calls, for the command line; one connection a call."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout

    def start(self, name: str) -> int:
        """Fork the cluster's process of that name; returns its pid."""
        answer, _ = self._request({"op": "start", "name": name})
        return int(answer["pid"])

    def ensure_credentials(self) -> list[str]:
        """Have those written that are missing; returns messages for the user."""
        answer, _ = self._request({"op": "credentials"})
        return list(answer["messages"])

    def listen(self, address: str, port: int) -> socket.socket:
        """The TCP listener of a service address, shared with all processes that request it."""
        _, descriptors = self._request({"op": "listen", "address": address, "port": port})
        if not descriptors:
            raise ForkServerError(f"no listener for {address}:{port} came with the answer")
        return socket.socket(fileno=descriptors[0])

    def release(self, address: str, port: int) -> None:
        """The service is gone: stop handing out its listener."""
        self._request({"op": "release", "address": address, "port": port})

    def keep_warm(self, address: str) -> None:
        """Have a warm server at `address` for the next cluster of this user."""
        self._request({"op": "keep-warm", "address": address})

    def exit(self) -> None:
        """End the fork server; what it forked goes on."""
        self._request({"op": "exit"})

    def ping(self) -> None:
        """Have it answer; a connection alone would prove little, the kernel accepts it."""
        self._request({"op": "ping"}, PING_TIMEOUT)

    def restarting(self) -> list[str]:
        """The processes that have crashed and will be started again."""
        answer, _ = self._request({"op": "ping"}, PING_TIMEOUT)
        return list(answer.get("restarting", ()))

    def answers(self) -> bool:
        """Whether it is there."""
        try:
            self.ping()
        except ForkServerError:
            return False
        return True

    def _request(
        self, request: dict[str, Any], timeout: float = TIMEOUT
    ) -> tuple[dict[str, Any], list[int]]:
        if request["op"] != "ping":  # Every version must be able to find any other.
            request = request | {"protocol": PROTOCOL}
        try:
            with socket.socket(socket.AF_UNIX) as connection, self._layout.reach(NAME) as path:
                connection.settimeout(timeout)
                connection.connect(path)
                connection.sendall(json.dumps(request).encode() + b"\n")
                data, descriptors, _, _ = socket.recv_fds(connection, ANSWER_MAX, 1)
        except OSError as error:
            raise ForkServerError(
                f"the fork server does not answer ({error}); start it with: podling up"
            ) from error
        answer: dict[str, Any] = json.loads(data or b'{"error": "no answer"}')
        if "error" in answer:
            raise ForkServerError(answer["error"])
        return answer, descriptors


def start_fork_server(
    layout: Layout, listener: socket.socket, tether: int | None
) -> subprocess.Popen[bytes] | None:
    """Start it with its lock held: other clients then see it while it is still importing.

    Returns the child, or None if a warm server has forked it, which is then its parent.
    """
    lock = process_lock.take(layout.lock(NAME))
    descriptors = Descriptors(listener.fileno(), lock, tether)
    try:
        if warm_server.request_fork(warm_server.address(), layout.root, descriptors):
            return None
        python = (sys.executable, *READ_ONLY)
        with layout.log(NAME).open("ab") as output:
            process = subprocess.Popen(
                # Isolated from the user's PYTHON* variables, so that byte-code is used and kept.
                [*python, "-I", "-m", MODULE, layout.root, *map(str, descriptors)],
                pass_fds=list(descriptors),
                start_new_session=True,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )
        process_lock.name_holder(lock, process_lock.Holder(process.pid, listener.fileno()))
    finally:
        os.close(lock)
    return process
