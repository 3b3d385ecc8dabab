"""Forwards a local port to a pod through the API server, from a thread of the test's process."""

import asyncio
import contextlib
import selectors
import socket
import threading
from collections.abc import Awaitable, Iterator
from http import HTTPStatus

import aiohttp

from podling.aiokit.concurrency.tasks import TaskSet
from podling.cluster.clients.admin_client import AdminClient
from podling.kube.client import port_forwarding
from podling.kube.client.port_forwarding import PROTOCOL

HANDSHAKE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Protocol": PROTOCOL}
CLOSE_SECONDS = 5.0


@contextlib.contextmanager
def forwarding(api: AdminClient, path: str) -> Iterator[int]:
    """Yield a port on 127.0.0.1 whose connections go to `path`, a pod's `portforward`.

    If the block fails after a connection could not be forwarded, its error says why.
    """
    stopping, failures = asyncio.Event(), list[BaseException]()
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        selectors.DefaultSelector() as selector,
        contextlib.closing(asyncio.SelectorEventLoop(selector)) as loop,
    ):
        serving = _until_closed(_serve(listener, api, path, stopping, failures), selector)
        thread = threading.Thread(target=loop.run_until_complete, args=(serving,), daemon=True)
        port = listener.getsockname()[1]
        thread.start()
        try:
            try:
                yield port
            finally:
                loop.call_soon_threadsafe(stopping.set)
                thread.join()
        except Exception as error:
            for failure in failures[:1]:
                error.add_note(f"The port-forward failed: {_failure_details(failure, api, path)}")
            raise


def _failure_details(failure: BaseException, api: AdminClient, path: str) -> object:
    """Return a failure's details. A refused handshake is repeated, as aiohttp drops its body."""
    if isinstance(failure, aiohttp.WSServerHandshakeError):
        with contextlib.suppress(OSError), contextlib.closing(api.connect()) as connection:
            connection.request("GET", path, headers=HANDSHAKE)
            if (response := connection.getresponse()).status >= HTTPStatus.BAD_REQUEST:
                return response.read().decode(errors="replace")
    return failure


async def _until_closed(serving: Awaitable[None], selector: selectors.BaseSelector) -> None:
    """Serve, and then let TLS connections finish closing, for which aiohttp does not wait."""
    own = len(selector.get_map())
    await serving
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(CLOSE_SECONDS):
            while len(selector.get_map()) > own:  # noqa: ASYNC110 - there is no event for this
                await asyncio.sleep(0.005)
    await asyncio.sleep(0)


async def _serve(
    listener: socket.socket,
    api: AdminClient,
    path: str,
    stopping: asyncio.Event,
    failures: list[BaseException],
) -> None:
    connector = aiohttp.TCPConnector(ssl=api.tls, limit=0)
    async with aiohttp.ClientSession(connector=connector) as session, TaskSet("forward") as tasks:

        async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with contextlib.closing(writer):
                try:
                    await _relay(session, api.url + path, reader, writer)
                except (OSError, aiohttp.ClientError) as error:
                    failures.append(error)

        def accepted(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            tasks.spawn(relay(reader, writer), name="connection")

        with contextlib.closing(await asyncio.start_server(accepted, sock=listener)):
            await stopping.wait()


async def _relay(
    session: aiohttp.ClientSession,
    url: str,
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
) -> None:
    with contextlib.suppress(ConnectionError):
        async with session.ws_connect(url, protocols=[PROTOCOL]) as pod:
            await port_forwarding.relay(pod, reader, writer)
