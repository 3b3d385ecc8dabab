"""What the cluster remembers about its orders for one set of hosts, and how that is stored. Pure.

A record is a Secret in kube-system, where a project's user cannot erase it. It has a copy of the
certificate, so that deleting the user's Secret, or its whole namespace, orders nothing.
"""

import base64
import hashlib
from dataclasses import asdict, dataclass, replace
from typing import Final, Self

import orjson

from podling.aiokit.timing import backoff
from podling.kube.objects import acme
from podling.kube.objects.meta import Object
from podling.proxy.acme.refusals import Refusal

FORMAT: Final = 2
"""The first format lacks `code` and `settings`."""
TYPE: Final = "podling.io/acme-record"
WEEK: Final = 7 * 86400.0
AFTER_LOST_ORDER: Final = 120.0, 6 * 3600.0
AFTER_INTERRUPTION: Final = 5.0, 3600.0
"""The first and the longest pause. Going on with an order counts against no limit."""


@dataclass(frozen=True, slots=True)
class Order:
    """One request for a certificate, as the budget counts it."""

    time: float
    namespace: str
    is_renewal: bool = False
    has_failed: bool = False


@dataclass(frozen=True, slots=True)
class Record:
    """The record without hosts has the failures to log in, which concern all certificates."""

    server: str
    hosts: tuple[str, ...] = ()
    namespace: str = ""
    """The only namespace that may have `key`."""
    chain: str = ""
    key: str = ""
    next_key: str = ""
    """The key for the order in progress."""
    order_url: str = ""
    orders: tuple[Order, ...] = ()
    failures: int = 0
    failure: str = ""
    obstacle: str = ""
    """What the cluster itself saw at the last failure. If that changes, the pause ends early."""
    paused_until: float = 0.0
    retry_after: float = 0.0
    """The time that the authority has named. Nothing ends this pause early."""
    code: str = ""
    """The authority's name for the last failure, such as `caa`."""
    settings: str = ""
    """The digest of the settings with which the failures have happened."""

    @property
    def name(self) -> str:
        digest = hashlib.sha256(" ".join((self.server, *self.hosts)).encode()).hexdigest()
        return f"{acme.SETTINGS}-{digest[:32]}"

    def next_attempt(self, obstacle: str | None = None) -> float:
        """Return when the authority may be asked. `obstacle` is what the cluster sees now."""
        is_mended = bool(self.obstacle) and obstacle not in (None, self.obstacle)
        return self.retry_after if is_mended else max(self.retry_after, self.paused_until)

    def under(self, settings: acme.Settings) -> Self:
        """Return the record without Podling's own pause, if the settings were given anew."""
        if self.settings == settings.digest:
            return self
        return replace(self, settings=settings.digest, failures=0, paused_until=0.0)

    def ordering(self, order: Order, key: str) -> Self:
        """Note a new order. One whose URL was never stored cannot have given a certificate."""
        orders = self._last_failed() if self.next_key else self.orders
        recent = (each for each in orders if each.time > order.time - WEEK)
        return replace(self, next_key=key, order_url="", orders=(*recent, order))

    def issued(self, chain: str) -> Self:
        owner = self.orders[-1].namespace
        return replace(self._closed(), namespace=owner, chain=chain, key=self.next_key)

    def succeeded(self) -> Self:
        return replace(self, failures=0, failure="", code="", obstacle="", paused_until=0.0)

    def interrupted(self, now: float, refusal: Refusal) -> Self:
        """Note a failure that costs no order."""
        return self._paused(now, refusal, AFTER_INTERRUPTION)

    def lost(self, now: float, refusal: Refusal, obstacle: str = "") -> Self:
        """Note that the last order has come to nothing."""
        paused = self._closed()._paused(now, refusal, AFTER_LOST_ORDER)
        return replace(paused, orders=self._last_failed(), obstacle=obstacle)

    def _last_failed(self) -> tuple[Order, ...]:
        return (*self.orders[:-1], replace(self.orders[-1], has_failed=True))

    def _closed(self) -> Self:
        return replace(self, next_key="", order_url="")

    def _paused(self, now: float, refusal: Refusal, limits: tuple[float, float]) -> Self:
        return replace(
            self,
            failures=self.failures + 1,
            failure=str(refusal),
            code=refusal.code,
            obstacle="",
            paused_until=now + backoff.delay(*limits, self.failures + 1),
            retry_after=now + refusal.seconds if refusal.seconds else 0.0,
        )


def to_secret(record: Record) -> Object:
    encoded = orjson.dumps({"format": FORMAT, **asdict(record)})
    return {
        "metadata": {"namespace": acme.NAMESPACE, "name": record.name},
        "type": TYPE,
        "data": {"record": base64.b64encode(encoded).decode()},
    }


def from_secret(secret: Object) -> Record:
    """Raises ValueError for a record that is damaged, or of a later format."""
    try:
        fields = orjson.loads(base64.b64decode(secret["data"]["record"]))
        if (number := fields.pop("format")) not in (1, FORMAT):
            raise ValueError(f"it has the format {number}, and this version reads up to {FORMAT}")
        orders = tuple(Order(**each) for each in fields["orders"])
        return Record(**fields | {"hosts": tuple(fields["hosts"]), "orders": orders})
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"it is damaged: {error!r}") from None
