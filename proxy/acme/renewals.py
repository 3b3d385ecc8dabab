"""Follows the authority's advice on when to renew a certificate (RFC 9773).

That is how a cluster learns that a certificate has been revoked, or soon will be. The advice is
kept only in memory, so a new leader asks again.
"""

import hashlib
import logging
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from podling.aiokit.timing.clock import WallClock
from podling.kube.objects.acme import Settings
from podling.proxy.acme import tls_files
from podling.proxy.acme.refusals import Refusal
from podling.proxy.acme.tls_files import Validity

log = logging.getLogger(__name__)

USUAL_SECONDS = 6 * 3600.0
"""The time between two questions about a certificate, unless the authority names another."""
SECONDS_MIN, SECONDS_MAX = 60.0, 86400.0
AFTER_FAILURE_SECONDS = 3600.0


class Advice(NamedTuple):
    window: tuple[float, float] | None = None
    """The wall times between which to renew, if the authority names any."""
    seconds: float = 0.0
    """Its `Retry-After`."""


class _Known(NamedTuple):
    window: tuple[float, float] | None
    ask_again: float
    end: float


class Renewals:
    """`ask` returns the advice for a certificate's identifier, and raises Refusal."""

    def __init__(self, ask: Callable[[Settings, str], Awaitable[Advice]], clock: WallClock) -> None:
        self._ask = ask
        self._clock = clock
        self._known: dict[str, _Known] = {}

    async def due(self, settings: Settings, chain: str, valid: Validity) -> float:
        """Return when to renew a certificate. Without advice, its dates decide."""
        now = self._clock()
        if valid.end <= now or not (identifier := tls_files.identifier(chain)):
            return valid.due
        known = self._known.get(identifier) or _Known(None, now, valid.end)
        if known.ask_again <= now:
            known = await self._refreshed(settings, identifier, known)
            self._known = {key: each for key, each in self._known.items() if each.end > now}
            self._known[identifier] = known
        return chosen_time(known.window, identifier, valid) if known.window else valid.due

    async def _refreshed(self, settings: Settings, identifier: str, known: _Known) -> _Known:
        try:
            window, seconds = await self._ask(settings, identifier)
        except Refusal as error:
            log.warning("%s gives no renewal information: %s", settings.server, error)
            window, seconds = known.window, max(error.seconds, AFTER_FAILURE_SECONDS)
        pause = min(max(seconds or USUAL_SECONDS, SECONDS_MIN), SECONDS_MAX)
        return known._replace(window=window, ask_again=self._clock() + pause)


def chosen_time(window: tuple[float, float], identifier: str, valid: Validity) -> float:
    """Return a time in the window that differs between certificates, but not between leaders.

    Wrong advice must neither let a certificate expire, nor have one ordered after another.
    """
    start, end = window
    share = int.from_bytes(hashlib.sha256(identifier.encode()).digest()[:4]) / 2**32
    earliest, latest = min(valid.start + USUAL_SECONDS, valid.due), (valid.due + valid.end) / 2
    return min(max(start + share * (end - start), earliest), latest)
