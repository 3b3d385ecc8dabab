"""Makes creates and deletes happen exactly once, even if the cache lags or a response is lost.

A write whose outcome is unknown is repeated unchanged, for the same name or UID. While the outcome
stays unknown, it is assumed to have happened, so that nothing else is written in its place.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from http import HTTPStatus

from podling.controlplane.controllers.batches import FAILURES, Failure
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.deletion import delete_if_present
from podling.controlplane.controllers.expectations import Expectations
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import AlreadyExists, ApiError
from podling.kube.objects.meta import Object

RETRIES = 4


class ExpectedWrites:
    """Sends and tracks one controller's creates and deletes of one kind.

    `observe` must be subscribed to that kind's informer. `owner` is always the key being
    reconciled.
    """

    def __init__(self, context: ControllerContext, kind: Kind) -> None:
        self._context = context
        self._kind = kind
        self._informer = context.informers.informer(kind)
        self._expectations = Expectations()

    def observe(self, key: str) -> None:
        if self._expectations.expects(key):
            self._expectations.observe(key, self._informer.view(key))

    def behind(self, owner: str) -> float:
        """Return 0 if the informer shows all writes for `owner`. Call this before reading the
        informer.

        Otherwise return the seconds after which to reconcile again, unless an object changes
        sooner.
        """
        return self._expectations.pending(owner, _now())

    def forget(self, owner: str) -> None:
        """Drop the expectations of a deleted owner."""
        self._expectations.forget(owner)

    async def create(self, owner: str, obj: Object) -> str:
        """Create an object that has a name, and return the one that admission has left it with.

        Raises ApiError or TransportError.
        """
        made = obj

        async def create() -> None:
            nonlocal made
            made = await self._context.client.create(self._kind, obj)

        self._expectations.expect_create(owner, meta.key(obj), _now())
        await self._write(meta.key(obj), create)
        if meta.name(made) != meta.name(obj):
            self._expectations.give_up(meta.key(obj))
            if not self._informer.resource_version(meta.key(made)):
                self._expectations.expect_create(owner, meta.key(made), _now())
        return meta.name(made)

    async def delete(self, owner: str, obj: Object) -> None:
        """Delete an object. Raises ApiError or TransportError, but not NotFound."""

        async def delete() -> None:
            await delete_if_present(self._context.client, self._kind, obj)

        self._expectations.expect_delete(owner, meta.key(obj), _now())
        self.observe(meta.key(obj))  # it may have gone since it was read
        await self._write(meta.key(obj), delete)

    async def _write(self, key: str, request: Callable[[], Awaitable[object]]) -> None:
        try:
            await request()
        except FAILURES as error:
            if _is_refusal(error):
                self._expectations.give_up(key)
                raise
            await self._repeat(key, request, error)

    async def _repeat(
        self, key: str, request: Callable[[], Awaitable[object]], failure: Failure
    ) -> None:
        """Retry a write whose outcome is unknown.

        A refusal now does not prove that it failed: the first attempt may be what used up a quota.
        """
        backoff = self._context.backoff()
        for _ in range(RETRIES):
            await asyncio.sleep(backoff.next())
            try:
                with suppress(AlreadyExists):
                    if self._expectations.expects(key):
                        await request()
                return
            except FAILURES as error:
                failure = error
        raise failure


def _is_refusal(error: Failure) -> bool:
    """Return whether `error` proves that the write was rejected and did not happen."""
    return isinstance(error, ApiError) and error.code != HTTPStatus.GATEWAY_TIMEOUT


def _now() -> float:
    return asyncio.get_running_loop().time()
