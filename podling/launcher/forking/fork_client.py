"""Starts the fork server and sends it requests. `fork_server` describes the protocol."""

import contextlib
import json
import os
import socket
import subprocess
import sys
from typing import Any

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.waiting import Deadline, WaitTimeout
from podling.launcher.forking import process_lock, running_code, warm_client
from podling.launcher.forking.absences import CLAIM_SECONDS
from podling.launcher.forking.warm_server import Descriptors

NAME = "forkserver"
PROTOCOL = 2
"""A copy of `fork_server.PROTOCOL`, so that the command line need not import that module."""
TIMEOUT = 60.0
"""The timeout of a request in seconds. It normally takes milliseconds, but the machine may be
busy.
"""
PING_TIMEOUT = 5.0
ANSWER_MAX = 64 * 1024


class ForkServerError(LauncherError):
    """The fork server refused a request or is not running. The message says which."""


class ForkClient:
    """A blocking client of the fork server, which opens one connection for each call."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout

    def start(self, name: str) -> int:
        """Have the `ForkServer` fork the process of that name, and return its PID."""
        answer = self._request({"op": "start", "name": name})
        return int(answer["pid"])

    def ensure_credentials(self) -> list[str]:
        """Have missing certificates and keys written, and return messages for the user."""
        answer = self._request({"op": "credentials"})
        return list(answer["messages"])

    def check_nodes(self) -> None:
        """Return once new clients of Services avoid the nodes that are paused or dead by now."""
        self._request({"op": "check-nodes"}, PING_TIMEOUT)

    def keep_warm(self, address: str) -> None:
        """Have a warm server started at `address`, so that this user's next cluster starts
        faster.
        """
        self._request({"op": "keep-warm", "address": address})

    def act_for_node(
        self, request: dict[str, Any], *unbound: socket.socket
    ) -> socket.socket | None:
        """Send a request of the kind that node processes send, and return the socket it yields."""
        descriptors = self._exchange(request, TIMEOUT, *unbound)[1]
        return socket.socket(fileno=descriptors[0]) if descriptors else None

    def ping(self) -> None:
        """Check that the fork server responds. A connection alone proves little, as the kernel
        accepts it.
        """
        self._request({"op": "ping"}, PING_TIMEOUT)

    def restarting(self) -> list[str]:
        """The processes that have crashed and will be started again."""
        answer = self._request({"op": "ping"}, PING_TIMEOUT)
        return list(answer.get("restarting", ()))

    def wait_for_former_ports(self) -> None:
        """Wait until the ports that restarted nodes no longer want are free for other programs.

        It gives up after a while, because a node that does not know its Services yet keeps them.
        """
        with contextlib.suppress(ForkServerError, WaitTimeout):
            Deadline(2 * CLAIM_SECONDS).wait_for(
                lambda: not self._request({"op": "ping"}, PING_TIMEOUT).get("unclaimed"),
                lambda: "the nodes' former ports to close",
            )

    def answers(self) -> bool:
        """Return whether the fork server responds."""
        try:
            self.ping()
        except ForkServerError:
            return False
        return True

    def start_alerts(self) -> None:
        """Have the process started that sends alerts, unless it runs. Raises ForkServerError."""
        self._request({"op": "alerts"})

    def _request(self, request: dict[str, Any], timeout: float = TIMEOUT) -> dict[str, Any]:
        return self._exchange(request, timeout)[0]

    def _exchange(
        self, request: dict[str, Any], timeout: float, *sent: socket.socket
    ) -> tuple[dict[str, Any], list[int]]:
        if request["op"] != "ping":  # Every version must be able to find any other.
            request = request | {"protocol": PROTOCOL}
        try:
            with socket.socket(socket.AF_UNIX) as connection, self._layout.reach(NAME) as path:
                connection.settimeout(timeout)
                connection.connect(path)
                line = json.dumps(request).encode() + b"\n"
                if sent:
                    line = line[socket.send_fds(connection, [line], [s.fileno() for s in sent]) :]
                if line:
                    connection.sendall(line)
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
    """Start the fork server with its lock already held, so that others see it while it imports.

    Returns the child process, or None if a warm server forked it and so is its parent.
    """
    lock = process_lock.take(layout.lock(NAME))
    descriptors = Descriptors(listener.fileno(), lock, tether)
    try:
        running_code.reserve(layout, NAME)
        warm = warm_client.address()
        for address in (warm, warm_client.address_ahead(warm)):
            if warm_client.request_fork(address, layout.root, descriptors):
                return None
        with layout.log(NAME).open("ab") as output:
            process = subprocess.Popen(
                [sys.executable, *warm_client.SERVER, layout.root, *map(str, descriptors)],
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
