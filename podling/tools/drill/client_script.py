"""The program of the client pod. It prints the fields of a `record.Request` for each request.

It needs only the standard library, because the image `python` may be the user's own. Each argument
has the fields of a `Target` in JSON. For one without a `pace`, it measures and prints that first.
"""

from __future__ import annotations

import http.client
import json
import math
import os
import random
import select
import signal
import socket
import ssl
import string
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from urllib.parse import quote, urlsplit, urlunsplit

RATE = 40.0
"""Requests a second, unless the user gives a rate. Half of them open a new connection."""
HEADROOM = 3
"""The required ratio of capacity to request rate, because a fault may remove half of the pods."""
KEPT_CONNECTIONS = 6
BUSY_CONNECTIONS = 8
"""Keep-alive connections that hardly pause, so that a request is in flight at each SIGTERM."""
BUSY_RATE = 160
"""The most requests per second on all busy connections together."""
BUSY_PAGE_SECONDS = 0.02
"""The minimum response time for busy connections. Faster URLs would need too high a rate."""
PAUSE_SECONDS = 0.005
"""A pause after each response, long enough for a server to close the connection if it wants to."""
CROSSING_SECONDS = 1.0
"""A close that comes later than this after a request is not a race with an idle close."""
RESET_SECONDS = 0.5
"""How long to wait for the TCP reset which proves that the server did not read a request."""
_FAILURES: dict[tuple[type, ...], tuple[str, str]] = {
    (ConnectionRefusedError,): ("refused", "connection refused"),
    (socket.timeout,): ("timeout", "no response in time"),
    (ConnectionError, ssl.SSLEOFError, http.client.IncompleteRead): ("broken", "connection lost"),
}
_lock = threading.Lock()
# A test cluster's certificates are seldom trusted, and no request leaves the cluster.
_tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
_tls.check_hostname = False
_tls.verify_mode = ssl.CERT_NONE


@dataclass
class Target:
    """A request to repeat, and the start times of those that are in flight."""

    source: str
    url: str
    host: str
    address: str
    port: int
    timeout: float
    method: str = "GET"
    headers: dict[str, str] = field(default_factory=dict)
    body: str = ""
    statuses: list[int] = field(default_factory=list)
    rate: float = 0.0
    pace: tuple[float, int] | None = None
    """The rate that the application can sustain, and the number of busy connections."""
    starts: list[float] = field(default_factory=list)
    sent: int = 0

    def run(self) -> None:
        rate, busy = self.pace or self.measure()
        with _lock:
            _print({"source": self.source, "pace": [rate, busy]})
        kept = busy or min(KEPT_CONNECTIONS, math.ceil(rate / 4))
        for _ in range(kept):
            threading.Thread(target=self._keep, args=(2 * kept / rate, busy)).start()
        began = time.monotonic()
        while True:  # Each request has a thread, so that one which hangs does not delay the next.
            is_too_fast = self.rate and busy and self.sent > rate * (time.monotonic() - began)
            time.sleep((4 if is_too_fast else 2) / rate)
            threading.Thread(target=Connection(self).report, args=(False,)).start()

    def measure(self) -> tuple[float, int]:
        """Measure the `pace`, raising concurrency until latency grows or throughput suffices."""
        wanted = self.rate or RATE
        if Connection(self).attempt(keep=False)[0]:
            return wanted, 0
        seconds = min(self._time(1), self._time(1))
        capacity = 1 / seconds
        for count in (4, 8, 16, 32, 64, 128):
            if capacity >= HEADROOM * wanted:
                break
            taken = self._time(count)
            capacity = max(capacity, count / taken)
            if taken > 2.5 * seconds + 0.1:
                break
        rate = min(wanted, capacity / HEADROOM)
        # Busy connections use half of the rate, or up to three quarters if there is only one.
        if self.rate:
            least = 1 if 1 / seconds <= 0.75 * rate else 0
            return rate, min(BUSY_CONNECTIONS, max(least, int(rate / 2 * seconds)))
        # Busy connections cannot overload a server, but a request may queue behind all of them.
        bearable = int(min(capacity / HEADROOM * self.timeout / 4, BUSY_RATE * seconds))
        return rate, min(BUSY_CONNECTIONS, bearable) if seconds >= BUSY_PAGE_SECONDS else 0

    def _time(self, count: int) -> float:
        began = time.monotonic()
        with ThreadPoolExecutor(count) as pool:
            for _ in range(count):
                pool.submit(Connection(self).attempt, keep=False)
        return time.monotonic() - began

    def _keep(self, period: float, is_busy: bool) -> None:
        connection = Connection(self)
        time.sleep(random.uniform(0, 0.1))
        while True:
            start = time.time()
            is_well = connection.report(keep=True)
            # Jitter keeps the connections from synchronizing.
            time.sleep(random.uniform(1, 3) * PAUSE_SECONDS)
            if not (is_busy and is_well and connection.sock):
                time.sleep(max(0, start + random.uniform(0.8, 1.2) * period - time.time()))


