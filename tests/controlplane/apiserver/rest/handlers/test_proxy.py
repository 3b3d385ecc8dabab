"""HTTP through `/proxy` to servers behind the API server."""

import base64
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web
from yarl import URL

from podling.controlplane.apiserver.authentication import web_socket_tokens
from podling.controlplane.apiserver.request import bodies, routes
from podling.controlplane.apiserver.rest.handlers import proxy_targets
from podling.controlplane.apiserver.rest.handlers.proxy_targets import ProxyName, Target
from podling.kube.objects.errors import ApiError
from tests.controlplane.apiserver.api import PODS
from tests.controlplane.apiserver.server import Certificates, running_server
from tests.manifests import pod

POD = {"spec": {"containers": [{}, {"ports": [{"containerPort": 81}]}]}, "status": {"podIP": "::1"}}
PORTS = [{"port": 80, "name": "web", "targetPort": 8080}, {"port": 82}]
SERVICE = {"metadata": {"name": "s"}, "spec": {"ports": PORTS}}
SLICE = {
    "ports": [{"name": "web", "port": 8080}],
    "endpoints": [
        {"addresses": ["10.0.0.1"], "conditions": {"ready": False}},
        {"addresses": ["10.0.0.2"], "conditions": {"ready": True}},
        {"addresses": ["10.0.0.3"]},
    ],
}


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("a", ProxyName("a")),
        ("a:80", ProxyName("a", port="80")),
        ("https:a:", ProxyName("a", "https")),
        (":a:web", ProxyName("a", port="web")),
        ("ftp:a:1", None),
        (":80", None),
        ("a:b:c:d", None),
    ],
)
def test_names(text: str, name: ProxyName | None) -> None:
    if name is not None:
        assert proxy_targets.parse_name(text) == name
        return
    with pytest.raises(ApiError, match="invalid request"):
        proxy_targets.parse_name(text)


@pytest.mark.parametrize(
    ("path", "tail"),
    [
        ("/api/v1/namespaces/proxy/pods/a/proxy", ""),
        ("/api/v1/namespaces/proxy/pods/a/proxy/", "/"),
        ("/api/v1//namespaces/n/pods/a/proxy/b%2Fc//d/", "/b%2Fc//d/"),
        ("/api/v1/nodes/a/proxy/b", "/b"),
    ],
)
def test_the_rest_of_the_path_stays_as_it_is(path: str, tail: str) -> None:
    assert proxy_targets.raw_tail(path, routes.parse("GET", path, {})) == tail


def test_ports() -> None:
    assert proxy_targets.of_pod(POD, ProxyName("a")).url == "http://[::1]:81"
    assert proxy_targets.of_pod(POD, ProxyName("a", "https", "5")).url == "https://[::1]:5"
    ready = [Target("http", host, 8080) for host in ("10.0.0.2", "10.0.0.3")]
    for port in ("80", "web"):
        assert proxy_targets.of_service(SERVICE, [SLICE], ProxyName("s", port=port)) == ready
    for port, text in (("81", "no service port 81"), ("82", "no endpoints"), ("", "no endpoints")):
        with pytest.raises(ApiError, match=text):
            proxy_targets.of_service(SERVICE, [SLICE], ProxyName("s", port=port))


async def answer(request: web.Request) -> web.StreamResponse:
    """Describes the request, or echoes over a WebSocket."""
    if request.headers.get("Upgrade"):
        socket = web.WebSocketResponse()
        await socket.prepare(request)
        await socket.send_str(await socket.receive_str())
        return socket
    if request.path == "/echo":
        echo = web.StreamResponse()
        await echo.prepare(request)
        async for piece in request.content.iter_any():
            await echo.write(piece)
        return echo
    if request.path == "/login":
        moved = web.Response(status=302, headers={"Location": "/home"})
        moved.headers.add("Set-Cookie", "a=1; Path=/")
        moved.headers.add("Set-Cookie", "b=2")
        return moved
    if request.path == "/host":
        return web.Response(status=302, headers={"Location": f"/{request.host}"})
    if request.path == "/compressed":
        compressed = web.json_response({"a": 1})
        compressed.enable_compression(web.ContentCoding.gzip)
        return compressed
    if request.path == "/page":
        return web.Response(text='<a href="/b">b</a>', content_type="text/html")
    reported = [request.method, request.raw_path, (await request.read()).decode()]
    reported += [request.headers.get(name, "") for name in ("Authorization", "Cookie")]
    return web.Response(status=418, text=" ".join(reported), headers={"X-Own": "1"})


@pytest.fixture
async def proxied(tmp_path: Path) -> AsyncIterator[aiohttp.ClientSession]:
    """An administrator's session, and a pod `a` with `answer` at its first port."""
    app = web.Application()
    app.router.add_route("*", "/{tail:.*}", answer)
    runner = web.AppRunner(app)
    await runner.setup()
    certificates = Certificates(tmp_path)
    async with AsyncExitStack() as stack:
        stack.push_async_callback(runner.cleanup)
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        server = await stack.enter_async_context(running_server(certificates))
        connector = aiohttp.TCPConnector(ssl=certificates.client_context("admin"))
        async with aiohttp.ClientSession(server.url, connector=connector) as session:
            made = pod("a")
            made["spec"]["containers"][0]["ports"] = [{"containerPort": runner.addresses[0][1]}]
            assert (await session.post(PODS, json=made)).status == 201
            status = {"status": {"podIP": "127.0.0.1", "podIPs": [{"ip": "127.0.0.1"}]}}
            headers = {"Content-Type": "application/merge-patch+json"}
            patched = await session.patch(f"{PODS}/a/status", json=status, headers=headers)
            assert patched.status == 200, await patched.text()
            yield session


