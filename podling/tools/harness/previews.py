"""Reports what a block of a test does to its cluster."""

import asyncio
import contextlib
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from podling.cluster.clients.admin_client import AdminClient
from podling.kube.client.client import Client
from podling.tools.judging import known_secrets
from podling.tools.preview import state
from podling.tools.preview.report import Report
from podling.tools.preview.secrecy import Secrecy

Connect = Callable[[], contextlib.AbstractAsyncContextManager[Client]]


def read(connect: Connect, namespace: str = "") -> state.State:
    """Return the objects of a cluster, or of one namespace. Raises ApiError or TransportError."""

    async def connected() -> state.State:
        async with connect() as client:
            return await state.read(client, namespace)

    with ThreadPoolExecutor(1) as thread:  # The calling thread may already run an event loop.
        return thread.submit(asyncio.run, connected()).result()


@contextlib.contextmanager
def recording(
    connect: Connect, api: AdminClient, settle: Callable[[], None], namespace: str
) -> Iterator[Report]:
    """Yield a report, and fill it when the block has ended and the cluster has settled."""
    settle()
    secrecy = Secrecy()
    secrecy.add(known_secrets.read(api))
    report, before = Report(), read(connect, namespace)
    yield report
    settle()
    after = read(connect, namespace)
    secrecy.add(known_secrets.read(api))
    report.fill(before, after, secrecy)
