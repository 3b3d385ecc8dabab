"""The program of the client pod. It prints the fields of a `record.Request` for each request.

It needs only the standard library, because the image `python` may be the user's own. Its arguments
are a JSON object from each URL to its host, address and port, and the timeout of a request.
"""

from __future__ import annotations

import http.client
import json
import random
import socket
import ssl
import string
import sys
import threading
import time
from urllib.parse import quote, urlsplit, urlunsplit

NEW_PER_SECOND = 20
KEPT_CONNECTIONS = 6
KEPT_PERIOD = 0.25
CROSSING_SECONDS = 0.1
"""A server may close an idle connection just as a request is sent. If it closes within this time,
the request is repeated on a new connection, as by any HTTP client.
"""
_FAILURES: dict[tuple[type, ...], tuple[str, str]] = {
    (ConnectionRefusedError,): ("refused", "connection refused"),
    (socket.timeout,): ("timeout", "no response in time"),
    (ConnectionError, ssl.SSLEOFError, http.client.IncompleteRead): ("broken", "connection lost"),
}
_lock = threading.Lock()


class Target:
    """A URL, and the requests for it that are in flight."""

    def __init__(self, url: str, host: str, address: str, port: int, timeout: float) -> None:
        self.url = url
        self.host = host
        self.address = address
        self.port = port
        self.timeout = timeout
        self.parts = urlsplit(url)
        self.starts: list[float] = []
        # A test cluster's certificates are seldom trusted, and no request holds a secret.
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.check_hostname = False
        self.tls.verify_mode = ssl.CERT_NONE

    def request_on_new_connections(self) -> None:
        """Each request has a thread, so that one which hangs does not hold up the next."""
        while True:
            threading.Thread(target=self._request_once).start()
            time.sleep(1 / NEW_PER_SECOND)

    def request_on_kept_connection(self) -> None:
        connection = Connection(self)
        while True:
            start = time.time()
            connection.get()
            # Uneven pauses keep the connections out of step, so that some request is in flight.
            time.sleep(max(0, start + KEPT_PERIOD - time.time()) + random.uniform(0, 0.1))

    def _request_once(self) -> None:
        connection = Connection(self)
        connection.get()
        connection.close()


class Connection(http.client.HTTPConnection):
    """A connection that opens again after the server has closed it."""

    def __init__(self, target: Target) -> None:
        self.default_port = 443 if target.parts.scheme == "https" else 80
        super().__init__(target.host, target.port)
        self._target = target
        self._route: dict[str, object] = {}
        self._is_unanswered = False

    def connect(self) -> None:
        target = self._target
        self._route = {}
        self.sock = socket.socket()
        self.sock.settimeout(target.timeout)
        # The name of a headless Service has the addresses of all its pods.
        peer = random.choice(socket.getaddrinfo(target.address, None, socket.AF_INET))[4][0]
        try:
            self.sock.connect((peer, self.port))
        finally:  # A proxy may have accepted and reset it already.
            self._route = {"peer": peer, "port": self.sock.getsockname()[1]}
        if target.parts.scheme == "https":
            self.sock = target.tls.wrap_socket(self.sock, server_hostname=target.host)

    def get(self) -> None:
        target = self._target
        with _lock:
            start = time.time()
            target.starts.append(start)
        is_kept = self.sock is not None
        failure, error = self._attempt()
        if is_kept and self._is_unanswered and time.time() - start < CROSSING_SECONDS:
            is_kept = False
            failure, error = self._attempt()
        with _lock:
            line = {
                "source": target.url,
                "start": start,
                "end": time.time(),
                "settled": min(target.starts),
                "failure": failure,
                "error": error,
                "may_have_crossed": is_kept and self._is_unanswered,
                **self._route,
            }
            target.starts.remove(start)
            sys.stdout.write(json.dumps(line) + "\n")
            sys.stdout.flush()

    def _attempt(self) -> tuple[str, str]:
        """Return the kind of failure and its description, which are empty for a success."""
        parts = self._target.parts
        deadline = time.time() + self._target.timeout
        response = None
        self._is_unanswered = False
        try:
            path = urlunsplit(("", "", parts.path or "/", parts.query, ""))
            path = quote(path, safe=string.punctuation)
            self.request("GET", path, headers={"User-Agent": "podling-drill", "Accept": "*/*"})
            with self.getresponse() as response:
                while response.read1(1 << 16):
                    if time.time() > deadline:
                        return self._fail("timeout", "the response did not end in time")
                if response.length:
                    raise http.client.IncompleteRead(b"")
        except (OSError, ValueError, http.client.HTTPException) as error:
            known = (each for kinds, each in _FAILURES.items() if isinstance(error, kinds))
            failure, text = next(known, ("error", repr(error)[:200]))
            self._is_unanswered = failure == "broken" and response is None
            return self._fail(failure, text)
        return ("error", f"status {response.status}") if response.status >= 400 else ("", "")

    def _fail(self, failure: str, text: str) -> tuple[str, str]:
        self.close()
        return failure, text


def main() -> None:
    threads = []
    for url, (host, address, port) in json.loads(sys.argv[1]).items():
        target = Target(url, host, address, port, float(sys.argv[2]))
        for _ in range(KEPT_CONNECTIONS):
            threads.append(threading.Thread(target=target.request_on_kept_connection))
        threads.append(threading.Thread(target=target.request_on_new_connections))
    for thread in threads:
        thread.start()
    threads[0].join()  # No thread can be started after the main one has ended.


if __name__ == "__main__":
    main()
