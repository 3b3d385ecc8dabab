"""An aggregated API server on a real TLS socket, which answers what a test tells it to."""

import base64
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from aiohttp import web

from podling.cluster.identity.certificates import Subject
from podling.controlplane.apiserver.aggregation.front_proxy import FrontProxy
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import conditions
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.server import HOST, Certificates
from tests.waiting import until

GROUP = "wardle.example.com"
ROOT = f"/apis/{GROUP}/v1"
FLUNDERS = f"{ROOT}/namespaces/default/flunders"
FLUNDER = {
    "name": "flunders",
    "kind": "Flunder",
    "namespaced": True,
    "verbs": ["delete", "get", "list", "watch"],
}

Handler = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]


class Extension:
    """`answers` holds a JSON body or a handler for each path."""

    def __init__(self, folder: Path) -> None:
        self.certificates = Certificates(folder)
        self.certificates.issue("api", Subject("api", host_names=("api.default.svc",)))
        self.certificates.issue("proxy", Subject("front-proxy-client"))
        pem = self.certificates.path
        self.identity = FrontProxy(
            str(pem("proxy.crt")), str(pem("proxy.key")), pem("ca.crt").read_text()
        )
        self.answers: dict[str, Any] = {ROOT: {"resources": [FLUNDER]}}
        self.requests: list[web.BaseRequest] = []
        self.port = 0

    @asynccontextmanager
    async def serving(self) -> AsyncIterator[None]:
        server = web.Server(self._handle, handler_cancellation=True)
        runner = web.ServerRunner(server, shutdown_timeout=0.01)
        await runner.setup()
        context = self.certificates.server_context("api")
        await web.TCPSite(runner, HOST, self.port, ssl_context=context).start()
        self.port = runner.addresses[0][1]
        try:
            yield
        finally:
            await runner.cleanup()

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        self.requests.append(request)
        answer = self.answers.get(request.path)
        if answer is None:
            return web.Response(status=404)
        return await answer(request) if callable(answer) else web.json_response(answer)

    def last(self, path: str) -> web.BaseRequest:
        return [each for each in self.requests if each.path == path][-1]

    def api_service(self, group: str = GROUP, version: str = "v1", **changes: Any) -> Object:
        spec = {
            "group": group,
            "version": version,
            "service": {"name": "api", "namespace": "default"},
            "caBundle": base64.b64encode(self.identity.client_ca.encode()).decode(),
            "groupPriorityMinimum": 2000,
            "versionPriority": 10,
        }
        return {"metadata": {"name": f"{version}.{group}"}, "spec": spec | changes}

    def endpoint_slice(self, *, ready: bool = True) -> Object:
        return {
            "metadata": {"name": "api", "labels": {"kubernetes.io/service-name": "api"}},
            "addressType": "IPv4",
            "endpoints": [{"addresses": [HOST], "conditions": {"ready": ready}}],
            "ports": [{"port": self.port}],
        }

    async def expose(self, client: Client) -> None:
        await client.create(kinds.SERVICE, service(), "default")
        await client.create(kinds.ENDPOINT_SLICE, self.endpoint_slice(), "default")

    async def register(self, client: Client, group: str = GROUP, version: str = "v1") -> None:
        self.answers.setdefault(f"/apis/{group}/{version}", {"resources": []})
        await client.create(kinds.API_SERVICE, self.api_service(group, version))
        await until_reason(client, "Passed", f"{version}.{group}")


def service(port: int = 443) -> Object:
    return {"metadata": {"name": "api"}, "spec": {"ports": [{"port": port}]}}


async def until_reason(client: Client, reason: str, name: str = f"v1.{GROUP}") -> str:
    """Wait for a reason of the condition Available, and return its message."""

    async def message() -> str:
        found = conditions.of(await client.get(kinds.API_SERVICE, name), "Available") or {}
        return found["message"] if found.get("reason") == reason else ""

    return await until(message)
