"""The `/proxy` subresource of pods, Services and nodes: an HTTP proxy to what runs there.

Requests and responses are streamed unchanged, except that hop-by-hop headers and the client's
credentials are not forwarded. Links that would bypass the proxy are rewritten (`proxied_links`).
"""

from collections.abc import AsyncIterator, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from http import HTTPStatus
from random import Random
from typing import Protocol
from urllib.parse import quote, urlsplit

from msgspec import structs

from podling.controlplane.apiserver.heavy_work import HeavyWork
from podling.controlplane.apiserver.registry.registry import Registry
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, Body, Sink
from podling.controlplane.apiserver.request.options import ListOptions
from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.rest.handlers import connect_admission, proxy_targets, streams
from podling.controlplane.apiserver.rest.handlers.logs import LogStream
from podling.controlplane.apiserver.rest.handlers.proxied_links import ProxiedLinks
from podling.controlplane.apiserver.rest.handlers.proxy_targets import ProxyName, Target
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.watch_cache.object_lists import ObjectLists
from podling.kube.kinds import ENDPOINT_SLICE, NODE, POD
from podling.kube.objects import errors, pod_proxy
from podling.kube.objects.endpoint_slices import SERVICE_NAME_LABEL
from podling.kube.objects.meta import Object
from podling.traffic import http_upgrade
from podling.traffic.http_upgrade import Upgrade, UpgradeError
from podling.traffic.ports.low_ports import actual_port

PAGE_MAX = 1 << 20
"""The size in bytes of the largest HTML page whose links are rewritten."""
BYTES_OF_A_VALUE = 32
KEPT_HERE = frozenset(
    (
        "authorization",
        "connection",
        "expect",
        "host",
        "keep-alive",
        "proxy-authenticate",
        "proxy-authorization",
        "proxy-connection",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
    )
)
"""The hop-by-hop and credential headers, which are not forwarded."""


class ProxiedAnswer(LogStream, Protocol):
    """The response of a proxy backend."""

    headers: Mapping[str, str]
    """The response headers, with lowercase names."""
    cookies: tuple[str, ...]
    """The values of the response's `Set-Cookie` headers."""


class ProxyClient(Protocol):
    """The HTTP client for the backends of `/proxy`."""

    def forward(
        self,
        method: str,
        target: Target,
        path: str,
        headers: Mapping[str, str],
        body: AsyncIterator[bytes] | None,
    ) -> AbstractAsyncContextManager[ProxiedAnswer]:
        """Send a request to a backend. Raises OSError if it does not respond.

        `path` includes the query, and is percent-encoded.
        """

    async def forward_upgrade(
        self, method: str, target: Target, path: str, headers: Mapping[str, str]
    ) -> Upgrade:
        """Send an upgrade request to a backend. Raises UpgradeError."""


