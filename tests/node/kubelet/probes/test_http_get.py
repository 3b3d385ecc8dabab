"""What the client of probes sends, and what it makes of handwritten responses."""

import asyncio
import contextlib

import pytest

from podling.node.kubelet.probes import http_get
from podling.node.kubelet.probes.http_get import Response

OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = b"Transfer-Encoding: Chunked\r\n\r\n"
LONG = b"x" * 10240


async def exchange(response, path="", headers=None):
    """Return the lines that the server has received, and what the client has read."""
    lines = []

    async def serve(reader, writer):
        with contextlib.closing(writer):
            lines.extend((await reader.readuntil(b"\r\n\r\n")).decode().splitlines())
            writer.write(response)

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}{path}"
        return lines, await http_get.get(url, headers or {}, asyncio.get_running_loop().time() + 60)


@pytest.mark.parametrize(
    ("response", "status", "body"),
    [
        (b"HTTP/1.0  500\n\nbad", 500, b"bad"),
        (b"HTTP/1.1 103 Hints\r\nLocation: /a\r\n\r\n" + OK + b"\r\n", 200, b""),
        *((b"HTTP/1.1 %d\nContent-Length: 5\n\n" % code, code, b"") for code in (101, 204, 304)),
        (OK + b"A: b\r\n folded\r\n\r\nok", 200, b"ok"),
        (OK + b"Content-Length: 2\r\n" * 2 + b"\r\nokay", 200, b"ok"),
        (OK + b"Content-Length: 0\r\n\r\nok", 200, b""),
        (OK + b"Content-Length: 3\r\n\r\nok", 200, None),
        (OK + CHUNKED + b"1;a;b\r\no\r\n10\r\n" + LONG[:16] + b"\r\n0\r\n", 200, b"o" + LONG[:16]),
        (OK + CHUNKED + b"2\r\nok\r\n", 200, None),
        (b"HTTP/1.0 200 OK\r\n" + CHUNKED + b"ok", 200, b"ok"),
    ],
)
async def test_a_response_is_read_as_go_reads_it(response, status, body):
    assert (await exchange(response))[1] == Response(status, "", body)


@pytest.mark.parametrize("head", [b"\n", b"Content-Length: 99999\n\n", CHUNKED + b"1\nx\nffff\n"])
async def test_only_the_beginning_of_a_long_body_is_needed(head):
    assert (await exchange(OK + head + LONG + b"more"))[1].body == LONG


@pytest.mark.parametrize(
    ("response", "reason"),
    [
        (OK, "EOF"),
        (b"ok\n\n", "malformed HTTP"),
        (OK + b"ok\n\n", "headers"),
        (OK + b"Transfer-Encoding: gzip\n\n", "encoding"),
        (OK + b"Content-Length: -1\n\n", "Content-Length"),
        (OK + b"Content-Length: 1\nContent-Length: 2\n\nok", "Content-Length"),
    ],
)
async def test_a_malformed_head_fails(response, reason):
    with pytest.raises(ValueError, match=reason):
        await exchange(response)


@pytest.mark.parametrize(("path", "sent"), [("", "/"), ("/a b/%41:?c=d", "/a%20b/%41:?c=d")])
async def test_a_request_has_its_path_and_each_value_of_its_headers(path, sent):
    headers = {"A": [" 1 ", "2"], "Host": ["shop"]}
    lines, response = await exchange(b"HTTP/1.1 302\nLOCATION: /a:b\n\n", path, headers)
    assert lines == [f"GET {sent} HTTP/1.1", "Host: shop", "A: 1", "A: 2", ""]
    assert response.location == "/a:b"


async def test_a_header_may_be_long_but_all_of_them_have_ten_mebibytes():
    line = b"A:" + b"x" * (2**20 - 2) + b"\n"
    assert (await exchange(OK + line * 10 + b"\nok"))[1].body == b"ok"
    with pytest.raises(ValueError, match="oversized"):
        await exchange(OK + line * 10 + b":\n\n")
