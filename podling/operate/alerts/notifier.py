"""Decides which problems have lasted long enough for an alert, and what to send to each webhook.

There is no queue of messages. The state records what each webhook was last told, and a message is
the difference between that and the present. So many problems at once give one message, and so does
everything that a webhook has missed while it was down.
"""

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from podling.aiokit.timing import backoff
from podling.diagnosis.problems import Event, Trouble
from podling.operate.alerts.check_results import UNCHECKED, CheckResult

MISSED_MAX: Final = 100
"""The most alerts that are remembered for an unreachable webhook after they have already been
resolved.
"""


class WebhookState(Struct, frozen=True):
    """What one webhook has been told, and whether the last call to it failed."""

    told: frozenset[Trouble] = frozenset()
    """The alerts that are firing according to the last message that the webhook received."""
    missed: frozenset[Trouble] = frozenset()
    """The alerts that fired and were resolved again before the webhook could be notified."""
    is_restored: bool = False
    """Whether the webhook has yet to be told that the cluster was restored from a backup."""
    failure: str = ""
    """Why the last call to the webhook failed, or "" if it succeeded."""


class AlertState(Struct, frozen=True):
    """The firing alerts, and what each webhook was told. This is stored, to survive a restart.

    How long each problem has lasted is not stored. A restart therefore counts that time again,
    which can only delay a message.
    """

    firing: frozenset[Trouble] = frozenset()
    accounts: dict[str, WebhookState] = {}
    """The state of each webhook, by its name."""
    announced: frozenset[Event] = frozenset()
    """The latest events that need no further message."""

    def restored(self) -> AlertState:
        return AlertState(accounts=dict.fromkeys(self.accounts, WebhookState(is_restored=True)))


class Notification(NamedTuple):
    """The content of one message to a webhook: the alerts that have begun to fire, and those that
    are resolved.
    """

    firing: frozenset[Trouble] = frozenset()
    resolved: frozenset[Trouble] = frozenset()
    is_restored: bool = False
    events: frozenset[Event] = frozenset()
    """Those of the events among them that have a detail."""


class Notifier:
    """Tracks how long the cluster's problems last, and decides when each webhook gets a message.

    An alert fires once its problem has lasted for `patience` seconds, and is resolved once the
    problem has been gone for as long.
    """

    def __init__(self, ledger: AlertState, patience: float) -> None:
        self.ledger = ledger
        self.patience = patience
        self._last = UNCHECKED
        self._examined: float | None = None
        self._wrong: dict[Trouble, float] = {}
        """For each problem whose alert is not firing yet, the seconds for which it has been seen.
        Short gaps do not reset the count.
        """
        self._right: dict[Trouble, float] = {}
        """For each problem that has disappeared, the seconds for which it has been gone without a
        break.
        """
        self._news_since: dict[str, float] = {}
        self._next_call: dict[str, float] = {}
        self._failures: dict[str, int] = {}

    @property
    def is_well(self) -> bool:
        return not self._last.troubles and not self.ledger.firing

    def observe(self, result: CheckResult, webhooks: Collection[str], now: float) -> None:
        # A long gap between two checks counts as a short one, since nothing was seen during it.
        step = 0.0 if self._examined is None else min(now - self._examined, self.patience / 2)
        self._last, self._examined = result, now
        before, seen = self.ledger.firing, result.troubles
        gone = {*filter(result.clears, before), *(self._wrong.keys() - seen)}
        self._right = {each: self._right.get(each, -step) + step for each in gone}
        self._wrong |= {each: self._wrong.get(each, -step) + step for each in seen - before}
        begun, ended = self._lasting(self._wrong), self._lasting(self._right)
        for each in begun | ended:
            self._wrong.pop(each, None)
            self._right.pop(each, None)
        happened = {each.trouble for each in result.events - self.ledger.announced}
        # An event needs no patience. It is sent like an alert that has fired and is resolved.
        over = (before & ended) | happened
        accounts = {name: self._account(name, over, begun) for name in webhooks}
        announced = result.events.union(sorted(self.ledger.announced)[-MISSED_MAX:])
        self.ledger = AlertState((before | begun) - ended, accounts, announced)

    def due(self, now: float) -> dict[str, Notification]:
        """Return the notification that is due now for each webhook, by the webhook's name.

        The caller must report the result of each delivery by calling `sent` or `failed`.
        """
        news = {name: self._news(each) for name, each in self.ledger.accounts.items()}
        self._news_since = {n: self._news_since.get(n, now) for n in news if any(news[n])}
        # One fault causes several troubles within seconds. So a message waits a little while any
        # is about to fire or to be resolved. One with both timers has ended without ever firing.
        changing = self._wrong.keys() ^ self._right.keys()
        wait = self.patience / 2 if changing else 0
        return {
            name: news[name]
            for name, since in self._news_since.items()
            if now >= max(since + wait, self._next_call.get(name, now))
        }

    def sent(self, name: str, now: float) -> None:
        self._put(name, WebhookState(told=self.ledger.firing))
        self._next_call[name] = now + self.patience
        self._failures.pop(name, None)
        self._news_since.pop(name, None)

    def failed(self, name: str, why: str, now: float) -> None:
        self.note(name, why)
        failures = self._failures[name] = self._failures.get(name, 0) + 1
        self._next_call[name] = now + backoff.delay(self.patience / 8, 5 * self.patience, failures)

    def note(self, name: str, failure: str) -> None:
        """Record why the last call to a webhook failed, or "", for `podling alert list`."""
        self._put(name, replace(self.ledger.accounts.get(name, WebhookState()), failure=failure))

    def _lasting(self, timers: dict[Trouble, float]) -> frozenset[Trouble]:
        return frozenset(each for each, seconds in timers.items() if seconds >= self.patience)

    def _account(
        self, name: str, ended: frozenset[Trouble], begun: Iterable[Trouble]
    ) -> WebhookState:
        account = self.ledger.accounts.get(name)
        if account is None:
            return WebhookState()
        missed = (account.missed | (ended - account.told)).difference(begun)
        return replace(account, missed=frozenset(sorted(missed)[:MISSED_MAX]))

    def _news(self, account: WebhookState) -> Notification:
        firing = self.ledger.firing
        resolved = (account.told - firing) | account.missed
        latest = {each.trouble: each for each in sorted(self.ledger.announced) if each.detail}
        events = frozenset(latest[each] for each in account.missed & latest.keys())
        begun = (firing - account.told) | account.missed
        return Notification(begun, resolved, account.is_restored, events)

    def _put(self, name: str, account: WebhookState) -> None:
        self.ledger = replace(self.ledger, accounts=self.ledger.accounts | {name: account})
