"""A blocking client of the whole API, with the administrator's certificate."""

import http.client
import json
import ssl
from pathlib import Path
from typing import Any, Self
from urllib.parse import urlsplit

from podling.cluster.clients.api_client import HEADERS, NO_RESPONSE, ApiProbe, round_trip
from podling.cluster.clients.idle_connections import IdleConnections
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.kube.objects.errors import ApiError

CONTROLS = "/podling/v1/"
TIMEOUT = 60.0
IDLE_SECONDS = 2.0
JSON = "application/json"


class Unreachable(LauncherError):
    """The cluster did not respond."""


class AdminClient:
    """A client that outlives any replica and suits any thread."""

    def __init__(self, url: str, tls: ssl.SSLContext, *, one_server: bool = False) -> None:
        """Connections are reused only with `one_server`: a new one avoids a paused replica."""
        self.url = url
        self.tls = tls
        self._idle = IdleConnections(IDLE_SECONDS if one_server else 0)

    @classmethod
    def of(cls, layout: Layout) -> Self:
        """Return the client of the cluster in `layout`. Raises LauncherError if there is none."""
        if layout.fork.exists():
            fork = json.loads(layout.fork.read_bytes())
            return cls(fork["server"], ApiProbe.of(Layout(Path(fork["root"]))).tls, one_server=True)
        cluster = cluster_file.load(layout.cluster_file)
        one_server = cluster.machine is None and len(cluster.replicas) <= 1
        return cls(cluster.api_url, ApiProbe.of(layout).tls, one_server=one_server)

    def control(self, method: str, path: str, body: object = None, timeout: float = TIMEOUT) -> Any:
        """Request one of Podling's own paths, such as `clock`. Raises as `request` does."""
        return self.request(method, CONTROLS + path, body, timeout=timeout)

    def request(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        content_type: str = JSON,
        accept: str = "*/*",
        timeout: float = TIMEOUT,
    ) -> Any:
        """Send `body` as JSON, and return the decoded response, or its text if it is not JSON.

        Raises ApiError for an error status, and Unreachable if there is no response.
        """
        connection = self._idle.take() or self.connect(timeout)
        if connection.sock is not None:
            connection.sock.settimeout(timeout)
        data = b"" if body is None else json.dumps(body, separators=(",", ":")).encode()
        headers = HEADERS | {"Content-Type": content_type, "Accept": accept}
        try:
            response, content = round_trip(connection, method, path, data, headers)
        except NO_RESPONSE as error:
            raise Unreachable(f"the cluster at {self.url} does not respond: {error}") from error
        self._idle.keep(connection)
        text = content.decode(errors="replace")
        is_json = bool(text) and response.getheader("Content-Type", "").startswith(JSON)
        answer = json.loads(text) if is_json else text
        if response.status >= http.HTTPStatus.BAD_REQUEST:
            status = answer if isinstance(answer, dict) else {"message": text}
            raise ApiError.from_status({"code": response.status, **status})
        return answer

    def connect(self, timeout: float = TIMEOUT) -> http.client.HTTPSConnection:
        """Return a connection of the caller's own, for a stream or for many requests."""
        server = urlsplit(self.url).netloc
        return http.client.HTTPSConnection(server, timeout=timeout, context=self.tls)
