"""Fetches pages, each on a new connection, and waits until a steady load is answered.

Poll with these functions, not with urllib itself. Its errors hold their connection, and one that is
dropped without being closed fails whichever test runs when it is collected.
"""

import contextlib
import ssl
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator
from http.client import HTTPException

from tests.waiting import eventually


def fetch(url: str, timeout: float = 30, post: bytes | None = None) -> str:
    """The body of a page, by a connection of its own."""
    return _read(urllib.request.urlopen, url, post, timeout)


def fetch_directly(
    request: str | urllib.request.Request, tls: ssl.SSLContext | None = None, timeout: float = 10
) -> str:
    """Like `fetch`, past any proxy that the test has set."""
    handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls)
    return _read(urllib.request.build_opener(*handlers).open, request, None, timeout)


def _read(opening, *arguments) -> str:
    try:
        with opening(*arguments) as response:
            body: bytes = response.read()
    except urllib.error.HTTPError as error:
        error.close()  # It holds the connection.
        raise
    return body.decode()


class Load:
    """A client that asks again and again, each time by a new connection."""

    def __init__(self, url: str) -> None:
        self._url = url
        self._stop = threading.Event()
        self.answered = 0
        self.failures: list[str] = []

    @contextlib.contextmanager
    def running(self, clients: int = 4) -> Iterator[Load]:
        threads = [threading.Thread(target=self._run) for _ in range(clients)]
        for thread in threads:
            thread.start()
        try:
            yield self
        finally:
            self._stop.set()
            for thread in threads:
                thread.join()

    def reaches(self, answers: int) -> None:
        """Wait until so many requests in all have been answered."""
        eventually(
            lambda: self.answered >= answers, 60, lambda: f"{answers} answers: {self.failures}"
        )

    def _run(self) -> None:
        while not self._stop.is_set():
            try:
                fetch(self._url)
                self.answered += 1
            except (OSError, HTTPException, ValueError) as error:
                self.failures.append(repr(error))
