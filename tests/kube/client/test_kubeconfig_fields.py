"""Each field of client-go's schema is honored, or refused by its name."""

import asyncio
import contextlib
import json

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from podling.kube.client import kubeconfig
from podling.kube.client.kubeconfig import KubeconfigError
from podling.kube.client.transport import HttpRequest, TransportError
from tests.kube.authority import Authority
from tests.kube.client.kubeconfigs import parse, plugin

EXTENSION = {"name": "client.authentication.k8s.io/exec", "extension": {"audience": "a"}}
TOKEN = """echo '{"status": {"token": "t"}}'"""


@pytest.mark.parametrize(
    ("cluster", "user", "name"),
    [
        ({}, {"as": "bob"}, "as"),
        ({}, {"as-uid": "1"}, "as-uid"),
        ({}, {"as-groups": ["staff"]}, "as-groups"),
        ({}, {"as-user-extra": {"why": ["test"]}}, "as-user-extra"),
        ({}, {"password": "sesame"}, "password"),
        ({}, {"auth-provider": {"name": "oidc"}}, "auth-provider"),
        ({}, plugin(TOKEN, interactiveMode="Always"), "interactiveMode"),
        ({"extensions": [EXTENSION]}, plugin(TOKEN, provideClusterInfo=True), EXTENSION["name"]),
        ({"proxy-url": "socks5://me:sesame@127.0.0.1:1"}, {}, "proxy-url"),
        ({"proxy-url": "http://me:sesame@127.0.0.1:port"}, {}, "proxy-url"),
        ({"proxy-url": "http://"}, {}, "proxy-url"),
        (
            {"insecure-skip-tls-verify": True, "certificate-authority-data": "YQ=="},
            {},
            "insecure-skip-tls-verify",
        ),
    ],
)
def test_what_is_not_honored_is_refused(cluster, user, name):
    with pytest.raises(KubeconfigError, match=f" {name} ") as caught:
        parse(cluster, user)
    assert "sesame" not in str(caught.value)


def test_a_plugin_is_told_about_the_cluster_if_it_asks(tmp_path):
    cluster = {"tls-server-name": "api", "certificate-authority-data": "YQ=="}
    script = f'echo "$KUBERNETES_EXEC_INFO" >{tmp_path}/told; {TOKEN}'
    parse(cluster, plugin(script, provideClusterInfo=True))
    told = json.loads((tmp_path / "told").read_text())["spec"]["cluster"]
    assert told == cluster | {"server": "https://127.0.0.1:6443/"}


def test_a_plugin_beside_a_kubeconfig_in_the_working_directory_is_found(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "sign-in").symlink_to("/bin/sh")
    assert parse({}, plugin(TOKEN, command="./sign-in")).token == "t"


@contextlib.asynccontextmanager
async def proxy(port, heads):
    """Yield the address of a proxy that knows one password, and leads every tunnel to `port`."""

    async def relay(reader, writer):
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            while piece := await reader.read(4096):
                writer.write(piece)

    async def serve(reader, writer):
        heads.append(head := (await reader.readuntil(b"\r\n\r\n")).decode())
        if "Proxy-Authorization: Basic bWU6c2VzYW1l" not in head:
            writer.write(b"HTTP/1.1 407 No\r\nContent-Length: 0\r\n\r\n")
            writer.close()
            return
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        await asyncio.gather(relay(reader, far_writer), relay(far_reader, writer))

    async with asyncio.TaskGroup() as tasks:
        server = await asyncio.start_server(lambda *e: tasks.create_task(serve(*e)), "127.0.0.1")
        async with server:
            yield f"127.0.0.1:{server.sockets[0].getsockname()[1]}"


async def test_requests_go_through_the_proxy_which_never_sees_the_token(tmp_path):
    async def respond(request):
        return web.Response(text=request.headers["Authorization"])

    async def get(url):
        cluster = {"server": f"https://127.0.0.1:{server.port}", "proxy-url": url}
        cluster["certificate-authority"] = str(authority.ca)
        certificate, key = map(str, authority.issue("me"))
        user = {"token": "my-token", "client-certificate": certificate, "client-key": key}
        transport = kubeconfig.transport(parse(cluster, user))
        try:
            return (await transport.request(HttpRequest("GET", "/"), timeout=60)).body
        finally:
            await transport.close()

    heads = []
    authority = Authority(tmp_path)
    server = RawTestServer(respond)
    await server.start_server(ssl=authority.server())
    async with server, proxy(server.port, heads) as address:
        assert await get(f"http://me:sesame@{address}") == b"Bearer my-token"
        with pytest.raises(TransportError, match="407") as caught:
            await get(f"http://me:mistyped@{address}")
    assert "mistyped" not in str(caught.value)
    assert "my-token" not in "".join(heads)
