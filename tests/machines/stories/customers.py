"""A steady load on the project in `shop`, which records every failure and acknowledgment."""

import contextlib
import itertools
import threading
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException

from tests.e2e.waiting import fetch_directly
from tests.machines.lan import Machine
from tests.waiting import eventually

SITE = "shop.localhost"
STORE = "store.shop.localhost"
PACE = 0.2
"""The seconds between the orders that go to one machine."""


def request(machine: Machine, host: str, path: str, method: str = "GET") -> str:
    """Ask a machine's Ingress. Only the cluster's own machines are served at these host names."""
    url = f"http://{machine.address}:10080{path}"
    asking = urllib.request.Request(url, headers={"Host": host}, method=method)
    return machine.call(fetch_directly, asking, None, 120)


class Customers:
    """One customer for each machine, who orders there again and again, and never retries."""

    def __init__(self, machines: list[Machine], host: str) -> None:
        """They visit the site's front page, and send their orders to `host`."""
        self._host = host
        self._acknowledged: dict[str, list[int]] = {each.name: [] for each in machines}
        self._failures: list[str] = []
        self._machines = machines
        self._numbers = itertools.count(1)
        self._done = threading.Event()

    @contextlib.contextmanager
    def ordering(self) -> Iterator[None]:
        with ThreadPoolExecutor(len(self._machines)) as threads:
            running = [threads.submit(self._keep_ordering, each) for each in self._machines]
            try:
                self.check_all_are_served()
                yield
            finally:
                self._done.set()
            for each in running:
                each.result()

    def check_all_are_served(self) -> None:
        before = {name: len(numbers) for name, numbers in self._acknowledged.items()}

        def have_new_orders() -> bool:
            assert not self._failures
            return all(len(self._acknowledged[name]) > count for name, count in before.items())

        eventually(have_new_orders, 120, lambda: "an order through each machine")

    def check_all_orders_are_stored(self) -> None:
        """Call this after the customers have stopped."""
        assert not self._failures
        stored = request(self._machines[0], SITE, "/orders").split()
        acknowledged = itertools.chain(*self._acknowledged.values())
        assert sorted(map(int, stored)) == sorted(acknowledged)

    def _keep_ordering(self, machine: Machine) -> None:
        while not self._done.wait(PACE):
            number = next(self._numbers)
            try:
                request(machine, SITE, "/")
                request(machine, self._host, f"/orders/{number}", "POST")
            except (OSError, HTTPException) as error:
                self._failures.append(f"order {number} through {machine.name}: {error!r}")
            else:
                self._acknowledged[machine.name].append(number)
