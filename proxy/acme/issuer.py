"""Keeps a valid certificate in one Secret, and asks the authority only when nothing else helps."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import NamedTuple

from podling.kube import kinds
from podling.kube.objects import acme, meta, timestamps
from podling.kube.objects.acme import Settings
from podling.kube.objects.meta import Object
from podling.proxy.acme import budget, obstacles, tls_files
from podling.proxy.acme.ledger import Ledger
from podling.proxy.acme.obstacles import Obstacle, View
from podling.proxy.acme.ordering import Ordering
from podling.proxy.acme.records import Order, Record
from podling.proxy.acme.renewals import Renewals
from podling.proxy.acme.wishes import Problem, Wish
from podling.proxy.routes.context import RoutesContext
from podling.traffic.ports.low_ports import ALLOW_WEB_PORTS

SPREAD_SECONDS = 10.0
"""How long the nodes get to begin answering for a new host."""
DOUBT_SECONDS = 600.0
"""After this time, the authority is asked despite a plain obstacle, which it may not have."""
REST_SECONDS = 600.0
"""The longest wait. Timers miss a step of the wall clock, and a machine's sleep."""


@dataclass(frozen=True, slots=True)
class AcmeConfig:
    """What the controller knows about the cluster's machines."""

    has_machines: bool
    """Whether each node serves Ingresses at an address that other machines can call."""
    has_pool: bool
    """Whether the load balancer has an address that other machines can call."""


class Outcome(NamedTuple):
    seconds: float
    """The time until the next look."""
    problem: Problem | None = None
    is_known: bool = True
    """False while the work goes on, so that the last report stays."""


class Issuer:
    """`look` returns what the cluster sees of a host."""

    def __init__(
        self,
        context: RoutesContext,
        config: AcmeConfig,
        ledger: Ledger,
        look: Callable[[str], Awaitable[View]],
    ) -> None:
        self._client = context.client
        self._clock = context.clock
        self._secrets = context.informers.informer(kinds.SECRET)
        self._config = config
        self._ledger = ledger
        self._look = look
        self._ordering = Ordering(ledger, context.clock)
        self._renewals = Renewals(self._ordering.advice, context.clock)
        self._busy: set[tuple[str, ...]] = set()
        self._needed_since: dict[Wish, float] = {}

    def forget(self, wish: Wish) -> None:
        self._needed_since.pop(wish, None)

    async def keep(self, wish: Wish, settings: Settings) -> Outcome:
        secret = self._secrets.get(wish.secret)
        if secret is not None and not tls_files.is_ours(secret):
            return Outcome(REST_SECONDS, self._of_foreign(wish, secret))
        if wish.hosts in self._busy:  # Another Secret is for the same hosts.
            return Outcome(1.0, is_known=False)
        self._busy.add(wish.hosts)
        try:
            record = self._ledger.get(settings.server, wish.hosts).under(settings)
            chain, valid = await self._fill(wish, secret, record)
            left = await self._renewals.due(settings, chain, valid) - self._clock()
            if left <= 0:
                return await self._obtain(wish, settings, record, chain)
        finally:
            self._busy.remove(wish.hosts)
        self.forget(wish)
        return Outcome(min(left, REST_SECONDS))

    def _of_foreign(self, wish: Wish, secret: Object) -> Problem | None:
        if tls_files.validity(*tls_files.content(secret), ()).end > self._clock():
            return None
        cause = f"The Secret {wish.secret} has no valid certificate, but is not Podling's to renew."
        return Problem(cause, f"Replace it, or delete it to get one for {wish.hosts[0]} by ACME.")

    async def _fill(
        self, wish: Wish, secret: Object | None, record: Record
    ) -> tuple[str, tls_files.Validity]:
        """Store the record's certificate if it is the newer one. Return what the Secret has now."""
        chain, held = "", tls_files.Validity()
        if secret and meta.annotations(secret).get(tls_files.SERVER) == record.server:
            chain, key = tls_files.content(secret)
            held = tls_files.validity(chain, key, wish.hosts)
        copy = tls_files.validity(record.chain, record.key, wish.hosts)
        is_usable = record.namespace == wish.namespace and copy.end > self._clock()
        # The successor of a revoked certificate may be the one that expires first.
        if not is_usable or copy.start < held.start or (held.end and chain == record.chain):
            return chain, held
        namespace, name = meta.split_key(wish.secret)
        base = secret or {"metadata": {"namespace": namespace, "name": name}}
        new = tls_files.filled(base, record.chain, record.key, record.server)
        await (self._client.update if secret else self._client.create)(kinds.SECRET, new)
        return record.chain, copy

    async def _obtain(self, wish: Wish, settings: Settings, record: Record, held: str) -> Outcome:
        """`held` is the chain in the Secret, which is due."""
        running = asyncio.get_running_loop().time()
        waited = running - self._needed_since.setdefault(wish, running)
        again = min(max(2.0, waited / 10), 60.0)
        views = await asyncio.gather(*map(self._look, wish.hosts))
        is_spreading = all(one.public for one in views) and not all(e.is_everywhere for e in views)
        if is_spreading and waited < SPREAD_SECONDS:
            return Outcome(0.3, is_known=False)
        obstacle = self._worst(views)
        if obstacle and obstacle.is_plain and waited < DOUBT_SECONDS:
            return Outcome(again, obstacle.problem)
        now, copy = self._clock(), tls_files.validity(record.chain, record.key, wish.hosts)
        is_renewal = copy.due > 0 and (copy.due <= now or held == record.chain)
        order = Order(now, wish.namespace, is_renewal)
        if problem := self._hindrance(order, settings, record, obstacle):
            return Outcome(again, problem)
        seen = obstacle.problem.cause if obstacle else ""
        await self._ordering.attempt(settings, record, order, seen)
        return Outcome(0.0, is_known=False)

    def _worst(self, views: list[View]) -> Obstacle | None:
        is_reachable = self._config.has_machines or self._config.has_pool
        found = (obstacles.find(one, ALLOW_WEB_PORTS, is_reachable=is_reachable) for one in views)
        return max(filter(None, found), key=lambda one: one.is_plain, default=None)

    def _hindrance(
        self, order: Order, settings: Settings, record: Record, obstacle: Obstacle | None
    ) -> Problem | None:
        """Return why the authority must not be asked now."""
        key = meta.join_key(acme.NAMESPACE, record.name)
        if record.name not in self._ledger.records and self._secrets.resource_version(key):
            cause = f"The record of the orders for {record.hosts[0]} is damaged or too new."
            return Problem(cause, f"Upgrade every machine, or delete the Secret {key}.")
        shared = self._ledger.get(record.server).under(settings)
        if shared.next_attempt() > order.time:
            return _of_login(record, shared)
        seen = obstacle.problem.cause if obstacle else ""
        if record.next_attempt(None if obstacle and obstacle.is_plain else seen) > order.time:
            return _of_order(record, obstacle)
        wait = budget.wait(order, record, self._ledger.records.values())
        if wait is None or record.order_url:
            return None
        if record.failure:
            return _of_order(record, obstacle, wait.until)
        return _of_budget(record, wait)


