"""What is written to streams goes out together, in order, and all of it."""

import asyncio

import pytest

from podling.controlplane.apiserver.frontends.stream_sink import StreamSink, WriteCoalescer
from tests.waiting import until


class Wire(asyncio.Transport):
    """Keeps every write apart."""

    def __init__(self) -> None:
        super().__init__()
        self.writes: list[bytes] = []

    def write(self, data: bytes | bytearray | memoryview) -> None:
        self.writes.append(bytes(data))

    def is_closing(self) -> bool:
        return False

    def get_write_buffer_size(self) -> int:
        return 0


async def drained() -> None:
    """The peer has taken everything."""


def sink(wire: Wire, coalescer: WriteCoalescer, *, chunked: bool = True) -> StreamSink:
    return StreamSink(wire, drained, coalescer, chunked=chunked)


@pytest.mark.parametrize(("chunked", "sent"), [(True, b"6\r\nabcdef\r\n"), (False, b"abcdef")])
async def test_what_is_written_at_once_is_sent_at_once(chunked: bool, sent: bytes) -> None:
    wire, coalescer = Wire(), WriteCoalescer()
    one = sink(wire, coalescer, chunked=chunked)
    for piece in (b"abc", b"", b"def"):
        one.write(piece)
    assert (wire.writes, one.buffered) == ([], 6)
    await asyncio.sleep(0)
    assert (wire.writes, one.buffered) == ([sent], 0)


async def test_every_sink_is_flushed_and_again_after_a_rest() -> None:
    wires, coalescer = [Wire() for _ in range(50)], WriteCoalescer()
    sinks = [sink(wire, coalescer, chunked=False) for wire in wires]
    for number in range(10):
        for one in sinks:
            one.write(b"%d" % number)
        if number % 3 == 0:
            await asyncio.sleep(0)
    await until(lambda: not any(one.buffered for one in sinks), "all is written")
    assert {b"".join(wire.writes) for wire in wires} == {b"0123456789"}


async def test_draining_sends_what_is_held() -> None:
    wire = Wire()
    one = sink(wire, WriteCoalescer(), chunked=False)
    one.write(b"abc")
    await one.drain()
    assert wire.writes == [b"abc"]
    await asyncio.sleep(0)
    assert wire.writes == [b"abc"]
