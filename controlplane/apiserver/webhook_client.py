"""Calls webhooks over HTTPS: by a URL, or by the cluster IP of their Service.

Source: k8s.io/apiserver `pkg/util/webhook`.
"""

import asyncio
import base64
import ssl
from collections.abc import Callable, Iterator, Mapping
from functools import lru_cache
from typing import Any

import aiohttp
import orjson

from podling.aiokit.low_ports import HIGH_PORT_OFFSET
from podling.aiokit.tasks import TaskSet
from podling.aiokit.tls import verifying_context
from podling.kube.objects.meta import Object

ANSWER_SECONDS = 30.0
HTTPS = 443
HEADERS = {"Content-Type": "application/json", "Accept": "application/json, */*"}

#: Namespace and name of a Service -> its cluster IP; empty if it has none.
ClusterIp = Callable[[str, str], str]


class WebhookError(Exception):
    """A webhook gave no usable response. The message names the webhook, and is shown to clients."""


class WebhookClient:
    """The component that posts reviews to webhooks over HTTPS."""

    name = "webhook-client"

    def __init__(self, cluster_ip: ClusterIp) -> None:
        self._cluster_ip = cluster_ip
        self._tasks = TaskSet(self.name)
        self._loop: asyncio.AbstractEventLoop | None = None
        self._session: aiohttp.ClientSession | None = None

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
        """Post a review to a webhook, and return its response. Raises WebhookError."""
        return await self._tasks.spawn(self._post(config, review), name="call")

    async def _post(self, config: Mapping[str, Any], review: Object) -> Any:
        session = self._session = self._session or aiohttp.ClientSession()
        problem = ""
        for url, server_name in self._addresses(config):
            try:
                async with (
                    asyncio.timeout(ANSWER_SECONDS),
                    session.post(
                        url,
                        data=orjson.dumps(review),
                        headers=HEADERS,
                        ssl=_context(config.get("caBundle") or ""),
                        server_hostname=server_name,
                        allow_redirects=False,
                    ) as response,
                ):
                    body = await response.read()
                    if response.status >= 300:
                        raise WebhookError(f'Post "{url}": status {response.status}')
                    return orjson.loads(body)
            except aiohttp.ClientConnectorError as error:
                problem = problem or f'Post "{url}": {error}'
            except TimeoutError:
                text = f'Post "{url}": no response within {ANSWER_SECONDS:g} s'
                raise WebhookError(text) from None
            except (aiohttp.ClientError, ValueError) as error:
                raise WebhookError(f'Post "{url}": {error}') from error
        raise WebhookError(problem)

    def _addresses(self, config: Mapping[str, Any]) -> Iterator[tuple[str, str | None]]:
        """Yield the URLs to try, each with the expected TLS server name if that differs from the
        host.
        """
        service = config.get("service")
        if service is None:
            yield config["url"], None
            return
        namespace, name = service["namespace"], service["name"]
        address, port = self._cluster_ip(namespace, name), service.get("port") or HTTPS
        if not address:
            raise WebhookError(f'service "{name}" not found')
        path = (service.get("path") or "").lstrip("/")
        for each in (port, port + HIGH_PORT_OFFSET)[: 2 if port < 1024 else 1]:
            yield f"https://{address}:{each}/{path}", f"{name}.{namespace}.svc"


@lru_cache(maxsize=64)
def _context(bundle: str) -> ssl.SSLContext:
    """Return a TLS context that trusts only the `caBundle`, or the system's CAs if it is empty."""
    return verifying_context(cadata=base64.b64decode(bundle).decode())
