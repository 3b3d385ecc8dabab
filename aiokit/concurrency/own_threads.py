"""An executor for calls that may never return, such as those to a network file system."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Executor, Future
from typing import Any


class OwnThreads(Executor):
    """Runs each call in a new daemon thread, so that it holds up neither others nor the exit.

    Callers limit the number of threads, for example by not repeating a call that is still running.
    """

    def submit[T](self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        future: Future[T] = Future()

        def run() -> None:
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(fn(*args, **kwargs))
                except BaseException as error:  # noqa: BLE001 - the future passes it on
                    future.set_exception(error)

        threading.Thread(target=run, daemon=True).start()
        return future


def in_own_thread[*A, T](function: Callable[[*A], T], *arguments: *A) -> asyncio.Future[T]:
    """Call a function in a thread that ends with it, so that no idle thread is left behind."""
    return asyncio.get_running_loop().run_in_executor(OwnThreads(), function, *arguments)
