"""Uploads without a length, slow transfers, interim responses and half-closed connections."""

import asyncio
import http.client
import socket
from functools import partial

import h2.events
import pytest

from podling.proxy.http_core import limits
from podling.proxy.http_core.table import Match, PathChange, PathType, Protocol, Rewrite, Timeouts
from tests.proxy.certificates import self_signed, trusting
from tests.proxy.http_core.raw_clients import CHUNKED, CLOSE, GET, POST, Client, statuses
from tests.proxy.http_core.rig import HOST, never, rule, to
from tests.waiting import until

DONE = b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ndone"
UPGRADE = b"Connection: upgrade\r\nUpgrade: tcp\r\n\r\n"
SWITCHED = b"HTTP/1.1 101 OK\r\n" + UPGRADE
HINTS = b"HTTP/1.1 103 Early Hints\r\nlink: </a.css>\r\n\r\n"


async def answer_first_chunk(reader, writer):
    await reader.readuntil(b"hi\r\n")
    writer.write(DONE)


@pytest.mark.parametrize(
    ("size", "framing"), [(1000, "content-length"), (1001, "transfer-encoding")]
)
async def test_an_upload_gets_a_length_up_to_the_limit(rig, monkeypatch, size, framing):
    monkeypatch.setattr(limits, "UPLOAD_BYTES", 1000)
    await rig.endpoint()
    rig.serve()
    seen = await rig.echoed("/", "POST", data=b"a" * size, chunked=True, expect100=True)
    assert seen["headers"].keys() & {"content-length", "transfer-encoding"} == {framing}
    assert (seen["body"], rig.forwarding.held_bytes) == ("a" * size, 0)


async def test_large_uploads_are_streamed_while_others_use_up_the_memory(rig):
    await rig.endpoint()
    rig.serve()
    rig.forwarding.held_bytes = limits.UPLOADS_BYTES
    for size, has_length in ((10, True), (100_000, False)):
        seen = await rig.echoed("/", "POST", data=b"a" * size, chunked=True)
        assert ("content-length" in seen["headers"], len(seen["body"])) == (has_length, size)


async def test_a_client_that_waits_for_a_response_in_the_middle_of_its_upload_gets_it(rig):
    await rig.scripted(answer_first_chunk)
    rig.set_limits(upload=0.01)
    rig.serve()
    assert statuses(await rig.send(CHUNKED + b"2\r\nhi\r\n")) == [200]


async def test_the_mesh_streams_an_upload_that_never_pauses(rig):
    await rig.scripted(answer_first_chunk)
    rig.serve(transparent=True)
    _, writer = await rig.connect()
    writer.write(CHUNKED)
    await until(lambda: writer.write(b"2\r\nhi\r\n") or rig.finished, "the endpoint responds")
    assert rig.finished[0].status == 200


@pytest.mark.parametrize(
    ("streams", "content_type"), [(True, b"text/plain"), (False, b"application/grpc-web")]
)
async def test_a_known_stream_is_not_held_at_all(rig, streams, content_type):
    await rig.scripted(answer_first_chunk)
    rig.set_limits(upload=3600)
    rig.serve(rule(streams_uploads=streams))
    head = CHUNKED.replace(POST, POST + b"Content-Type: %b\r\n" % content_type)
    assert statuses(await rig.send(head + b"2\r\nhi\r\n")) == [200]


async def test_early_hints_reach_the_clients_that_understand_them(rig):
    await rig.saying(HINTS + DONE)
    again, root = to("itself", protocol=Protocol.HTTP2), PathChange(PathType.EXACT, "/")
    rig.serve(rule(match=Match("/h2"), backends=(again,), rewrite=Rewrite(path=root)), rule())
    rig.add("itself", rig.number)
    for request in (GET, GET.replace(b" / ", b" /h2 ")):
        assert (await rig.send(request + CLOSE)).startswith(HINTS + b"HTTP/1.1 200")
    assert statuses(await rig.send(b"GET / HTTP/1.0\r\n\r\n")) == [200]


async def test_an_upgraded_client_can_finish_sending_and_still_receive(rig):
    async def shout(reader, writer):
        writer.write(SWITCHED)
        writer.write((await reader.read()).upper())

    await rig.scripted(shout)
    rig.serve()
    reader, writer = await rig.connect()
    writer.write(GET + UPGRADE + b"hello")
    writer.write_eof()
    assert (await reader.read()).endswith(b"\r\n\r\nHELLO")
    await until(lambda: rig.finished, "the request is over")


