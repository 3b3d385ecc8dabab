"""Notes what happens to the current request deep inside the server, for its metrics."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from msgspec import Struct

from podling.kube.objects.errors import ApiError


class Account(Struct):
    """What one request's status and duration do not tell."""

    waited: float = 0.0
    """Seconds spent on webhooks and in queues, which the server's latency objective leaves out."""
    open_waits: int = 0
    waiting_since: float = 0.0
    is_terminated: bool = False


current: ContextVar[Account] = ContextVar("account")


@contextmanager
def waiting() -> Iterator[None]:
    """Count the time inside as waiting. Waits that overlap count once."""
    account = current.get(Account())
    loop = asyncio.get_running_loop()
    if not account.open_waits:
        account.waiting_since = loop.time()
    account.open_waits += 1
    try:
        yield
    finally:
        account.open_waits -= 1
        if not account.open_waits:
            account.waited += loop.time() - account.waiting_since


def terminated(error: ApiError) -> ApiError:
    """Return `error`, noting that the server ends the request with it to protect itself."""
    current.get(Account()).is_terminated = True
    return error
