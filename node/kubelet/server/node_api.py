"""The kubelet's HTTPS server, which serves logs, streams and metrics.

    GET /containerLogs/NAMESPACE/POD/CONTAINER?follow=&tailLines=&sinceSeconds=&timestamps=&…
    /exec, /attach, /portForward, /run    streams into a pod (see `stream_handlers`)
    GET /pods                the pods on this node, as a PodList
    GET /runningpods/        the pods in the runtime, with their running containers
    GET /stats/summary       the resource usage of the node and its pods
    GET /metrics             the metrics of this process, for Prometheus
    GET /metrics/resource    the resource usage, for Prometheus
    GET /metrics/cadvisor    the same in detail, under cAdvisor's names
    GET /metrics/probes      the results of the containers' probes
    GET /metrics/slis        the result of /healthz, for Prometheus
    GET /traffic             what the node's proxies carry, for `podling ui`
    GET /observations        the ports of its pods and their failed calls, for `podling status`
    GET /projectLogs         the kept logs of a project (see `kube.objects.kept_logs`)
    GET /healthz             ok

A caller needs a client certificate in the group `system:masters`, as the API server has, or a
token, which can open some of the paths (`token_access`). Any certificate from the cluster's CA
opens /healthz.
"""

import asyncio
import ssl
from collections.abc import AsyncGenerator, Awaitable, Callable, Container
from contextlib import aclosing
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

import msgspec
import orjson
from aiohttp import web
from prometheus_client import CollectorRegistry, Gauge

from podling.aiokit.monitoring import metrics_text
from podling.aiokit.tls.tls_contexts import serving_context
from podling.aiokit.web.anonymous_peers import AnonymousLimits
from podling.aiokit.web.web_server import WebServer
from podling.kube import component_metrics
from podling.kube.objects import kept_logs, observations
from podling.kube.objects.meta import Object
from podling.node.kubelet.cri.runtime_client import RuntimeCallError
from podling.node.kubelet.logs.container_logs import ContainerLogs, LogRequestError
from podling.node.kubelet.planning.runtime_status import PodRuntime
from podling.node.kubelet.planning.static_pod import is_static
from podling.node.kubelet.server.stream_handlers import StreamHandlers
from podling.node.kubelet.server.token_access import TokenAccess
from podling.node.kubelet.stats.stats_provider import StatsProvider

GROUP = "system:masters"
REQUEST_LINE_MAX = 256 << 10
"""The longest request line in bytes; the query of an exec holds the whole command."""
REFUSALS = {
    401: "Unauthorized",
    403: f"Forbidden: needs a certificate of group {GROUP}, or a token authorized for this path",
    503: "cannot verify the token: the API server is unavailable",
}

type ProjectLogs = Callable[[kept_logs.Request], AsyncGenerator[bytes]]


@dataclass(frozen=True, slots=True)
class NodeApiConfig:
    """The certificates, port and limits of the kubelet API."""

    certificate: Path
    key: Path
    client_authority: Path
    """The CA bundle that verifies client certificates."""
    port: int
    """The port to listen on; 0 picks a free one."""
    revoked_groups: Container[str] = frozenset()
    """Client certificates with one of these groups are refused; the set may grow."""
    anonymous: AnonymousLimits = field(default_factory=AnonymousLimits)
    traffic: Callable[[float], object] | None = None
    observations: Callable[[], Awaitable[object]] | None = None
    project_logs: ProjectLogs | None = None