async def test_every_method_and_a_web_socket(proxied: aiohttp.ClientSession) -> None:
    for method in ("GET", "POST", "PUT", "PATCH", "DELETE"):
        path = URL(f"{PODS}/a/proxy/b%2Fc?d=%20&d=e", encoded=True)
        headers = {"Authorization": "Basic x", "Cookie": "y=z", "Accept": "text/html"}
        data = None if method == "GET" else b"body"
        async with proxied.request(method, path, data=data, headers=headers) as reply:
            reported = f"{method} /b%2Fc?d=%20&d=e {'' if data is None else 'body'}  y=z"
            assert (reply.status, await reply.text(), reply.headers["X-Own"]) == (
                418,
                reported,
                "1",
            )
    async with proxied.ws_connect(f"{PODS}/a/proxy/") as socket:
        await socket.send_str("hello")
        assert await socket.receive_str() == "hello"


async def test_what_is_in_the_path_and_the_query_is_for_the_server_behind(
    proxied: aiohttp.ClientSession,
) -> None:
    for method, query in (("OPTIONS", ""), ("GET", "?watch=true&limit=x")):
        async with proxied.request(method, f"{PODS}/a/proxy/b{query}") as reply:
            assert (reply.status, await reply.text()) == (418, f"{method} /b{query}   ")


async def test_bodies_of_any_size_pass_both_ways(proxied: aiohttp.ClientSession) -> None:
    piece, count = b"x" * (1 << 20), 2 * bodies.MAX_BODY >> 20

    async def upload() -> AsyncIterator[bytes]:
        for _ in range(count):
            yield piece

    async with proxied.post(f"{PODS}/a/proxy/echo", data=upload()) as reply:
        assert len(await reply.read()) == count << 20


async def test_cookies_redirects_and_pages(proxied: aiohttp.ClientSession) -> None:
    async with proxied.get(f"{PODS}/a/proxy/login", allow_redirects=False) as reply:
        assert reply.headers.getall("Set-Cookie") == ["a=1; Path=/", "b=2"]
        assert (reply.status, reply.headers["Location"]) == (302, f"{PODS}/a/proxy/home")
    async with proxied.get(f"{PODS}/a/proxy/page", headers={"Accept": "text/html"}) as reply:
        assert await reply.text() == f'<a href="{PODS}/a/proxy/b">b</a>'


async def test_a_client_may_choose_a_pod_s_host_and_then_gets_its_links_unchanged(
    proxied: aiohttp.ClientSession,
) -> None:
    headers = {"Podling-Proxy-Host": "shop.example"}
    async with proxied.get(f"{PODS}/a/proxy/host", headers=headers, allow_redirects=False) as reply:
        assert reply.headers["Location"] == "/shop.example"
        assert reply.headers["Podling-Proxy-Host"] == "shop.example"


async def test_a_browser_shows_its_token_among_the_subprotocols(
    proxied: aiohttp.ClientSession,
) -> None:
    accounts = "/api/v1/namespaces/default/serviceaccounts"
    assert (await proxied.post(accounts, json={"metadata": {"name": "b"}})).status == 201
    issued = await proxied.post(f"{accounts}/b/token", json={"spec": {}})
    good = (await issued.json())["status"]["token"]
    url = str(issued.url.origin()) + f"{PODS}/a/proxy/"
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=False)) as browser:
        for token, status in (("none", 401), (good, 403)):  # known, but without rights
            encoded = base64.urlsafe_b64encode(token.encode()).decode().rstrip("=")
            protocols = (web_socket_tokens.PREFIX + encoded, "chat")
            with pytest.raises(aiohttp.WSServerHandshakeError) as refused:
                await browser.ws_connect(url, protocols=protocols)
            assert refused.value.status == status


async def test_a_path_without_a_slash_gets_one(proxied: aiohttp.ClientSession) -> None:
    async with proxied.get(f"{PODS}/a/proxy?b=c", allow_redirects=False) as reply:
        assert (reply.status, reply.headers["Location"]) == (301, f"{PODS}/a/proxy/?b=c")


async def test_an_unreachable_server_is_an_error(proxied: aiohttp.ClientSession) -> None:
    async with proxied.get(f"{PODS}/a:1/proxy/") as reply:
        assert (reply.status, (await reply.json())["reason"]) == (503, "ServiceUnavailable")


async def test_a_compressed_response_is_not_compressed_again(
    proxied: aiohttp.ClientSession,
) -> None:
    async with proxied.get(f"{PODS}/a/proxy/compressed") as reply:
        assert await reply.json() == {"a": 1}


async def test_a_service_leads_only_to_pods(proxied: aiohttp.ClientSession) -> None:
    """Otherwise the author of an EndpointSlice could reach all that the API server can."""
    spec = (await (await proxied.get(f"{PODS}/a")).json())["spec"]
    port = spec["containers"][0]["ports"][0]["containerPort"]
    services = "/api/v1/namespaces/default/services"
    slices = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
    await proxied.post(PODS, json=pod("elsewhere"))
    for name, status in (("a", 418), ("elsewhere", 503), ("missing", 503)):
        metadata = {"name": name, "labels": {"kubernetes.io/service-name": name}}
        await proxied.post(services, json={"metadata": metadata, "spec": {"ports": [{"port": 80}]}})
        endpoints = [{"addresses": ["127.0.0.1"], "targetRef": {"kind": "Pod", "name": name}}]
        content = {"addressType": "IPv4", "ports": [{"port": port}], "endpoints": endpoints}
        assert (await proxied.post(slices, json={"metadata": metadata, **content})).status == 201
        await proxied.get(slices)  # waits for the watch cache
        assert (await proxied.get(f"{services}/{name}/proxy/")).status == status
