import asyncio
import socket

from podling.programs.adapters.storage_socket.frame_writer import FrameWriter
from podling.programs.adapters.storage_socket.messages import FrameReader, Kind


async def test_a_full_batch_is_sent_at_once_and_the_rest_after_the_pass() -> None:
    loop = asyncio.get_running_loop()
    near, far = socket.socketpair()
    far.setblocking(False)
    _, stream = await asyncio.open_unix_connection(sock=near)
    writer, reader = FrameWriter(stream.transport, batch_max=2), FrameReader()
    with far:
        for call in range(3):
            writer.write(call, Kind.GET, b"")
        first, rest = far.recv(1024), await loop.sock_recv(far, 1024)
        stream.close()
        await stream.wait_closed()
    assert [[frame.call for frame in reader.feed(data)] for data in (first, rest)] == [[0, 1], [2]]
