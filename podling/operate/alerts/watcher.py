"""The loop that checks the cluster, and sends alerts and heartbeats to the webhooks.

Every control-plane machine runs one watcher. The watcher on the machine whose replica leads the
controllers sends the cluster's alerts, and stores their state in the API for its successor. A lost
quorum, and later its return, is reported by every watcher separately. A call that succeeded just
before a crash may be repeated.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Set
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.diagnosis.problems import NO_QUORUM
from podling.kube.objects.errors import ApiError
from podling.operate.alerts import messages, records
from podling.operate.alerts.check_results import UNCHECKED, CheckResult
from podling.operate.alerts.notifier import Notifier
from podling.operate.alerts.records import ClusterRecord, MachineRecord, Records

log = logging.getLogger(__name__)

ROUNDS: Final = 4
"""How many times the checks run within the time that a problem must last before its alert fires."""


@dataclass(frozen=True, slots=True)
class WatcherIdentity:
    """The machine and the cluster for which a watcher sends alerts."""

    sender: str
    cluster_id: str
    replicas: Set[str] | None
    """The names of this machine's control-plane replicas, or None if it is the only machine."""


class Watcher:
    """Runs the checks periodically, and calls the webhooks with `call`, such as `delivery.call`.

    The watcher runs in a process of its own, so it may block the event loop.
    """

    def __init__(
        self,
        layout: Layout,
        identity: WatcherIdentity,
        api: Records,
        examine: Callable[[], CheckResult],
        call: Callable[[str, object], Awaitable[str]],
    ) -> None:
        self._layout = layout
        self._identity = identity
        self._api = api
        self._examine = examine
        self._call = call
        self._remembered = records.recall(layout)
        self._settings = self._remembered.settings
        self._own = Notifier(self._remembered.ledger, self._settings.patience)
        self._shared: Notifier | None = None
        self._stored = ClusterRecord(), ""
        self._next_beat = 0.0

    async def run(self, is_wanted: Callable[[], bool]) -> None:
        """Keep checking until the last webhook is removed, or `is_wanted` returns False."""
        while is_wanted():
            if not await self.look():
                return
            await asyncio.sleep(self._settings.patience / ROUNDS)

    async def look(self) -> bool:
        """Run the checks once and send what is due. Return whether there are still webhooks."""
        try:
            self._settings, _ = self._api.settings()
            if not self._settings.webhooks:
                self._api.forget_shared()
                self._layout.alerts.unlink(missing_ok=True)
                return False
            self._remember()
            shared, own = self._lead(), CheckResult()
        except (LauncherError, ApiError, OSError) as error:
            log.warning("cannot read the records of alerts: %s", error)
            shared, own = None, self._without_api()
        await self._report(self._own, own, self._remember)
        if shared is not None:
            found = self._examined()
            found = UNCHECKED if NO_QUORUM in found.troubles else found
            if await self._report(shared, found, self._store):
                await self._beat(shared)
        return True

    def _lead(self) -> Notifier | None:
        """Return the `Notifier` for the cluster's alerts if this machine leads the controllers, and
        so must send them. Otherwise, return None.
        """
        if (
            self._identity.replicas is not None
            and self._api.leader() not in self._identity.replicas
        ):
            self._shared = None
            return None
        stored, version = self._api.shared()
        if self._shared is None or version != self._stored[1]:
            is_old = stored.cluster_id != self._identity.cluster_id
            ledger = stored.ledger.restored() if is_old else stored.ledger
            self._shared = Notifier(ledger, self._settings.patience)
            self._stored = stored, version
        return self._shared

    def _without_api(self) -> CheckResult:
        if NO_QUORUM in self._examined().troubles:
            return CheckResult(frozenset({NO_QUORUM}))
        if self._identity.replicas is None:
            return UNCHECKED
        # The leader's watcher reports what is the matter with this machine.
        return CheckResult(hidden=frozenset({NO_QUORUM[1:]}))

    def _examined(self) -> CheckResult:
        try:
            return self._examine()
        except Exception:  # Whatever has broken the checks, somebody must hear of it.
            log.exception("the checks have failed")
            return UNCHECKED

    async def _report(
        self, notifier: Notifier, found: CheckResult, save: Callable[[], bool]
    ) -> bool:
        """Pass the result of the checks to a `Notifier`, and send the messages that are due to the
        webhooks.

        Return False, and send nothing, if another watcher has taken over.
        """
        clock, webhooks = asyncio.get_running_loop().time, self._settings.webhooks
        notifier.patience = self._settings.patience
        notifier.observe(found, [each.name for each in webhooks], clock())
        if not save():
            return False
        due = notifier.due(clock())

        async def send(webhook: records.Webhook) -> None:
            message = messages.of(due[webhook.name], self._identity.sender)
            if why := await self._call(webhook.url, message):
                log.warning("cannot alert %r: %s", webhook, why)
                notifier.failed(webhook.name, why, clock())
            else:
                notifier.sent(webhook.name, clock())
            save()

        await asyncio.gather(*(send(w) for w in webhooks if w.name in due and not w.is_heartbeat))
        return True

    async def _beat(self, notifier: Notifier) -> None:
        now, patience = asyncio.get_running_loop().time(), self._settings.patience
        if not notifier.is_well or now < self._next_beat:
            return
        beating = [each for each in self._settings.webhooks if each.is_heartbeat]
        failures = await asyncio.gather(*(self._call(each.url, None) for each in beating))
        for webhook, why in zip(beating, failures, strict=True):
            notifier.note(webhook.name, why)
        # The last round within the period calls, since the one after it would be late.
        self._next_beat = now if any(failures) else now + patience - patience / ROUNDS
        self._store()

    def _remember(self) -> bool:
        """Save the webhooks and the alert state in this machine's local file.

        A failure is only logged, so that alerts are still sent when the disk is full.
        """
        record = MachineRecord(settings=self._settings, ledger=self._own.ledger)
        try:
            if record != self._remembered:
                records.remember(self._layout, record)
                self._remembered = record
        except OSError as error:
            log.warning("cannot write %s: %s", self._layout.alerts, error)
        return True

    def _store(self) -> bool:
        """Store the state of the cluster's alerts. Return False if another watcher has taken over.

        Other failures are only logged, so that they hold back no message.
        """
        assert self._shared is not None
        record = ClusterRecord(cluster_id=self._identity.cluster_id, ledger=self._shared.ledger)
        try:
            if record != self._stored[0]:
                self._stored = record, self._api.save_shared(record, self._stored[1])
        except (LauncherError, ApiError, OSError) as error:
            log.warning("cannot record which alerts were sent: %s", error)
            return not (isinstance(error, ApiError) and error.code == HTTPStatus.CONFLICT)
        return True
