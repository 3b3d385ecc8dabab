"""Webhooks that fail, and what is said about them."""

import asyncio
import socket

import pytest

from podling.operate.alerts import delivery, messages
from tests.inbox import SECRET

MESSAGE = messages.for_test("vm1")


@pytest.mark.parametrize(
    ("status", "why"),
    [(200, ""), (500, "it answered 500"), (307, "it answered 307, and redirects are not followed")],
)
async def test_only_a_2xx_response_counts_as_a_delivered_alert(inbox, status, why):
    inbox.status = status
    assert await delivery.call(inbox.url, MESSAGE) == why
    assert len(inbox.messages) + inbox.refused == 1


async def test_the_error_for_an_unreachable_webhook_does_not_reveal_its_url():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}/{SECRET}"
        assert await delivery.call(url, MESSAGE, 0.05) == "it did not answer within 0.05 s"
    assert await delivery.call(url, MESSAGE) == "the connection failed: Connection refused"


@pytest.mark.parametrize(
    "url", ["", "hooks.test/a", "ftp://a/", "http://", "http://a:x/", "http://[/", "http://a/\n"]
)
def test_a_webhook_that_is_not_a_valid_http_url_is_refused(url):
    assert not delivery.is_valid(url)


async def test_a_proxy_without_a_scheme_is_used_with_its_password(monkeypatch):
    heard = asyncio.Future()

    async def refuse(reader, writer):
        heard.set_result(await reader.readuntil(b"\r\n\r\n"))
        writer.close()

    async with await asyncio.start_server(refuse, "127.0.0.1", 0) as proxy:
        monkeypatch.setenv("HTTPS_PROXY", f"a:b@127.0.0.1:{proxy.sockets[0].getsockname()[1]}")
        monkeypatch.setenv("NO_PROXY", "other.test")
        why = await delivery.call("https://hooks.test/", MESSAGE)
    assert heard.done(), why
    assert heard.result().startswith(b"CONNECT hooks.test:443 ")
    assert b"Proxy-Authorization: Basic YTpi" in heard.result()
