"""A registry of the tests' own."""

import asyncio
import base64
import json
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from aiohttp import web

from podling.node.images.descriptors import digest_of
from tests.node.images.made_images import MadeImage


@dataclass(slots=True)
class TestRegistry:
    """The reading half of the OCI distribution API, with Docker's token authentication."""

    __test__ = False

    user: str = ""
    """`name:password` that pulls need; empty: none."""
    manifests: dict[str, bytes] = field(default_factory=dict)
    """By `repository:tag` and `repository@digest`."""
    blobs: dict[str, bytes] = field(default_factory=dict)
    requests: list[str] = field(default_factory=list)
    address: str = ""
    cuts_off: bool = False
    """It closes the connection in place of sending a blob."""
    intercept: Callable[[web.Request], Awaitable[web.StreamResponse | None]] | None = None
    """Sees every request first, and may answer it."""
    seen: list[web.Request] = field(default_factory=list)

    def count(self, method: str, part: str) -> int:
        return sum(each.method == method and part in each.path for each in self.seen)

    def push(self, name: str, made: MadeImage) -> str:
        """Serve an image as `repository:tag`; returns its full reference."""
        self.blobs |= made.blobs
        repository = name.partition(":")[0]
        self.manifests[name] = self.manifests[f"{repository}@{made.digest}"] = made.manifest
        return f"{self.address}/{name}"

    def application(self) -> web.Application:
        @web.middleware
        async def intercepting(request, handler):
            self.seen.append(request)
            answer = await self.intercept(request) if self.intercept else None
            return await handler(request) if answer is None else answer

        application = web.Application(middlewares=[intercepting])
        application.router.add_get("/token", self._token)
        application.router.add_get("/v2/{name:.+}/manifests/{wanted}", self._manifest)
        application.router.add_get("/v2/{name:.+}/blobs/{digest}", self._blob)
        return application

    async def _token(self, request: web.Request) -> web.Response:
        login = f"Basic {base64.b64encode(self.user.encode()).decode()}"
        if request.headers.get("Authorization") != login:
            raise web.HTTPUnauthorized
        return web.json_response({"token": f"may {request.query['scope']}"})

    def _check(self, request: web.Request) -> None:
        self.requests.append(request.path)
        scope = f"repository:{request.match_info['name']}:pull"
        if self.user and request.headers.get("Authorization") != f"Bearer may {scope}":
            realm = f'Bearer realm="http://{self.address}/token",service="test",scope="{scope}"'
            raise web.HTTPUnauthorized(headers={"WWW-Authenticate": realm})

    async def _manifest(self, request: web.Request) -> web.Response:
        self._check(request)
        name, wanted = request.match_info["name"], request.match_info["wanted"]
        found = self.manifests.get(f"{name}{'@' if ':' in wanted else ':'}{wanted}")
        if found is None:
            raise web.HTTPNotFound

        async def in_pieces() -> AsyncIterator[bytes]:
            """As over a real network."""
            for start in range(0, len(found), 32):
                yield found[start : start + 32]
                await asyncio.sleep(0)

        return web.Response(
            body=in_pieces(),
            content_type=json.loads(found)["mediaType"],
            headers={"Docker-Content-Digest": digest_of(found)},
        )

    async def _blob(self, request: web.Request) -> web.Response:
        self._check(request)
        found = self.blobs.get(request.match_info["digest"])
        if found is None:
            raise web.HTTPNotFound
        if self.cuts_off and request.transport:
            request.transport.close()
        if start := request.http_range.start:
            headers = {"Content-Range": f"bytes {start}-{len(found) - 1}/{len(found)}"}
            return web.Response(status=206, body=found[start:], headers=headers)
        return web.Response(body=found)


@asynccontextmanager
async def serving(tls: ssl.SSLContext | None = None) -> AsyncIterator[TestRegistry]:
    """An empty registry at a free port of this machine."""
    served = TestRegistry()
    runner = web.AppRunner(served.application())
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=tls).start()
    host, port = runner.addresses[0]
    served.address = f"{host}:{port}"
    yield served
    await runner.cleanup()