class RestProxy:
    """Implements `/proxy`. Failures other than the backend's own response raise ApiError."""

    def __init__(
        self,
        registry: Registry,
        lists: ObjectLists,
        catalogue: Catalogue,
        client: ProxyClient,
        rng: Random,
        heavy: HeavyWork,
    ) -> None:
        self._registry = registry
        self._lists = lists
        self._catalogue = catalogue
        self._client = client
        self._rng = rng
        self._heavy = heavy

    async def handle(
        self, http: ApiRequest, route: Route, resource: Resource, body: Body | None
    ) -> ApiResponse:
        """Admit a request and forward it to its backend. An unread `body` is streamed."""
        tail = proxy_targets.raw_tail(http.path, route)
        options = {"path": tail}
        warnings = await connect_admission.admit(self._registry, http, route, resource, options)
        if (path := options["path"] or "") != tail:  # A webhook has changed it.
            tail = "/" + quote(str(path).removeprefix("/"), safe="/%")
        response = await self._forward(http, route, resource, body, tail)
        return connect_admission.with_warnings(response, warnings)

    async def _forward(
        self, http: ApiRequest, route: Route, resource: Resource, body: Body | None, tail: str
    ) -> ApiResponse:
        wanted = proxy_targets.parse_name(route.name)
        kv = await self._registry.get(resource, route.namespace, wanted.name)
        target = await self._target(encoded.load(resource.kind, kv), resource, wanted)
        target = replace(target, port=actual_port(target.host, target.port))
        query = f"?{http.raw_query}" if http.raw_query else ""
        if not tail and http.method in ("GET", "HEAD"):
            # Relative links in the answer lead to the server behind only if the path ends so.
            headers = {"Location": f"{http.path}/{query}"}
            return ApiResponse(HTTPStatus.MOVED_PERMANENTLY, headers=headers)
        headers = {
            name: value for name, value in http.headers.items() if _is_forwarded_header(name)
        }
        path = f"{tail or '/'}{query}"
        if http_upgrade.is_upgrade(http.headers):
            return await self._upgrade(http, target, path, headers)
        hosts = frozenset({urlsplit(target.url).netloc})
        links = ProxiedLinks(http.path.removesuffix(tail), http.header("host"), hosts)
        if "text/html" in http.header("accept"):
            headers.pop("accept-encoding", None)  # a page is read here for its links
        headers["x-forwarded-uri"] = http.path
        if host := headers.pop(pod_proxy.HOST, "") if resource.kind == POD else "":
            headers["host"] = host
        sent = None
        if http.body or "content-length" in headers or "transfer-encoding" in http.headers:
            sent = body.pieces() if body is not None else _whole(http.body)
        opened = self._client.forward(http.method, target, path, headers, sent)
        return await self._answered(http, target, opened, None if host else links)

    async def _target(self, obj: Object, resource: Resource, wanted: ProxyName) -> Target:
        if resource.kind == POD:
            return proxy_targets.of_pod(obj, wanted)
        if resource.kind == NODE:
            return proxy_targets.of_node(obj, wanted)
        slices = self._catalogue.of(ENDPOINT_SLICE)
        options = ListOptions(
            label_selector=f"{SERVICE_NAME_LABEL}={wanted.name}", resource_version="0"
        )
        page = await self._lists.page(slices, obj["metadata"]["namespace"], options)
        found = [encoded.load(ENDPOINT_SLICE, entry.key_value()) for entry in page.entries]
        targets = proxy_targets.of_service(obj, found, wanted)
        self._rng.shuffle(targets)
        for target in targets:
            if await self._is_pod(obj["metadata"]["namespace"], target):
                return target
        raise errors.ServiceUnavailable(f'no endpoints available for service "{wanted.name}"')

    async def _is_pod(self, namespace: str, target: Target) -> bool:
        """Return whether the endpoint's pod has that address, since an EndpointSlice can name
        any.
        """
        try:
            entry = await self._lists.one(self._catalogue.of(POD), namespace, target.pod, 0)
        except errors.NotFound:
            return False
        return {"ip": target.host} in entry.decode().get("status", {}).get("podIPs", ())

    async def _upgrade(
        self, http: ApiRequest, target: Target, path: str, headers: Mapping[str, str]
    ) -> ApiResponse:
        headers = {**headers, **http_upgrade.passed(http.headers)}
        headers.pop("content-length", None)
        try:
            upgrade = await self._client.forward_upgrade(http.method, target, path, headers)
        except UpgradeError as error:
            raise _unreachable(target, error) from error
        if upgrade.accepted:
            return streams.joined(upgrade)
        upgrade.connection.writer.close()
        return ApiResponse(upgrade.status, upgrade.body.encode(), content_type="text/plain")

    async def _answered(
        self,
        http: ApiRequest,
        target: Target,
        opened: AbstractAsyncContextManager[ProxiedAnswer],
        links: ProxiedLinks | None,
    ) -> ApiResponse:
        """There are no `links` to rewrite if the client has chosen the pod's `Host`."""
        try:
            answer = await opened.__aenter__()
        except (OSError, TimeoutError) as error:
            raise _unreachable(target, error) from error
        kept = {name: value for name, value in answer.headers.items() if _is_forwarded_header(name)}
        for name in ("content-length", "set-cookie"):
            kept.pop(name, None)
        content_type = kept.pop("content-type", "application/octet-stream")
        if links is None:
            kept[pod_proxy.HOST] = http.header(pod_proxy.HOST)
        elif "location" in kept:
            kept["location"] = links.url(kept["location"])
        response = ApiResponse(
            answer.status, content_type=content_type, headers=kept, cookies=answer.cookies
        )
        if http.method == "HEAD" or answer.status in (204, 304):
            await opened.__aexit__(None, None, None)
            return response
        pieces = answer.pieces()
        if links and content_type.startswith("text/html") and "content-encoding" not in kept:
            pieces = self._rewritten(pieces, links)

        async def write(sink: Sink) -> None:
            try:
                async for piece in pieces:
                    sink.write(piece)
                    await sink.drain()
            except OSError, TimeoutError:
                sink.abort()  # The head has been sent: only aborting can signal it.
            finally:
                await opened.__aexit__(None, None, None)

        return structs.replace(response, stream=write)

    async def _rewritten(
        self, pieces: AsyncIterator[bytes], links: ProxiedLinks
    ) -> AsyncIterator[bytes]:
        """Yield an HTML page with rewritten links. A page longer than PAGE_MAX stays unchanged."""
        page = bytearray()
        async for piece in pieces:
            page += piece
            if len(page) > PAGE_MAX:
                yield bytes(page)
                page.clear()
                async for rest in pieces:
                    yield rest
        yield await self._heavy.run(len(page) // BYTES_OF_A_VALUE, links.page, bytes(page))


async def _whole(body: bytes) -> AsyncIterator[bytes]:
    yield body


def _is_forwarded_header(name: str) -> bool:
    return name not in KEPT_HERE and not name.startswith("impersonate-")


def _unreachable(target: Target, error: BaseException) -> errors.ApiError:
    text = str(error) or type(error).__name__
    return errors.ServiceUnavailable(f"error trying to reach service: {target.url}: {text}")
