"""Visitors on every machine that upload to the site of `project`, and remember what it took."""

import contextlib
import itertools
import threading
import time
import urllib.request
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException

from tests.e2e.waiting import fetch_directly
from tests.machines.failover.project import SITE_PORT
from tests.machines.lan import Machine
from tests.waiting import wait_for

PACE = 0.3
PATIENCE = 5


class Visitors:
    def __init__(self, machines: Sequence[Machine]) -> None:
        self.acknowledged: set[int] = set()
        self._last_served = {each.name: 0.0 for each in machines}
        """When each machine's latest successful request was sent."""
        self._machines = machines
        self._numbers = itertools.count(1)
        self._done = threading.Event()

    @contextlib.contextmanager
    def uploading(self) -> Iterator[None]:
        with ThreadPoolExecutor(len(self._machines)) as threads:
            running = [threads.submit(self._keep_uploading, each) for each in self._machines]
            try:
                yield
            finally:
                self._done.set()
            for each in running:
                each.result()

    def wait_until_served(
        self, machines: Iterable[Machine], describe: Callable[[], str], seconds: float
    ) -> None:
        names, now = [each.name for each in machines], time.monotonic()
        wait_for(
            lambda: all(self._last_served[name] > now for name in names),
            seconds,
            lambda: f"an upload through each of {names}\n{describe()}",
        )

    def _keep_uploading(self, machine: Machine) -> None:
        while not self._done.wait(PACE):
            number, sent = next(self._numbers), time.monotonic()
            url = f"http://{machine.address}:{SITE_PORT}/{number}"
            with contextlib.suppress(OSError, HTTPException):
                request = urllib.request.Request(url, method="POST")
                machine.call(fetch_directly, request, None, PATIENCE)
                self.acknowledged.add(number)
                self._last_served[machine.name] = sent
