"""The lock that lets only one deploy at a time change a project, from whichever machine it runs.

The lock is a Lease, which its holder renews, and deletes at the end. Once it has not been renewed
for LEASE_SECONDS, another deploy may take it, and the cluster undoes an unfinished release. A
holder that was only suspended or disconnected notices that, because it renews the Lease before each
change. Unlike in leader election, the holder keeps the lock through an outage of the API, unless
another deploy takes it.
"""

import asyncio
import contextlib
import os
import socket
from collections.abc import AsyncIterator, Callable
from typing import Final

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.system import ids
from podling.aiokit.timing.clock import WallClock
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.control import lease_record
from podling.kube.deployments.release_labels import LEASE
from podling.kube.objects import meta
from podling.kube.objects.errors import AlreadyExists, ApiError, Conflict, NotFound
from podling.kube.objects.meta import Object

LEASE_SECONDS: Final = 15
RENEW_SECONDS: Final = 2.0
FRESH_SECONDS: Final = 1.0
"""For this many seconds after the Lease was renewed, a deploy changes objects without renewing it
again.
"""
POLL_SECONDS: Final = 0.5


class LockNotHeld(Exception):
    """This deploy does not hold the project's lock, so it must change nothing, not even to roll
    back.
    """


class DeployLock:
    """The Lease that gives one deploy the exclusive right to change a project.

    Methods raise LockNotHeld, ApiError and TransportError.
    """

    def __init__(self, client: Client, project: str, clock: WallClock) -> None:
        self._client = client
        self._project = project
        self._clock = clock
        self._renewed: tuple[float, float] | None = None
        self._me = f"process {os.getpid()} on {socket.gethostname()}/{ids.random_word(8)}"

    @contextlib.asynccontextmanager
    async def acquired(self, seconds: float, say: Callable[[str], None]) -> AsyncIterator[None]:
        """Wait up to `seconds` for the lock, and hold it until the block ends.

        The wait is always long enough for the Lease of a dead holder to expire.
        """
        try:
            await self._take(max(seconds, 2 * LEASE_SECONDS), say)
            async with TaskSet("deploy-lock") as tasks:
                tasks.spawn(self._keep(), name="keep")
                yield
        finally:
            self._renewed = None
            with contextlib.suppress(ApiError, TransportError, TimeoutError):  # It will expire.
                await asyncio.wait_for(self._give_up(), RENEW_SECONDS)

    async def renew(self) -> None:
        """Renew the Lease, so that no other deploy begins in the next LEASE_SECONDS."""
        began = self._now()
        if self._renewed and all(
            abs(a - b) < FRESH_SECONDS for a, b in zip(began, self._renewed, strict=True)
        ):
            return
        while (seen := await self._look()).holder == self._me:
            if await self._claim(seen.lease):
                self._renewed = began
                return
        raise LockNotHeld(
            f"the cluster or another deploy has taken {self._project} over, because this deploy "
            "did not "
            f"renew its lock for {LEASE_SECONDS} seconds; see what runs now with: podling status"
        )

    def _now(self) -> tuple[float, float]:
        """Return the monotonic time and the wall-clock time.

        Both are needed: the first stops while a laptop sleeps, and the second can be set back.
        """
        return asyncio.get_running_loop().time(), self._clock()

    async def _take(self, seconds: float, say: Callable[[str], None]) -> None:
        now = asyncio.get_running_loop().time
        deadline, seen, said = now() + seconds, lease_record.Observed(), ""
        while True:
            seen.see((await self._look()).lease, now())
            if seen.may_take(self._me, now()):
                if await self._claim(seen.lease):
                    return
                continue
            other = f"another deploy of {self._project} ({seen.holder.partition('/')[0]})"
            if now() > deadline:
                raise LockNotHeld(f"{other} is still running, so this one has changed nothing")
            if other != said:
                said = other
                say(f"waiting for {other}")
            await asyncio.sleep(POLL_SECONDS)

    async def _keep(self) -> None:
        with contextlib.suppress(LockNotHeld):  # The next change reports it.
            while True:
                await asyncio.sleep(RENEW_SECONDS)
                with contextlib.suppress(ApiError, TransportError, TimeoutError):
                    async with asyncio.timeout(LEASE_SECONDS / 3):
                        await self.renew()

    async def _give_up(self) -> None:
        while (seen := await self._look()).lease and seen.holder == self._me:
            version = meta.resource_version(seen.lease)
            with contextlib.suppress(Conflict):  # A canceled renewal may arrive late.
                await self._client.delete(
                    kinds.LEASE, LEASE, self._project, resource_version=version
                )
                return

    async def _look(self) -> lease_record.Observed:
        try:
            return lease_record.Observed(await self._client.get(kinds.LEASE, LEASE, self._project))
        except NotFound:
            return lease_record.Observed()

    async def _claim(self, seen: Object | None) -> bool:
        """Write this deploy's name into the Lease, to take or renew the lock. Return False if
        somebody has changed the Lease since it was read as `seen`.
        """
        lease = seen or lease_record.new_lease(self._project, LEASE)
        write = self._client.update if seen else self._client.create
        try:
            await write(
                kinds.LEASE, lease_record.claimed(lease, self._me, LEASE_SECONDS, self._clock())
            )
        except AlreadyExists, Conflict:
            return False
        return True