async def test_an_upgraded_endpoint_can_finish_sending_and_still_receive(rig):
    received = asyncio.Future()

    async def listen(reader, writer):
        writer.write(SWITCHED)
        writer.write_eof()
        received.set_result(await reader.read())

    await rig.scripted(listen)
    rig.serve()
    reader, writer = await rig.connect()
    writer.write(GET + UPGRADE)
    assert statuses(await reader.read()) == [101]
    writer.write(b"hello")
    writer.write_eof()
    assert await received == b"hello"
    await until(lambda: rig.finished, "the request is over")


@pytest.mark.parametrize(("response", "status"), [(DONE, 200), (b"", 499), (None, 499)])
async def test_in_the_mesh_the_endpoint_decides_what_a_half_close_means(rig, response, status):
    async def respond_late(reader, writer):
        await reader.read()
        writer.write(await never() if response is None else response)

    await rig.scripted(respond_late)
    rig.set_limits(half_closed=0.01 if response is None else 60)
    rig.serve(transparent=True)
    reader, writer = await rig.connect()
    writer.write(GET + b"\r\n")
    writer.write_eof()
    if response:
        assert (await reader.read()).endswith(b"done")
    await until(lambda: rig.finished, "the request is over")
    assert (rig.finished[0].status, rig.finished[0].attempts) == (status, 1)


PATIENCE = 2
"""Every timeout of the slow transfers, each of which takes twice as long."""


async def sip(read):
    """Read far too slowly for the kernel to ask the proxy for more, and return the amount."""
    amount = 0
    for _ in range(PATIENCE * 100):
        amount += len(await read(4096))
        await asyncio.sleep(0.02)
    return amount


def be_impatient(rig, **site):
    rig.set_limits(stall=PATIENCE, keep_alive=PATIENCE / 2, linger=0.1, sweep=0.1)
    rig.serve(rule(timeouts=Timeouts(idle=PATIENCE)), **site)


@pytest.mark.ci_root
@pytest.mark.parametrize("tls", [False, True])
async def test_a_slow_but_steady_download_is_not_cut(rig, tls):
    size, certificate = 20 << 20, self_signed("a")
    await rig.saying(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % size + bytes(size))
    be_impatient(rig, tls=tls, certificates={"": certificate})
    beside = partial(asyncio.get_running_loop().run_in_executor, None)

    # A stream would read far ahead, and then leave its socket alone for nearly the whole timeout.
    def request():
        client = socket.socket()
        client.settimeout(60)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        client.connect((HOST, rig.number))
        if tls:
            client = trusting(certificate).wrap_socket(client, server_hostname="a")
        with client:
            client.sendall(GET + CLOSE)
            response = http.client.HTTPResponse(client)
        response.begin()
        return response

    with await beside(request) as response:
        assert await sip(partial(beside, response.read)) + len(await beside(response.read)) == size


@pytest.mark.ci_root
async def test_an_endpoint_may_read_an_upload_slowly(rig):
    size = 20 << 20

    async def take(reader, writer):
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        await reader.readexactly(size - await sip(reader.read))
        writer.write(DONE)

    await rig.scripted(take)
    be_impatient(rig)
    request = POST + b"Content-Length: %d\r\n" % size + CLOSE + bytes(size)
    assert statuses(await rig.send(request)) == [200]


@pytest.mark.ci_root
@pytest.mark.parametrize("size", [100_000, 2 << 20])
async def test_an_http2_stream_lasts_while_its_window_opens(rig, size):
    await rig.saying(b"HTTP/1.1 200 OK\r\n\r\n" + bytes(size))
    be_impatient(rig)
    client = Client(*await rig.connect())
    number, received = client.begin(), 0
    for _ in range(PATIENCE * 20):
        client.h2.increment_flow_control_window(100, number)
        client.flush()
        for event in client.h2.receive_data(await client.reader.read(1 << 20)):
            received += len(event.data) if isinstance(event, h2.events.DataReceived) else 0
        await asyncio.sleep(0.1)
    client.h2.increment_flow_control_window(size, number)
    assert received + len((await client.response(number))[1]) == size


async def test_an_http2_stream_that_is_never_read_is_reset(rig):
    await rig.saying(b"HTTP/1.1 200 OK\r\n\r\n" + bytes(2 << 20))
    rig.set_limits(stall=0.05)
    rig.serve()
    client = Client(*await rig.connect())
    client.begin()
    client.flush()
    await until(lambda: rig.finished, "the request is over")
    assert rig.finished[0].problem
