"""What a real nginx passes, the proxy passes too, at the edge and in the mesh."""

import asyncio
import contextlib
import http.client
import io
import shutil
from types import SimpleNamespace
from typing import NamedTuple

import pytest

from tests.ports import free_ports
from tests.proxy.http_core.rig import HOST
from tests.waiting import until

OK = b"HTTP/1.1 200 OK\r\n"
HELLO = OK + b"Content-Length: 5\r\n\r\nhello"
CHUNKS = OK + b"Transfer-Encoding: chunked\r\n\r\n"
HEADERS = b"Host: a\r\nConnection: close\r\n"
UPLOAD = b"POST / HTTP/1.1\r\n" + HEADERS + b"Transfer-Encoding: chunked\r\n\r\n"
CONFIGURATION = """
daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log off;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .;
    scgi_temp_path .;
    server { listen %s:%d; location / { proxy_http_version 1.1; proxy_pass http://%s:%d; } }
}
"""


def asking(line):
    return line + b" HTTP/1.1\r\n" + HEADERS + b"\r\n"


class Case(NamedTuple):
    request: bytes = asking(b"GET /")
    response: bytes = HELLO
    line: bytes = b"GET /"
    """The method and target that the endpoint sees."""
    upload: bytes = b""
    """What the endpoint reads by `Content-Length`, as a WSGI application does."""
    status: int = 200
    body: bytes = b"hello"


def as_it_is(line):
    return Case(asking(line), line=line)


def uploading(chunks, upload):
    return Case(UPLOAD + chunks + b"0\r\n\r\n", line=b"POST /", upload=upload)


CASES = {
    "LIST": as_it_is(b"LIST /v1/secret"),
    "a method with a dash": as_it_is(b"VERSION-CONTROL /"),
    "a method of another protocol": as_it_is(b"DESCRIBE /"),
    "a method that begins like another": as_it_is(b"GETALL /"),
    "an unknown method with a body": Case(
        b"SCAN / HTTP/1.1\r\n" + HEADERS + b"Content-Length: 2\r\n\r\nhi", HELLO, b"SCAN /", b"hi"
    ),
    "UTF-8": as_it_is("GET /größe?q=日本".encode()),
    "Latin-1": as_it_is(b"GET /caf\xe9"),
    "unescaped punctuation": as_it_is(b'GET /a|b^[c]?q={"a":`<b>`}&100%'),
    "extra spaces": Case(b"GET  /  HTTP/1.1 \r\n" + HEADERS + b"\r\n"),
    "an empty line first": Case(b"\r\n" + asking(b"GET /")),
    "a request with bare LF": Case(asking(b"GET /").replace(b"\r", b"")),
    "a URL without a path": Case(asking(b"GET http://a?b/c"), line=b"GET /?b/c"),
    "odd headers": Case(b"GET / HTTP/1.1\r\nA:\r\nB:\xe9\tb\r\n" + HEADERS + b"\r\n"),
    "a chunked upload": uploading(b"2\r\nhe\r\n1;a=b\r\ny\r\n", b"hey"),
    "an empty chunked upload": uploading(b"", b""),
    "a large chunked upload": uploading(
        (b"10000\r\n" + bytes(1 << 16) + b"\r\n") * 8, bytes(1 << 19)
    ),
    "an upload with a space after a chunk size": uploading(b"2 \r\nhi\r\n", b"hi"),
    "a response with bare LF": Case(response=HELLO.replace(b"\r", b"")),
    "a space after a chunk size": Case(response=CHUNKS + b"5 \r\nhello\r\n0 \r\n\r\n"),
    "status 999": Case(response=HELLO.replace(b"200", b"999"), status=999),
    "no reason": Case(response=HELLO.replace(b" OK", b"")),
    "no reason and bare LF": Case(response=HELLO.replace(b" OK", b"").replace(b"\r", b"")),
    "an offer to upgrade": Case(
        response=HELLO.replace(OK, OK + b"Upgrade: h2\r\nConnection: Upgrade\r\n")
    ),
    "a body longer than its length": Case(response=HELLO + b"\r\n"),
    "status 304 with a length": Case(
        response=b"HTTP/1.1 304 Same\r\nContent-Length: 5\r\n\r\n", status=304, body=b""
    ),
}


