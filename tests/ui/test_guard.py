"""Who may reach the server of `podling ui`."""

import asyncio
from subprocess import PIPE

import aiohttp
import pytest
from yarl import URL

from podling.kube.client.kubeconfig import Kubeconfig
from podling.tools.ui import server, session
from podling.tools.ui.redaction import redacted
from tests import abilities
from tests.ports import free_ports


@pytest.fixture
async def links():
    nowhere = Kubeconfig(f"http://127.0.0.1:{free_ports(1)[0]}")
    async with (
        session.opened(nowhere, None) as opened,
        server.serving(opened, 0, read_only=True) as serving,
    ):
        yield serving


async def status(url, method="GET", **headers):
    async with aiohttp.request(method, url, headers=headers, allow_redirects=False) as response:
        assert "default-src 'none'" in response.headers["Content-Security-Policy"]
        return response.status


async def test_every_path_needs_the_token(links):
    base = links.page.rsplit("/", 2)[0]
    assert [await status(links.page + path) for path in ("", "main.js")] == [200, 200]
    for path in ("/", "/main.js", "/query/about", f"/{'a' * 32}/", "/é/"):
        assert await status(base + path) == 403


async def test_the_link_for_the_browser_works_once(links):
    assert [await status(links.once), await status(links.once)] == [302, 403]


@pytest.mark.ci
@abilities.needs(abilities.OTHER_USERS)
async def test_another_user_cannot_take_the_link_for_the_browser(links):
    """It is in the browser's arguments, and the browser takes a while to start."""
    url = URL(links.once)
    script = f"exec 3<>/dev/tcp/{url.host}/{url.port}; cat >&3; head -1 <&3"
    other = await asyncio.create_subprocess_exec(
        "setpriv", "--reuid=65534", "bash", "-c", script, stdin=PIPE, stdout=PIPE, cwd="/"
    )
    request = f"GET {url.path} HTTP/1.1\r\nHost: {url.host}:{url.port}\r\n\r\n"
    response, _ = await other.communicate(request.encode())
    assert [response.split()[1], await status(links.once)] == [b"403", 302]


async def test_other_hosts_and_origins_are_refused(links):
    assert await status(links.page, Host="localhost:9") == 200
    assert await status(links.page, Host="localhost") == 200  # Browsers leave out port 80.
    assert await status(links.page, Host="rebound.example:80") == 403
    assert await status(links.page, Origin="http://127.0.0.1:9") == 403
    assert await status(f"{links.page}action/kill", "POST") == 403
    assert await status(f"{links.page}feed/cluster", Upgrade="websocket") == 403


def test_a_secret_keeps_only_its_keys():
    metadata = {"name": "a", "annotations": {"last-applied": "hunter2"}}
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": metadata,
        "data": {"key": "hunter2"},
    }
    assert "hunter2" not in str(redacted(secret)) and "key" in redacted(secret)["data"]
    assert secret["data"] == {"key": "hunter2"}