def _of_login(record: Record, shared: Record) -> Problem:
    cause = f"Nothing can be ordered for {record.hosts[0]} from {shared.server}: {shared.failure}."
    cause += f" It will be asked again by {timestamps.format_time(shared.next_attempt())}."
    remedy = "Check that the machines can call it, and the --acme-server and --acme-email of "
    return Problem(cause, f"{remedy}`podling up`. A private authority also needs $SSL_CERT_FILE.")


def _of_order(record: Record, obstacle: Obstacle | None, earliest: float = 0.0) -> Problem:
    cause = f"The authority gave no certificate for {', '.join(record.hosts)}: {record.failure}."
    time = timestamps.format_time(max(earliest, record.next_attempt()))
    cause += f" It will be asked again by {time}."
    if obstacle and record.obstacle:
        return Problem(f"{obstacle.problem.cause} {cause}", obstacle.problem.remedy)
    if record.code == "rateLimited":
        return Problem(cause, "Wait for its limit to pass, or bring your own certificate.")
    remedy = (
        "Check that every A record leads from the internet to port 80 of the cluster. The cluster "
        "has no IPv6, so remove any AAAA record."
    )
    if record.code == "caa":
        remedy = "Allow this authority in the CAA records of the name and of its parent domains."
    return Problem(cause, f"{remedy} To ask sooner, repeat: podling up --acme-email ADDRESS")


def _of_budget(record: Record, wait: budget.Wait) -> Problem:
    cause = f"The order for {record.hosts[0]} is held back, because there have been {wait.spent}."
    time = timestamps.format_time(wait.until)
    return Problem(cause, f"Wait until {time}, or bring your own certificate.")
