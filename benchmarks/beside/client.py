"""The one HTTP client that drives both Podling and Kubernetes."""

import asyncio
import json
import re
from collections.abc import AsyncIterator, Iterable, Sequence
from typing import Any

JSON = "application/json"
MERGE = "application/merge-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
PROTOBUF = "application/vnd.kubernetes.protobuf"
PATIENCE = 300.0
POLL_SECONDS = 0.005

#: A method, a path, and optionally a body and its media type.
Request = tuple[Any, ...]


def encoded(body: object) -> bytes:
    """Return JSON without spaces, as Go's clients write it."""
    return body if isinstance(body, bytes) else json.dumps(body, separators=(",", ":")).encode()


class Connection:
    """An HTTP/1.1 connection with one request at a time."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer

    async def begin(
        self, method: str, path: str, body: object = b"", media: str = JSON
    ) -> tuple[int, int | None]:
        """Send a request. Return the response's status, and its length unless it is chunked."""
        data = encoded(body)
        self._writer.write(
            f"{method} {path} HTTP/1.1\r\nHost: cluster\r\nUser-Agent: beside\r\n"
            f"Accept: {media if media in (TABLE, PROTOBUF) else JSON}\r\nContent-Type: {media}\r\n"
            f"Content-Length: {len(data)}\r\n\r\n".encode()
            + data
        )
        head = await self._reader.readuntil(b"\r\n\r\n")
        length = re.search(rb"(?i)\ncontent-length: *(\d+)", head)
        return int(head[9:12]), int(length[1]) if length else None

    async def chunks(self) -> AsyncIterator[bytes]:
        while size := int(await self._reader.readline(), 16):
            yield (await self._reader.readexactly(size + 2))[:-2]
        await self._reader.readline()

    async def lines(self) -> AsyncIterator[bytes]:
        incomplete = b""
        async for chunk in self.chunks():
            *lines, incomplete = (incomplete + chunk).split(b"\n")
            for line in lines:
                yield line

    async def ask(self, *request: Any) -> tuple[int, bytes]:
        status, length = await self.begin(*request)
        if length is None:
            return status, b"".join([chunk async for chunk in self.chunks()])
        return status, await self._reader.readexactly(length)

    async def must(self, *request: Any) -> bytes:
        """Return the body of the response, which must be a success."""
        status, body = await self.ask(*request)
        if status >= 300:
            raise RuntimeError(f"{request[0]} {request[1]}: {status} {body[:400]!r}")
        return body

    async def until(self, wanted: int, *request: Any) -> None:
        """Repeat a request until it is answered with the status `wanted`."""
        async with asyncio.timeout(PATIENCE):
            while (await self.ask(*request))[0] != wanted:
                await asyncio.sleep(POLL_SECONDS)

    def stop_reading(self) -> None:
        self._writer.transport.pause_reading()  # type: ignore[attr-defined]

    def close(self) -> None:
        self._writer.transport.abort()


async def send_all(connections: Sequence[Connection], requests: Iterable[Request]) -> None:
    """Send each request on whichever connection is free."""
    waiting = iter(requests)

    async def work(connection: Connection) -> None:
        for request in waiting:
            await connection.must(*request)

    await asyncio.gather(*map(work, connections))
