"""The leader as this replica knows it, and the subscribers to changes of it."""

import asyncio
from collections.abc import Callable

#: Called with whether this replica leads, and the term in which it does or no longer does.
OnLeadership = Callable[[bool, int], None]


class Leadership:
    """Tracks the current leader, and notifies subscribers and waiters when it changes."""

    def __init__(self) -> None:
        self.leader = 0
        """The leader's member ID; 0 if no leader is known."""
        self.changes = 0
        """Number of leader changes seen."""
        self._notified = (False, 0)
        self._subscribers: list[OnLeadership] = []
        self._waiters: list[asyncio.Future[None]] = []

    def subscribe(self, callback: OnLeadership) -> Callable[[], None]:
        """Subscribe to changes of this replica's leadership, and return the function that
        unsubscribes.
        """
        self._subscribers.append(callback)

        def unsubscribe() -> None:
            if callback in self._subscribers:
                self._subscribers.remove(callback)

        return unsubscribe

    def update(self, leader: int, *, leads: bool, term: int) -> None:
        """Record the current leader. `leads` means that this replica leads and has applied an entry
        of its term.
        """
        if leader != self.leader:
            self.leader = leader
            self.changes += leader != 0
            waiters, self._waiters = self._waiters, []
            for waiter in waiters:
                if not waiter.done():
                    waiter.set_result(None)
        led, led_term = self._notified
        if led and (not leads or term != led_term):
            self._notify(False, term)
        if leads and self._notified != (True, term):
            self._notify(True, term)

    async def change(self, timeout: float) -> None:
        """Wait until the known leader changes or is lost, or until `timeout` seconds have
        passed.
        """
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiters.append(waiter)
        await asyncio.wait([waiter], timeout=timeout)
        if waiter in self._waiters:
            self._waiters.remove(waiter)

    def _notify(self, leads: bool, term: int) -> None:
        self._notified = (leads, term)
        for callback in list(self._subscribers):
            callback(leads, term)
