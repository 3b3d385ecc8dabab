"""The transfers that go on after their request was answered, and that yield to any other."""

import asyncio
import contextlib
from collections.abc import Callable, Collection, Iterator
from typing import Final

from podling.controlplane.controllers.storage.copies.disks import Order
from podling.operate.volumes.replication import messages

RETRY_SECONDS: Final = 0.25


class Following:
    """The following transfers of one side of a machine. Each holds the locks of its volumes."""

    def __init__(self) -> None:
        self.orders: dict[str, Order] = {}
        """By the name of each of their volumes."""
        self._ends: dict[str, Callable[[], None]] = {}

    def add(self, order: Order, end: Callable[[], None]) -> None:
        for name in messages.names_in(order):
            self.orders[name], self._ends[name] = order, end

    def remove(self, order: Order) -> None:
        for name in messages.names_in(order):
            if self.orders.get(name) is order:
                del self.orders[name], self._ends[name]

    def end(self, names: Collection[str]) -> None:
        for name in list(names):
            if order := self.orders.get(name):
                self._ends[name]()
                self.remove(order)

    @contextlib.contextmanager
    def ended(self, names: Collection[str]) -> Iterator[None]:
        """End the transfers of these volumes, and any that begin to follow during the block."""
        timer: asyncio.TimerHandle

        def end() -> None:
            nonlocal timer
            self.end(names)
            timer = asyncio.get_running_loop().call_later(RETRY_SECONDS, end)

        end()
        try:
            yield
        finally:
            timer.cancel()
