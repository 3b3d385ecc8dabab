"""Receives the changes of some volumes from their machine, and commits them together."""

import contextlib
import math
from collections.abc import Iterator

from podling.aiokit.files import room
from podling.aiokit.timing.clock import system_stopwatch
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Order
from podling.kube.objects.volume_state import Version
from podling.operate.volumes import records
from podling.operate.volumes.changes import Change, Commit, Describe, Known, Put
from podling.operate.volumes.replication import locks, messages, store
from podling.operate.volumes.replication.messages import Base, Ticket
from podling.operate.volumes.replication.staging import Staging
from podling.operate.volumes.replication.store import Store


@contextlib.contextmanager
def opened(layout: Layout, order: Order, token: str) -> Iterator[Transfer]:
    """Lock the copies of the volumes in a request, and yield their transfer.

    Raises OSError and ValueError. Unless the transfer was only cut off, an error discards what it
    has staged.
    """
    stores = [Store(layout, name) for name in messages.names_in(order)]
    with locks.acquired(layout, "copies", [each.name for each in stores]):
        try:
            with store.database_errors(), contextlib.ExitStack() as closing:
                volumes = []
                for source, each in zip(order.sources, stores, strict=True):
                    volumes.append(volume := Staging(layout, source, each, token))
                    closing.enter_context(volume.closing)
                    volume.prepare(order.holder)
                yield Transfer(layout, order, token, volumes)
        except CutOff:
            raise
        except OSError, ValueError:
            for each in stores:
                with contextlib.suppress(OSError):  # The error that ended the transfer says more.
                    each.discard_staged()
            raise


class CutOff(OSError):
    """The changes have ended before their commit."""


class Transfer:
    def __init__(self, layout: Layout, order: Order, token: str, volumes: list[Staging]) -> None:
        self._layout, self._order, self._volumes = layout, order, volumes
        bases = {each.folder: Base(h.replica, h.token) for each in volumes if (h := each.head)}
        self.ticket = Ticket(token, bases, {each.folder: each.draft() for each in volumes})
        self._began, self._first_delay = system_stopwatch(), math.inf

    def describe(self) -> Iterator[Known | Put | Commit]:
        """Yield the content of the ticket's drafts, and a `Commit` to show that this was all."""
        for position, volume in enumerate(self._volumes):
            if volume.content is not None:
                yield from volume.content.describe(position)
        yield Commit()

    def commit_next(self, changes: Iterator[Change]) -> dict[str, Version]:
        """Read changes up to a `Commit`, update the copies at once, and return their versions."""
        with contextlib.suppress(records.CutOff, ConnectionError):
            for change in changes:
                if isinstance(change, Commit):
                    return self._commit(change.delay)
                if isinstance(change, Describe) or change.volume >= len(self._volumes):
                    raise ValueError("the received changes are for a volume that was not requested")
                self._volumes[change.volume].take(change)
        for volume in self._volumes:
            volume.checkpoint()
        raise CutOff("the transfer was cut off")

    def _commit(self, delay: float) -> dict[str, Version]:
        order = self._order
        self._first_delay = min(self._first_delay, delay)
        began = order.began + (delay - self._first_delay)
        heads = {each: each.next_head(order.cluster, began) for each in self._volumes}
        if changed := {each: head for each, head in heads.items() if head is not each.head}:
            room.check(self._layout.volumes, sum(each.validate() for each in changed))
            for each in changed:
                each.make_way()
            store.commit(self._layout, {each.store: head for each, head in changed.items()})
            for each, head in changed.items():
                each.merge(head)
        for each in self._volumes:
            each.store.set_age(system_stopwatch() - self._began - delay)
        return {each.folder: head.replica.version for each, head in heads.items()}
