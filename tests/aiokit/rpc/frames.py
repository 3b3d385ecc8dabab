"""A gRPC client that works frame by frame, and sends whatever headers it is given."""

import asyncio
import contextlib

import h2.config
import h2.connection
import h2.events
import h2.settings

from podling.aiokit.rpc import framing


class FrameClient:
    def __init__(self, reader, writer, window):
        self.reader = reader
        self.writer = writer
        self.events = []
        self.h2 = h2.connection.H2Connection(
            h2.config.H2Configuration(
                validate_outbound_headers=False, normalize_outbound_headers=False
            )
        )
        self.h2.initiate_connection()
        self.h2.update_settings({h2.settings.SettingCodes.INITIAL_WINDOW_SIZE: window})

    def ask(self, path, *fields, body=None, end=True, authority="a", **options):
        number = self.h2.get_next_available_stream_id()
        head = {":method": "POST", ":scheme": "http", ":path": path, ":authority": authority}
        head["content-type"] = "application/grpc"
        self.h2.send_headers(number, [*head.items(), *fields], **options)
        self.h2.send_data(number, body or framing.frame(b"a"), end_stream=end)
        return number

    async def read(self):
        self.writer.write(self.h2.data_to_send())
        data = await asyncio.wait_for(self.reader.read(1 << 16), 120)
        assert data, "the connection was closed"
        self.events += self.h2.receive_data(data)

    def of(self, number):
        return [each for each in self.events if getattr(each, "stream_id", 0) == number]

    async def event(self, number, *kinds):
        while not (found := [each for each in self.of(number) if isinstance(each, kinds)]):
            await self.read()
        return found[0]

    async def fields(self, number):
        """Wait for the end of a call, and return its headers and trailers."""
        await self.event(number, h2.events.StreamEnded, h2.events.StreamReset)
        return dict(pair for each in self.of(number) for pair in getattr(each, "headers", ()))


@contextlib.asynccontextmanager
async def connected(port, window=65535):
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    with contextlib.closing(writer):
        yield FrameClient(reader, writer, window)