class NodeApi:
    """The kubelet API server. `start` takes the address to listen on."""

    def __init__(
        self,
        config: NodeApiConfig,
        logs: ContainerLogs,
        streams: StreamHandlers,
        pods: Callable[[], list[Object]],
        stats: StatsProvider,
        tokens: TokenAccess,
        metrics: CollectorRegistry | None = None,
    ) -> None:
        """`metrics` is the process's registry, to which a gauge of the number of pods is added."""
        self._config = config
        self._logs = logs
        self._streams = streams
        self._pods = pods
        self._stats = stats
        self._tokens = tokens
        self._registry = metrics or CollectorRegistry()
        desired = Gauge(
            "kubelet_desired_pods", "Pods bound to this node.", ("static",), registry=self._registry
        )
        desired.labels("").set_function(lambda: sum(not is_static(pod) for pod in pods()))
        desired.labels("true").set_function(lambda: sum(map(is_static, pods())))
        self.port = config.port
        """The port that the node API listens on, once started."""

    @cached_property
    def _server(self) -> WebServer:
        """Built at the start, which a hollow node never needs."""
        return WebServer(self._runner(), self._config.anonymous)

    async def start(self, address: str) -> None:
        """Listen on `address`; OSError if that is not possible."""
        self.port = await self._server.start(address, self._config.port, self._tls())

    async def stop(self) -> None:
        await self._server.stop()

    def _runner(self) -> web.AppRunner:
        app = web.Application(middlewares=[self._authorize])
        app.router.add_get("/healthz", _healthz)
        app.router.add_get("/pods", self._list_pods)
        app.router.add_get("/runningpods{slash:/?}", self._running_pods)
        app.router.add_get("/stats/summary", self._stats_summary)
        app.router.add_get("/metrics", self._metrics)
        app.router.add_get("/metrics/{kind:resource|cadvisor}", self._usage_metrics)
        app.router.add_get("/metrics/probes", self._probe_metrics)
        app.router.add_get("/metrics/slis", _health_metrics)
        app.router.add_get("/traffic", self._traffic)
        app.router.add_get(observations.PATH, self._observations)
        app.router.add_get("/containerLogs/{namespace}/{pod}/{container}", self._container_logs)
        app.router.add_get(kept_logs.PATH, self._project_logs)
        self._streams.add_to(app.router)
        return web.AppRunner(
            app,
            access_log=None,
            handler_cancellation=True,
            shutdown_timeout=1.0,
            max_line_size=REQUEST_LINE_MAX,
        )

    def _tls(self) -> ssl.SSLContext:
        config = self._config
        return serving_context(
            config.certificate, config.key, config.client_authority, ssl.CERT_OPTIONAL
        )

    @web.middleware
    async def _authorize(self, request: web.Request, handler: Any) -> web.StreamResponse:
        status = await self._check(request)
        if status != 200:
            return web.Response(status=status, text=REFUSALS[status])
        self._server.anonymous.authenticated(request)
        response: web.StreamResponse = await handler(request)
        return response

    async def _check(self, request: web.Request) -> int:
        """Authenticate and authorize a request, and return the resulting HTTP status."""
        groups = _groups(request)
        if any(group in self._config.revoked_groups for group in groups or ()):
            return 401
        if groups is not None and (GROUP in groups or request.path == "/healthz"):
            return 200
        scheme, _, token = request.headers.get("Authorization", "").partition(" ")
        if request.method == "GET" and scheme.lower() == "bearer" and token.strip():
            return await self._tokens.check(token.strip(), request.path)
        return 401 if groups is None else 403

    async def _list_pods(self, request: web.Request) -> web.Response:
        return _pod_list(self._pods())

    async def _running_pods(self, request: web.Request) -> web.Response:
        return _pod_list([_as_pod(each) for each in self._stats.running_pods()])

    async def _stats_summary(self, request: web.Request) -> web.Response:
        try:
            body = await self._stats.summary()
        except RuntimeCallError as error:
            return web.Response(status=500, text=f"cannot get statistics: {error}")
        return web.Response(body=orjson.dumps(body), content_type="application/json")

    async def _traffic(self, request: web.Request) -> web.Response:
        if self._config.traffic is None:
            raise web.HTTPNotFound(text="this kubelet runs without a proxy")
        body = orjson.dumps(self._config.traffic(asyncio.get_running_loop().time()))
        return web.Response(body=body, content_type="application/json")

    async def _observations(self, request: web.Request) -> web.Response:
        if self._config.observations is None:
            raise web.HTTPNotFound(text="this kubelet runs without a proxy")
        body = orjson.dumps(await self._config.observations())
        return web.Response(body=body, content_type="application/json")

    async def _metrics(self, request: web.Request) -> web.Response:
        measured = await self._stats.kubelet_metrics()
        return _scraped(metrics_text.render(self._registry) + measured.encode())

    async def _probe_metrics(self, request: web.Request) -> web.Response:
        return _scraped(metrics_text.render(self._stats.probes))

    async def _usage_metrics(self, request: web.Request) -> web.Response:
        detailed = request.match_info["kind"] == "cadvisor"
        render = self._stats.cadvisor_metrics if detailed else self._stats.resource_metrics
        try:
            body = (await render()).encode()
        except RuntimeCallError as error:
            return web.Response(status=500, text=f"cannot get statistics: {error}")
        return _scraped(body)

    async def _container_logs(self, request: web.Request) -> web.StreamResponse:
        names = request.match_info
        try:
            options = self._logs.options(request.query)
            log = self._logs.find(
                names["namespace"], names["pod"], names["container"], previous=options.previous
            )
        except LogRequestError as error:
            return web.Response(status=error.status, text=str(error))
        return await _streamed(request, self._logs.read(log, options))

    async def _project_logs(self, request: web.Request) -> web.StreamResponse:
        if self._config.project_logs is None:
            raise web.HTTPNotFound(text="this kubelet keeps no logs of projects")
        try:
            asked = msgspec.json.decode(request.query.get("request", ""), type=kept_logs.Request)
        except msgspec.DecodeError as error:
            raise web.HTTPBadRequest(text=f"bad request for logs: {error}") from None
        return await _streamed(request, self._config.project_logs(asked))


async def _streamed(request: web.Request, pieces: AsyncGenerator[bytes]) -> web.StreamResponse:
    response = web.StreamResponse(headers={"Content-Type": "text/plain"})
    response.enable_chunked_encoding()
    await response.prepare(request)
    async with aclosing(pieces):
        async for piece in pieces:
            await response.write(piece)
    await response.write_eof()
    return response


async def _health_metrics(request: web.Request) -> web.Response:
    return _scraped(metrics_text.render(component_metrics.health_checks({"healthz": {"ping": ""}})))


def _scraped(body: bytes) -> web.Response:
    return web.Response(body=body, headers={"Content-Type": metrics_text.CONTENT_TYPE})


def _pod_list(pods: list[Object]) -> web.Response:
    body = {"kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": pods}
    return web.Response(body=orjson.dumps(body), content_type="application/json")


def _as_pod(runtime: PodRuntime) -> Object:
    containers = [{"name": each.name, "image": each.image} for each in runtime.running]
    return {
        "metadata": {"name": runtime.name, "namespace": runtime.namespace, "uid": runtime.uid},
        "spec": {"containers": containers},
    }


async def _healthz(request: web.Request) -> web.Response:
    return web.Response(text="ok")


def _groups(request: web.Request) -> set[str] | None:
    """Return the groups (organizations) of the client's certificate; None if it presented none."""
    transport = request.transport
    certificate = transport.get_extra_info("peercert") if transport is not None else None
    if not certificate:
        return None
    subject = certificate.get("subject", ())
    return {value for part in subject for key, value in part if key == "organizationName"}
