"""Calls webhooks over HTTPS on kept connections: by a URL, or by the cluster IP of their Service.

Errors have the words of kube-apiserver, which people search for. Source: k8s.io/apiserver
`pkg/util/webhook`.
"""

import asyncio
import base64
import errno
import re
import ssl
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any

import aiohttp
import orjson
from yarl import URL

from podling.aiokit.deadlines import Deadlines
from podling.aiokit.low_ports import HIGH_PORT_OFFSET, PRIVILEGED_BELOW
from podling.aiokit.tasks import TaskSet
from podling.aiokit.tls import verifying_context
from podling.kube.objects.meta import Object

CONVERSION_SECONDS = 30
CONVERSION_MAX = 256 << 20
"""The most bytes in the response of a conversion webhook, which may hold a page of a list."""
IDLE_SECONDS = 60.0
"""How long an unused connection is kept."""
QUOTED_MAX = 2048
"""The most bytes of an error response that are read and quoted."""
HTTPS = 443
HEADERS = {
    "Content-Type": "application/json",
    "Accept": "application/json, */*",
    "User-Agent": "kube-apiserver-admission",
}
_STATUS_TEXTS = {
    400: "the server rejected our request for an unknown reason",
    401: "the server has asked for the client to provide credentials",
    404: "the server could not find the requested resource",
    405: "the server does not allow this method on the requested resource",
    503: "the server is currently unable to handle the request",
}
_UNKNOWN_AUTHORITY = (2, 18, 19, 20, 21)
"""OpenSSL's verification codes for a certificate that no trusted authority has signed."""

#: Namespace and name of a Service -> its cluster IP; empty if it has none.
ClusterIp = Callable[[str, str], str]


class WebhookError(Exception):
    """A webhook gave no usable response. The message is shown to clients."""

    def __init__(self, message: str, summary: str = "") -> None:
        super().__init__(message)
        self.summary = summary or message
        """The message without anything that the webhook sent, for logs."""


class WebhookClient:
    """The component that posts reviews to webhooks over HTTPS."""

    name = "webhook-client"

    def __init__(self, cluster_ip: ClusterIp) -> None:
        self._cluster_ip = cluster_ip
        self._tasks = TaskSet(self.name)
        self._deadlines = Deadlines()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._session: aiohttp.ClientSession | None = None
        self._shifts_ports = False
        """Whether a Service last answered on the port to which a low one is shifted."""

    async def start(self) -> None:
        self._loop = asyncio.get_running_loop()

    async def stop(self) -> None:
        await self._tasks.close()
        if self._session is not None:
            await self._session.close()
            self._session = None

    def call_webhook(self, config: Mapping[str, Any], review: Object) -> Any:
        """Call a webhook from a worker thread, and block until it responds. Raises WebhookError.

        `config` is the webhook's `clientConfig`.
        """
        loop = self._loop
        if loop is None or asyncio._get_running_loop() is loop:
            raise WebhookError("a blocking webhook call needs a started client and a worker thread")
        return asyncio.run_coroutine_threadsafe(self.post(config, review), loop).result()

    async def post(self, config: Mapping[str, Any], review: Object) -> Any:
        """Post a review to a conversion webhook, and return its response. Raises WebhookError."""
        result = await self._tasks.spawn(self._converted(config, review), name="call")
        if isinstance(result, WebhookError):
            raise result
        return result

    async def _converted(self, config: Mapping[str, Any], review: Object) -> Any:
        try:
            body = orjson.dumps(review)
            return orjson.loads(
                await self.exchange(config, body, CONVERSION_SECONDS, CONVERSION_MAX)
            )
        except WebhookError as error:
            return error
        except ValueError as error:
            return WebhookError(f"the response is not JSON: {error}")

    async def exchange(
        self, config: Mapping[str, Any], body: bytes, seconds: int, limit: int
    ) -> bytes:
        """Post JSON, and return a response of at most `limit` bytes. Raises WebhookError."""
        service, bundle = config.get("service"), config.get("caBundle") or ""
        if service is None:
            address = config["url"]
        else:
            host = f"{service['name']}.{service['namespace']}.svc"
            address = f"https://{host}:{service.get('port') or HTTPS}{service.get('path') or ''}"
        try:
            url, context = _url(address, seconds), _context(bundle)
        except (OSError, ValueError) as error:
            raise WebhookError(f"unable to load root certificates or the URL: {error}") from None
        try:
            with self._deadlines.timeout(seconds):
                if service is None:
                    return await self._post(url, None, context, body, limit)
                return await self._post_to_service(service, url, context, body, limit)
        except (aiohttp.ClientError, OSError, LookupError, ValueError) as error:
            call, cause = f'Post "https://{url.raw_authority}{url.raw_path_qs}"', _cause(error)
            summary = f"{call}: {cause or type(error).__name__}"
            raise WebhookError(summary if cause else f"{call}: {error}", summary) from None

    async def _post_to_service(
        self, service: Object, url: URL, context: ssl.SSLContext, body: bytes, limit: int
    ) -> bytes:
        address, port = self._cluster_ip(service["namespace"], service["name"]), url.port or HTTPS
        if not address:
            raise LookupError(f'service "{service["name"]}" not found')
        # A proxy without root listens on a shifted port.
        ports = [port, port + HIGH_PORT_OFFSET] if port < PRIVILEGED_BELOW else [port]
        *firsts, last = reversed(ports) if self._shifts_ports else ports
        for each in firsts:
            try:
                return await self._post(_at(url, address, each), url.host, context, body, limit)
            except aiohttp.ClientConnectorError as error:
                failure = error
        try:
            answer = await self._post(_at(url, address, last), url.host, context, body, limit)
        except aiohttp.ClientConnectorError as error:
            raise failure if firsts and error.errno == errno.ECONNREFUSED else error from None
        self._shifts_ports ^= bool(firsts)
        return answer

    async def _post(
        self, url: URL, server_name: str | None, context: ssl.SSLContext, body: bytes, limit: int
    ) -> bytes:
        session = self._session = self._session or _session()
        options: dict[str, Any] = {"ssl": context, "server_hostname": server_name}
        try:
            response = await session.post(url, data=body, allow_redirects=False, **options)
        except aiohttp.ClientConnectorError:
            raise
        except (aiohttp.ServerDisconnectedError, aiohttp.ClientOSError):
            # The webhook may have closed a kept connection just as it was used again.
            response = await session.post(url, data=body, allow_redirects=False, **options)
        async with response:
            if not 200 <= response.status <= 206:
                raise _status_error(response.status, await response.content.read(QUOTED_MAX))
            pieces, size = [], 0
            while piece := await response.content.readany():
                pieces.append(piece)
                if (size := size + len(piece)) > limit:
                    raise WebhookError(f"the response is larger than {limit} bytes")
            return b"".join(pieces)


