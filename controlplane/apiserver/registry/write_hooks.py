"""Hooks that allocate cluster IPs and node ports around a write.

A hook runs just before an object of its kind is stored, and returns a reservation. That is
committed if the write happened and rolled back if it did not. If the outcome is unknown, the
reservation stays: a leaked address is freed later, but one allocated twice would be a fault.
"""

import contextlib
from collections.abc import Awaitable, Callable, Sequence
from typing import Protocol

from podling.controlplane.apiserver.storage.interface import StorageError
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object


class Reservation(Protocol):
    """The resources that were allocated for one write."""

    async def commit(self) -> None:
        """Confirm the allocation after the write succeeded."""

    async def rollback(self) -> None:
        """Undo the allocation after the write failed."""


class WriteHook(Protocol):
    """Allocates resources for an object after validation, just before it is stored."""

    async def reserve(self, new: Object, old: Object | None, *, dry_run: bool) -> Reservation:
        """Allocate what `new` needs and record it in `new`. `old` is None for a create.

        Raises an ApiError if it is not available. A dry run allocates nothing.
        """

    async def released(self, old: Object) -> None:
        """Free the resources of an object that was removed."""


class Nothing:
    """A no-op reservation, for a write that allocates nothing."""

    async def commit(self) -> None: ...

    async def rollback(self) -> None: ...


class NoHook:
    """A no-op write hook, for kinds that need none."""

    async def reserve(self, new: Object, old: Object | None, *, dry_run: bool) -> Reservation:
        return Nothing()

    async def released(self, old: Object) -> None: ...


class InForce:
    """A write hook that holds back the response until this server acts on the written object."""

    def __init__(self, refresh: Callable[[], Awaitable[None]]) -> None:
        """`refresh` waits until the watch cache is as new as the store."""
        self._refresh = refresh

    async def reserve(self, new: Object, old: Object | None, *, dry_run: bool) -> Reservation:
        return self

    async def commit(self) -> None:
        # The write has happened, so it must not be reported as failed.
        with contextlib.suppress(ApiError, StorageError):
            await self._refresh()

    async def rollback(self) -> None: ...

    async def released(self, old: Object) -> None:
        await self.commit()


class Hooks:
    """Combines several hooks. Earlier reservations are rolled back if a later hook fails."""

    def __init__(self, *hooks: WriteHook) -> None:
        self._hooks = hooks

    async def reserve(self, new: Object, old: Object | None, *, dry_run: bool) -> Reservation:
        taken: list[Reservation] = []
        try:
            for hook in self._hooks:
                taken.append(await hook.reserve(new, old, dry_run=dry_run))
        except Exception:
            await _Reservations(taken).rollback()
            raise
        return _Reservations(taken)

    async def released(self, old: Object) -> None:
        for hook in self._hooks:
            await hook.released(old)


class _Reservations:
    def __init__(self, taken: Sequence[Reservation]) -> None:
        self._taken = taken

    async def commit(self) -> None:
        for reservation in self._taken:
            await reservation.commit()

    async def rollback(self) -> None:
        for reservation in self._taken:
            await reservation.rollback()