class Endpoint:
    def __init__(self):
        self.response, self.seen = HELLO, []

    async def handle(self, reader, writer):
        with contextlib.closing(writer):
            line, *headers = (await reader.readuntil(b"\r\n\r\n")).split(b"\r\n")
            lengths = (one[15:] for one in headers if one.lower().startswith(b"content-length:"))
            upload = await reader.readexactly(int(next(lengths, 0)))
            self.seen.append((line.removesuffix(b" HTTP/1.1"), upload))
            writer.write(self.response)


@pytest.fixture
async def endpoint(rig):
    made = Endpoint()
    async with await asyncio.start_server(made.handle, HOST, 0) as server:
        made.port = rig.add("web", server.sockets[0].getsockname()[1])
        yield made


@pytest.fixture
async def nginx(endpoint, tmp_path):
    """Start nginx, and return its port."""
    (port,) = free_ports(1)
    (tmp_path / "nginx.conf").write_text(CONFIGURATION % (HOST, port, HOST, endpoint.port))
    command = "nginx", "-p", tmp_path, "-c", "nginx.conf", "-e", "stderr"
    process = await asyncio.create_subprocess_exec(*command)
    try:
        await until((tmp_path / "nginx.pid").exists, "nginx listens")
        yield port
    finally:
        process.kill()
        await process.wait()


async def check(case, endpoint, port):
    endpoint.response = case.response
    reader, writer = await asyncio.open_connection(HOST, port)
    with contextlib.closing(writer):
        writer.write(case.request)
        received = await reader.read()
    with http.client.HTTPResponse(SimpleNamespace(makefile=lambda _: io.BytesIO(received))) as got:
        got.begin()
        assert (got.status, got.read()) == (case.status, case.body)
    assert endpoint.seen == [(case.line, case.upload)]


@pytest.mark.parametrize("transparent", [False, True], ids=["edge", "mesh"])
@pytest.mark.parametrize("name", CASES)
async def test_the_proxy_passes(rig, endpoint, name, transparent):
    rig.set_limits(mesh_upload=60)
    rig.serve(transparent=transparent)
    await check(CASES[name], endpoint, rig.number)


@pytest.mark.skipif(not shutil.which("nginx"), reason="needs nginx")
@pytest.mark.parametrize("name", CASES)
async def test_nginx_passes(nginx, endpoint, name):
    await check(CASES[name], endpoint, nginx)


@pytest.mark.ci_root
async def test_unusual_requests_are_found_wherever_the_input_is_cut(rig, endpoint):
    endpoint.response = HELLO.replace(OK, OK + b"Connection: close\r\n")
    rig.serve()
    decoy = b"\r\n\r\nLIST /decoy HTTP/1.1\r\n\r\n"
    data = (
        b"LIST /1 HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%b"
        % (len(decoy) + 1, decoy + b".")
        + b"SCAN /2 HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
        + b"%x\r\n%b\r\n0\r\n\r\n" % (len(decoy), decoy)
        + b"GET /3 HTTP/1.1\r\nHost: a\r\n\r\n"
        + asking(b"LIST /4")
    )
    expected = [
        (b"LIST /1", decoy + b"."),
        (b"SCAN /2", decoy),
        (b"GET /3", b""),
        (b"LIST /4", b""),
    ]
    for cut in range(1, len(data)):
        reader, writer = await rig.connect()
        for part in (data[:cut], data[cut:]):
            writer.write(part)
            for _ in range(5):  # Let the proxy accept, and read this part alone.
                await asyncio.sleep(0)
        await reader.read()
        writer.close()
        assert endpoint.seen == expected, cut
        endpoint.seen.clear()
