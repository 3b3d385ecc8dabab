"""Takes one order to its end, and records each step so that another leader can go on with it."""

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.timing import backoff
from podling.aiokit.timing.clock import WallClock
from podling.kube.objects.acme import Settings
from podling.proxy.acme import budget, tls_files
from podling.proxy.acme.ledger import Ledger
from podling.proxy.acme.records import Order, Record
from podling.proxy.acme.refusals import Refusal
from podling.proxy.acme.renewals import Advice

if TYPE_CHECKING:
    from podling.proxy.acme.authority import Authority

STEPS_MAX = 30
POLL_SECONDS = 0.2, 5.0
"""The first and the longest pause between two steps."""


class Ordering:
    """Every outcome is left in the ledger."""

    def __init__(self, ledger: Ledger, clock: WallClock) -> None:
        self._ledger = ledger
        self._clock = clock
        self._logging_in = asyncio.Lock()

    async def attempt(
        self, settings: Settings, record: Record, order: Order, obstacle: str
    ) -> None:
        """Go on with the record's order, or else place `order`."""
        authority = await in_own_thread(self._authority, settings)
        try:
            if await self._log_in(authority, settings):
                await self._order(authority, record, order, obstacle)
        finally:
            authority.close()

    async def advice(self, settings: Settings, identifier: str) -> Advice:
        """Ask when a certificate is to be renewed. Raises Refusal."""
        authority = await in_own_thread(self._authority, settings)
        try:
            return await in_own_thread(authority.advice, identifier)
        finally:
            authority.close()

    def _authority(self, settings: Settings) -> Authority:
        from podling.proxy.acme.authority import Authority

        return Authority(settings, self._ledger.account_key, self._clock)

    async def _log_in(self, authority: Authority, settings: Settings) -> bool:
        # One at a time, so that the account is created once, and a refusal holds for all.
        async with self._logging_in:
            shared = self._ledger.get(settings.server).under(settings)
            if shared.next_attempt() > self._clock():
                return False
            try:
                await in_own_thread(authority.log_in)
            except Refusal as error:
                await self._ledger.save(shared.interrupted(self._clock(), error))
                return False
            if shared.failure:
                await self._ledger.save(shared.succeeded())
            return True

    async def _order(self, authority: Authority, record: Record, order: Order, seen: str) -> None:
        save = self._ledger.save
        try:
            if not record.order_url:
                if budget.wait(order, record, self._ledger.records.values()):
                    return  # Others have used it up during the login.
                record = await save(record.ordering(order, tls_files.new_key()))
                replaced = tls_files.identifier(record.chain) if order.is_renewal else ""
                url = await in_own_thread(authority.order, record.hosts, replaced)
                record = await save(replace(record, order_url=url))
            chain = await self._finish(authority, record)
        except Refusal as error:
            if error.is_final or not record.order_url:
                await save(record.lost(self._clock(), error, seen))
            else:
                await save(record.interrupted(self._clock(), error))
            return
        now, valid = self._clock(), tls_files.validity(chain, record.next_key, record.hosts)
        if valid.due > now:
            await save(record.issued(chain).succeeded())
        else:  # Without a pause, a wrong clock would order one certificate after another.
            old = Refusal("its certificate is unusable, or already old by the cluster's clock")
            await save((record.issued(chain) if valid.end > now else record).lost(now, old))

    async def _finish(self, authority: Authority, record: Record) -> str:
        order = record.order_url, record.hosts, record.next_key
        for step in range(1, STEPS_MAX):
            if chain := await in_own_thread(authority.advance, *order):
                return chain
            if authority.pause > 60:
                break
            await asyncio.sleep(max(authority.pause, backoff.delay(*POLL_SECONDS, step, 1.3)))
        raise Refusal("it is still working on the order", authority.pause)
