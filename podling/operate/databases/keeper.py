"""Runs the side of one database that this machine has, and changes sides when the roles do."""

import asyncio
import contextlib
import logging
from typing import Final

from podling.kube.client.transport import TransportError
from podling.kube.objects import database_roles, meta, volume_lease, volume_state
from podling.kube.objects.database_roles import Phase
from podling.kube.objects.errors import ApiError, Conflict
from podling.operate.databases.plan.observations import Lead, Report
from podling.operate.databases.primary import Primary
from podling.operate.databases.records import Records
from podling.operate.databases.standby import Standby
from podling.operate.databases.surroundings import Surroundings

log = logging.getLogger(__name__)

RETRY_SECONDS: Final = 0.25
REPEATED_RETRY_SECONDS: Final = 1.0
LEAVING_SECONDS: Final = 300.0
"""After this time, a `podling down` that has not stopped the agent is taken to be interrupted."""
FAILURES: Final = (OSError, ApiError, TransportError)


class Keeper:
    def __init__(self, around: Surroundings, objects: Records) -> None:
        self._around = around
        self.objects = objects
        self._side: Primary | Standby | None = None
        self._key: object = None
        self._leaving_until = 0.0

    async def run(self) -> None:
        objects, last_error = self.objects, ""
        try:
            await objects.start()
            while True:
                objects.changed.clear()
                try:
                    if last_error or self._side is None:
                        await self._refresh()
                    seconds, last_error = await self._advance(), ""
                except FAILURES as error:
                    text = str(error) or type(error).__name__
                    if text != last_error and not isinstance(error, Conflict):
                        log.warning("%s: %s", meta.name(objects.volume), text)
                    seconds = REPEATED_RETRY_SECONDS if text == last_error else RETRY_SECONDS
                    seconds, last_error = 0.0 if isinstance(error, Conflict) else seconds, text
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(objects.changed.wait(), seconds)
        finally:
            await objects.stop()
            if self._side:
                await self._side.close()

    async def answer(self, lead: Lead) -> Report:
        """Answer the primary's agent. Raises OSError."""
        roles, side = database_roles.of(self.objects.volume), self._side
        is_known = roles is not None and lead.generation == roles.generation
        if not (is_known and isinstance(side, Standby) and side.number == lead.number):
            raise OSError("it has no such standby")
        return await side.answer(lead)

    def leave(self) -> bool:
        """Hand over this machine's side, since it is stopping. Return whether that is done."""
        if not self.is_leaving:
            self._leaving_until = asyncio.get_running_loop().time() + LEAVING_SECONDS
            self.objects.changed.set()
        volume, node = self.objects.volume, self._around.node
        roles, record = database_roles.of(volume), volume_state.of(volume)
        if roles is None or record is None:
            return True
        if roles.phase is not Phase.SERVING:
            return False
        if volume_state.owner(volume) != node:
            return volume_lease.of(volume).grantor != node
        # A primary that stays here needs a copy, which the final sync then completes.
        lacks_copy = (
            bool(roles.standbys) and record.is_copied and not (record.holder or record.problem)
        )
        return not (roles.replaces_copies or lacks_copy)

    async def suspend(self) -> None:
        """Call this after `run` has been cancelled."""
        if isinstance(self._side, Primary):
            await self._side.suspend()

    @property
    def is_leaving(self) -> bool:
        return asyncio.get_running_loop().time() < self._leaving_until

    async def _refresh(self) -> None:
        """A watch may hang at a lost replica. Without a quorum, a standby must still follow."""
        try:
            await self.objects.refresh()
        except FAILURES:
            if self._side is None:
                raise

    async def _advance(self) -> float:
        volume, node = self.objects.volume, self._around.node
        roles, record = database_roles.of(volume), volume_state.of(volume)
        if roles is None or record is None or node not in database_roles.nodes(volume):
            return REPEATED_RETRY_SECONDS
        own = [each.number for each in roles.standbys if each.node == node]
        key = record.identity, record.version.epoch, own
        if self._side is None or self._key != key:
            if self._side:
                await self._side.close()
            around, objects = self._around, self.objects
            self._side = Standby(around, objects, own[0]) if own else Primary(around, objects)
            self._key = key
        return await self._side.advance(roles, is_leaving=self.is_leaving)
