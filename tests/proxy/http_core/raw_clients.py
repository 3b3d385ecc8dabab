"""Raw HTTP/1.1 requests, and an HTTP/2 client that works frame by frame."""

import asyncio
import re

import h2.config
import h2.connection
import h2.events

GET = b"GET / HTTP/1.1\r\nHost: a\r\n"
POST = b"POST / HTTP/1.1\r\nHost: a\r\n"
CHUNKED = POST + b"Transfer-Encoding: chunked\r\n\r\n"
CLOSE = b"Connection: close\r\n\r\n"


def statuses(received):
    return [int(code) for code in re.findall(rb"HTTP/1\.1 (\d{3}) ", received)]


class Client:
    def __init__(self, reader, writer):
        self.reader, self.writer = reader, writer
        self.h2 = h2.connection.H2Connection(
            h2.config.H2Configuration(validate_outbound_headers=False)
        )
        self.h2.initiate_connection()
        self.h2.increment_flow_control_window(1 << 30)

    def begin(self, path="/", *headers, method="GET", end=True, host="a"):
        number = self.h2.get_next_available_stream_id()
        fields = [(":method", method), (":scheme", "http"), (":authority", host), (":path", path)]
        self.h2.send_headers(number, [*fields, *headers], end_stream=end)
        return number

    def flush(self):
        self.writer.write(self.h2.data_to_send())

    async def response(self, number):
        """Return the status and the body; the status is None if the stream is reset."""
        status, body = None, b""
        while True:
            self.flush()
            data = await self.reader.read(1 << 16)
            assert data
            for event in self.h2.receive_data(data):
                if getattr(event, "stream_id", 0) != number:
                    continue
                if isinstance(event, h2.events.ResponseReceived):
                    status = int(dict(event.headers)[b":status"])
                elif isinstance(event, h2.events.DataReceived):
                    body += event.data
                    self.h2.acknowledge_received_data(event.flow_controlled_length, number)
                elif isinstance(event, h2.events.StreamEnded):
                    return status, body
                elif isinstance(event, h2.events.StreamReset):
                    return None, body


async def read_head(connection):
    """Read the head of a message from a socket, and nothing after it."""
    head = b""
    while not head.endswith(b"\r\n\r\n"):
        byte = await asyncio.get_running_loop().sock_recv(connection, 1)
        assert byte, head
        head += byte
    return head


async def switch_protocols(client, accept):
    """Upgrade a client's socket, and return it with the endpoint's, which `accept` gives."""
    upgrade = b"Connection: upgrade\r\nUpgrade: websocket\r\n\r\n"
    client.send(GET + upgrade)
    await read_head(server := await accept())
    server.send(b"HTTP/1.1 101 Switching Protocols\r\n" + upgrade)
    assert statuses(await read_head(client)) == [101]
    return client, server