def _session() -> aiohttp.ClientSession:
    # Requests in flight are limited already, and a webhook that calls back into the API must not
    # wait for a connection that its own call holds.
    return aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(limit=0, keepalive_timeout=IDLE_SECONDS),
        headers=HEADERS,
        skip_auto_headers=("Accept-Encoding",),
        auto_decompress=False,
        cookie_jar=aiohttp.DummyCookieJar(),
        timeout=aiohttp.ClientTimeout(),
    )


@lru_cache(maxsize=256)
def _url(address: str, seconds: int) -> URL:
    """Return the URL to call. As upstream, repeated slashes in its path become one."""
    url = URL(address)
    path = re.sub("/+", "/", url.raw_path)
    return url.with_path(path, encoded=True).with_query(timeout=f"{seconds}s")


@lru_cache(maxsize=256)
def _at(url: URL, host: str, port: int) -> URL:
    return url.with_host(host).with_port(port)


@lru_cache(maxsize=64)
def _context(bundle: str) -> ssl.SSLContext:
    """Return a TLS context that trusts only the `caBundle`, or the system's CAs if it is empty."""
    return verifying_context(cadata=base64.b64decode(bundle).decode())


def _status_error(status: int, body: bytes) -> WebhookError:
    if status in _STATUS_TEXTS:
        return WebhookError(_STATUS_TEXTS[status])
    summary = f"the server responded with the status code {status}"
    if status < 500:
        return WebhookError(f"{summary} but did not return more information")
    quoted = orjson.dumps(body.decode(errors="replace").strip()).decode()
    text = f"an error on the server ({quoted}) has prevented the request from succeeding"
    return WebhookError(text, summary)


def _cause(error: Exception) -> str:
    """Return why a call failed, in Go's words; "" if the reason may quote the response."""
    match error:
        case TimeoutError():
            return "context deadline exceeded"
        case aiohttp.ClientConnectorCertificateError(certificate_error=wrong):
            is_unknown = getattr(wrong, "verify_code", 0) in _UNKNOWN_AUTHORITY
            why = getattr(wrong, "verify_message", wrong)
            why = "certificate signed by unknown authority" if is_unknown else why
            return f"tls: failed to verify certificate: x509: {why}"
        case aiohttp.ClientConnectorError() if error.errno == errno.ECONNREFUSED:
            return f"dial tcp {error.host}:{error.port}: connect: connection refused"
        case aiohttp.ServerDisconnectedError():
            return "EOF"
    return str(error) if isinstance(error, (OSError, LookupError)) else ""
