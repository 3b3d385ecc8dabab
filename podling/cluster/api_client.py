"""Short, blocking requests to the cluster's own HTTPS endpoints, for the command line.

The standard library's client, because it imports in milliseconds and the requests are few.
"""

import http.client
import json
import ssl
from dataclasses import dataclass
from typing import Any, Self

from podling.cluster.layout import ADMIN, Layout

ERROR_TEXT_MAX = 500


class ProbeError(Exception):
    """No answer, or not the one that was hoped for."""

    def __init__(self, text: str, status: int = 0, message: str = "") -> None:
        super().__init__(text)
        self.status = status
        """Of HTTP; 0 if there was no answer."""
        self.message = message or text
        """What the server said, if it did."""


@dataclass(frozen=True, slots=True)
class ApiProbe:
    """Asks as the cluster's administrator."""

    tls: ssl.SSLContext
    source: str = ""
    """The address to connect from; empty: as the routes have it."""

    @classmethod
    def of(cls, layout: Layout) -> "ApiProbe":
        tls = ssl.create_default_context(cafile=layout.certificate("ca"))
        tls.load_cert_chain(layout.certificate(ADMIN), layout.key(ADMIN))
        return cls(tls)

    def get(self, address: str, port: int, path: str, timeout: float) -> bytes:
        """The body of a 200 answer; raises ProbeError."""
        return self.send("GET", address, port, path, b"", timeout)

    def send(
        self, method: str, address: str, port: int, path: str, body: bytes, timeout: float
    ) -> bytes:
        """`ProbeSession.request`, on a connection of its own."""
        with self.session(timeout) as session:
            return session.request(method, address, port, path, body)

    def session(self, timeout: float) -> "ProbeSession":
        """For several requests, each to be answered in `timeout` seconds."""
        return ProbeSession(self.tls, timeout, self.source)

    def get_json(self, address: str, port: int, path: str, timeout: float) -> Any:
        return json.loads(self.get(address, port, path, timeout))


class ProbeSession:
    """Sends requests over keep-alive connections.

    A TLS handshake costs either side a millisecond of CPU; of that, a cluster that is starting and
    is asked every few milliseconds whether it has started has none to spare.
    """

    def __init__(self, tls: ssl.SSLContext, timeout: float, source: str = "") -> None:
        self._source = (source, 0) if source else None
        self._tls = tls
        self._timeout = timeout
        self._connections: dict[tuple[str, int], http.client.HTTPSConnection] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        for connection in self._connections.values():
            connection.close()

    def get(self, address: str, port: int, path: str) -> bytes:
        """The body of a 200 answer; raises ProbeError."""
        return self.request("GET", address, port, path)

    def request(self, method: str, address: str, port: int, path: str, body: bytes = b"") -> bytes:
        """As `get`, for any method; `body` is JSON."""
        connection = self._connections.get((address, port))
        if connection is None:
            connection = http.client.HTTPSConnection(
                address, port, timeout=self._timeout, context=self._tls, source_address=self._source
            )
            self._connections[address, port] = connection
        try:
            connection.request(method, path, body or None, {"Content-Type": "application/json"})
            response = connection.getresponse()
            answer = response.read()
        except (OSError, http.client.HTTPException) as error:
            connection.close()  # the next request reconnects
            raise ProbeError(f"{address}:{port} does not answer: {error}") from error
        if response.status not in (http.HTTPStatus.OK, http.HTTPStatus.CREATED):
            status, message = response.status, _message(answer)
            raise ProbeError(f"{address}:{port}{path} answers {status}: {message}", status, message)
        return answer

    def get_json(self, address: str, port: int, path: str) -> Any:
        return json.loads(self.get(address, port, path))


def _message(body: bytes) -> str:
    """What an answer says to people: the message of a Status, or the text as it is."""
    try:
        return str(json.loads(body)["message"])
    except (ValueError, KeyError, TypeError):
        return body[:ERROR_TEXT_MAX].decode(errors="replace")