class Connection(http.client.HTTPConnection):
    """A connection that opens again after the server has closed it."""

    def __init__(self, target: Target) -> None:
        self._parts = urlsplit(target.url)
        self.default_port = 443 if self._parts.scheme == "https" else 80
        super().__init__(target.host, target.port)
        self._target = target
        self._route: dict[str, object] = {}
        self._status = 0

    def connect(self) -> None:
        target = self._target
        self._route = {}
        self.sock = socket.socket()
        self.sock.settimeout(target.timeout)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # The name of a headless Service has the addresses of all its pods.
        peer = random.choice(socket.getaddrinfo(target.address, None, socket.AF_INET))[4][0]
        try:
            self.sock.connect((peer, self.port))
        finally:  # A proxy may have accepted and reset it already.
            self._route = {"peer": peer, "port": self.sock.getsockname()[1]}
        if self._parts.scheme == "https":
            self.sock = _tls.wrap_socket(self.sock, server_hostname=target.host)

    def report(self, keep: bool) -> bool:
        """Make a request, print its outcome, and return whether it has succeeded."""
        target = self._target
        with _lock:
            start = time.time()
            target.starts.append(start)
            target.sent += 1
        outcome = self._on_kept_connection() if self.sock else None
        if outcome is None:
            failure, error = self.attempt(keep)
            outcome = {"failure": failure, "error": error, "end": time.time()}
        with _lock:
            times = {"start": start, "settled": min(target.starts)}
            target.starts.remove(start)
            origin = {"source": target.source, "sender": id(self) if keep else 0}
            _print(origin | {"status": self._status} | times | outcome | self._route)
        return not outcome["failure"]

    def _on_kept_connection(self) -> dict[str, object] | None:
        """Send a request on the open keep-alive connection, and return its outcome.

        Return None if the server closed the connection as idle, since any client would retry then.
        The kernel answers unread data with a TCP reset, so a clean close means that the server had
        already read the request.
        """
        if _has_event(self.sock, select.POLLIN, 0):
            self.close()
            return None
        with socket.fromfd(self.sock.fileno(), socket.AF_INET, socket.SOCK_STREAM) as copy:
            start = time.time()
            failure, error = self.attempt(keep=True)
            end = time.time()
            if sys.platform == "linux" and failure:  # A delayed ACK could trigger a reset too.
                copy.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
            may_have_crossed = failure == "broken" and not self._status
            may_have_crossed &= end - start < CROSSING_SECONDS
            is_instant = end - start < PAUSE_SECONDS
            if may_have_crossed and (is_instant or _has_event(copy, select.POLLHUP, RESET_SECONDS)):
                return None
        return {
            "failure": failure,
            "error": error,
            "end": end,
            "may_have_crossed": may_have_crossed,
        }

    def attempt(self, keep: bool) -> tuple[str, str]:
        """Return the kind of failure and its description, which are empty for a success."""
        try:
            self._exchange()
        except (OSError, ValueError, http.client.HTTPException) as error:
            self.close()
            known = (each for kinds, each in _FAILURES.items() if isinstance(error, kinds))
            return next(known, ("error", repr(error)[:200]))
        if not keep:
            self.close()
        is_expected = self._status in (self._target.statuses or range(400))
        return ("", "") if is_expected else ("error", f"status {self._status}")

    def _exchange(self) -> None:
        target = self._target
        deadline = time.time() + target.timeout
        self._status = 0
        path = urlunsplit(("", "", self._parts.path or "/", self._parts.query, ""))
        body = target.body.encode(errors="surrogateescape") or None
        self.request(target.method, quote(path, safe=string.punctuation), body, target.headers)
        with self.getresponse() as response:
            self._status = response.status
            while response.read1(1 << 16):
                if time.time() > deadline:
                    raise TimeoutError
            if response.length:
                raise http.client.IncompleteRead(b"")


def _has_event(connection: socket.socket, event: int, seconds: float) -> bool:
    poll = select.poll()
    poll.register(connection, event)
    return bool(poll.poll(1000 * seconds))


def _print(line: object) -> None:
    sys.stdout.write(json.dumps(line) + "\n")
    sys.stdout.flush()


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))  # As PID 1, it would ignore the signal.
    for each in sys.argv[1:]:
        threading.Thread(target=Target(**json.loads(each)).run).start()
    threading.Event().wait()  # No thread can be started after the main one has ended.


if __name__ == "__main__":
    main()
