"""Decides which troubles have lasted long enough, and what each webhook has yet to hear.

There is no queue of messages. The ledger says what each webhook knows, and a message is the
difference from the present. So a storm is one message, and so is all that a webhook has missed.
"""

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from podling.aiokit.timing import backoff
from podling.diagnosis.problems import Trouble
from podling.operate.alerts.examination import BLIND, Examination

MISSED_MAX: Final = 100
"""How many troubles that have come and gone are kept for a webhook that is down."""


class Account(Struct, frozen=True):
    """What one webhook knows."""

    told: frozenset[Trouble] = frozenset()
    """What it believes to be wrong."""
    missed: frozenset[Trouble] = frozenset()
    """What was right again before it could be told."""
    is_restored: bool = False
    """Whether it has yet to hear of a restore, which has lost the record of what it knew."""
    failure: str = ""
    """Why the last call failed."""


class Ledger(Struct, frozen=True):
    """All that must outlive a process. Without the timers, a message is only later."""

    firing: frozenset[Trouble] = frozenset()
    accounts: dict[str, Account] = {}
    """By the name of the webhook."""

    def restored(self) -> Ledger:
        return Ledger(accounts=dict.fromkeys(self.accounts, Account(is_restored=True)))


class News(NamedTuple):
    firing: frozenset[Trouble] = frozenset()
    resolved: frozenset[Trouble] = frozenset()
    is_restored: bool = False


class Notifier:
    """`patience` is the seconds for which a trouble must be there, or gone, to be news."""

    def __init__(self, ledger: Ledger, patience: float) -> None:
        self.ledger = ledger
        self.patience = patience
        self._last = BLIND
        self._examined: float | None = None
        self._wrong: dict[Trouble, float] = {}
        """For how long each trouble that does not fire yet was seen. Short gaps do not reset it."""
        self._right: dict[Trouble, float] = {}
        """For how long each known trouble has been gone without a break."""
        self._news_since: dict[str, float] = {}
        self._next_call: dict[str, float] = {}
        self._failures: dict[str, int] = {}

    @property
    def is_well(self) -> bool:
        return not self._last.troubles and not self.ledger.firing

    def observe(self, examination: Examination, webhooks: Collection[str], now: float) -> None:
        # Nobody knows what happened during a long gap, so two looks alone decide nothing.
        step = 0.0 if self._examined is None else min(now - self._examined, self.patience / 2)
        self._last, self._examined = examination, now
        before, seen = self.ledger.firing, examination.troubles
        gone = {*filter(examination.clears, before), *(self._wrong.keys() - seen)}
        self._right = {each: self._right.get(each, -step) + step for each in gone}
        self._wrong |= {each: self._wrong.get(each, -step) + step for each in seen - before}
        begun, ended = self._lasting(self._wrong), self._lasting(self._right)
        for each in begun | ended:
            self._wrong.pop(each, None)
            self._right.pop(each, None)
        accounts = {name: self._account(name, before & ended, begun) for name in webhooks}
        self.ledger = Ledger((before | begun) - ended, accounts)

    def due(self, now: float) -> dict[str, News]:
        """Return what to send now, by webhook. Follow each with `sent` or `failed`."""
        news = {name: self._news(each) for name, each in self.ledger.accounts.items()}
        self._news_since = {n: self._news_since.get(n, now) for n in news if any(news[n])}
        # One fault shows in several ways within seconds, so those that are on their way can join.
        changing = self._wrong.keys() ^ self._right.keys()  # In both is a blip that is over.
        wait = self.patience / 2 if changing else 0
        return {
            name: news[name]
            for name, since in self._news_since.items()
            if now >= max(since + wait, self._next_call.get(name, now))
        }

    def sent(self, name: str, now: float) -> None:
        self._put(name, Account(told=self.ledger.firing))
        self._next_call[name] = now + self.patience
        self._failures.pop(name, None)
        self._news_since.pop(name, None)

    def failed(self, name: str, why: str, now: float) -> None:
        self.note(name, why)
        failures = self._failures[name] = self._failures.get(name, 0) + 1
        self._next_call[name] = now + backoff.delay(self.patience / 8, 5 * self.patience, failures)

    def note(self, name: str, failure: str) -> None:
        """Record how a call has ended, for `podling alert list`."""
        self._put(name, replace(self.ledger.accounts.get(name, Account()), failure=failure))

    def _lasting(self, timers: dict[Trouble, float]) -> frozenset[Trouble]:
        return frozenset(each for each, seconds in timers.items() if seconds >= self.patience)

    def _account(self, name: str, ended: frozenset[Trouble], begun: Iterable[Trouble]) -> Account:
        account = self.ledger.accounts.get(name)
        if account is None:
            return Account()
        missed = (account.missed | (ended - account.told)).difference(begun)
        return replace(account, missed=frozenset(sorted(missed)[:MISSED_MAX]))

    def _news(self, account: Account) -> News:
        firing = self.ledger.firing
        resolved = (account.told - firing) | account.missed
        return News((firing - account.told) | account.missed, resolved, account.is_restored)

    def _put(self, name: str, account: Account) -> None:
        self.ledger = replace(self.ledger, accounts=self.ledger.accounts | {name: account})
