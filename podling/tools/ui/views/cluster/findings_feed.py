"""Diagnoses the applications every few seconds, but only while a page shows the result."""

import asyncio
import contextlib
import logging
from collections.abc import AsyncGenerator, Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final

import orjson

from podling.aiokit.concurrency.tasks import TaskSet
from podling.cluster.errors import LauncherError
from podling.cluster.state import cluster_file
from podling.diagnosis.facts import LISTED, Facts
from podling.diagnosis.findings import Diagnosis
from podling.kube import kinds
from podling.kube.client.transport import TransportError
from podling.kube.kinds import Kind
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.launcher.checks import applications, questions
from podling.tools.ui import failover, health
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.session import LIST_SECONDS, Session
from podling.tools.ui.views.cluster import findings_picture, vitals

log = logging.getLogger(__name__)

INTERVAL: Final = 3.0
FRAME_SECONDS: Final = 0.1
REST: Final = 5
"""A big cluster is diagnosed less often: the pause grows by this many times the computing time."""
FAILURES: Final = 3
"""Consecutive failures after which the last result is withdrawn. One or two may hit an election."""
NO_QUORUM: Final = "the cluster is down or has no quorum"


class _NotChecked(Exception):
    """Says why there is no diagnosis."""


class _Forbidden(_NotChecked):
    """The user lacks a permission, which says nothing about the cluster."""


class FindingsFeed:
    """All pages share one diagnosis. Nothing is watched until a page first shows it."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._client = session.client
        self._pages = 0
        self._task: asyncio.Task[None] | None = None
        self._picture: Object | None = None
        self._decoded: dict[bytes, Object] = {}
        self._has_logged = False
        self._computing_seconds = 0.0
        # The rules may take seconds, during which the other feeds must go on.
        self._thread = ThreadPoolExecutor(1, "diagnosis")

    async def follow(self, _: Parameters) -> AsyncGenerator[object]:
        """Yield the picture of the findings whenever it has changed."""
        sent = None
        with self._diagnosed():
            while True:
                if self._picture != sent:
                    yield (sent := self._picture)
                await asyncio.sleep(FRAME_SECONDS)

    @contextlib.contextmanager
    def _diagnosed(self) -> Iterator[None]:
        if not self._pages:
            self._picture = None
            self._task = self._session.tasks.keep(self._diagnose_with_quorum, name="diagnosis")
        self._pages += 1
        try:
            yield
        finally:
            self._pages -= 1
            if self._task and not self._pages:
                self._task.cancel()
                self._decoded = {}

    async def _diagnose_with_quorum(self) -> None:
        """Withdraw the result as soon as the quorum is lost, since a diagnosis then waits long."""
        checks = health.checks(self._session)
        async with TaskSet("diagnosis") as tasks, contextlib.aclosing(checks):
            running: asyncio.Task[None] | None = tasks.keep(self._keep_diagnosing, name="rounds")
            async for has_quorum in checks:
                if has_quorum:
                    running = running or tasks.keep(self._keep_diagnosing, name="rounds")
                elif running:
                    running.cancel()
                    running, why = None, applications.not_checked(NO_QUORUM)
                    self._picture = findings_picture.unknown(why, is_forbidden=False)

    async def _keep_diagnosing(self) -> None:
        failures = 0
        diagnosis: Diagnosis | None = None
        while True:
            self._computing_seconds = 0.0
            try:
                facts = await self._gather()
                silent = await questions.silent_nodes(self._client, facts)
                counted = await self._compute(partial(vitals.of, silent=silent), facts)
                if diagnosis is not None and not failures:  # The next waits for silent nodes.
                    self._picture = findings_picture.of(diagnosis, counted)
                ask = partial(questions.answer, self._client)
                diagnosis = await questions.diagnosed(facts, ask, self._compute)
                if layout := self._session.layout:
                    diagnosis = applications.aimed_at(layout, diagnosis)
                self._picture, failures = findings_picture.of(diagnosis, counted), 0
            except (_NotChecked, ApiError, TransportError, LauncherError) as error:
                failures += 1
                if self._picture is None or failures >= FAILURES:
                    self._picture = findings_picture.unknown(
                        applications.not_checked(str(error)),
                        is_forbidden=isinstance(error, _Forbidden),
                    )
            pause = INTERVAL / FAILURES if 0 < failures < FAILURES else INTERVAL
            await asyncio.sleep(pause + REST * self._computing_seconds)

    async def _gather(self) -> Facts:
        # Without a quorum, caches still answer, but with objects that may be out of date.
        if not await failover.reaches_quorum(self._client, self._session.replicas.values()):
            raise _NotChecked(NO_QUORUM)
        # A rule would take a kind that cannot be read for one without objects.
        if forbidden := await self._forbidden():
            names = ", ".join(kind.plural for kind in forbidden)
            raise _Forbidden(f"your user may not list and watch these in all namespaces: {names}")
        now, layout = await self._session.time.measure(), self._session.layout
        encoded = await self._snapshot()
        machines = {}
        if layout is not None:
            machines = applications.machines(layout, cluster_file.load(layout.cluster_file))
        return Facts(await self._compute(self._decode, encoded), now, machines)

    async def _forbidden(self) -> list[Kind]:
        async def may(verb: str, group: str, resource: str) -> bool:
            kind = kinds.SELF_SUBJECT_ACCESS_REVIEW
            spec = {"resourceAttributes": {"verb": verb, "group": group, "resource": resource}}
            review = {"apiVersion": kind.api_version, "kind": kind.kind, "spec": spec}
            return bool((await self._client.create(kind, review))["status"].get("allowed"))

        async def may_follow(group: str, resource: str) -> bool:
            return await may("list", group, resource) and await may("watch", group, resource)

        if await may_follow("*", "*"):
            return []
        return [kind for kind in LISTED if not await may_follow(kind.group, kind.plural)]

    async def _snapshot(self) -> dict[Kind, list[bytes]]:
        """Return the objects of one moment. They stay encoded, so that this is quick."""
        informer = self._session.informers.informer
        informers = [informer(kind, field_selector=fields) for kind, fields in LISTED.items()]
        try:
            async with asyncio.timeout(LIST_SECONDS):
                for each in informers:
                    await each.wait_synced()
        except TimeoutError:
            raise _NotChecked(f"the {each.kind.plural} have not been read yet") from None
        return {each.kind: [*filter(None, map(each.encoded, each.keys()))] for each in informers}

    def _decode(self, encoded: Mapping[Kind, Sequence[bytes]]) -> dict[Kind, list[Object]]:
        """Reuse unchanged objects. Making all anew would stall every thread to collect garbage."""
        known = self._decoded
        self._decoded = latest = {
            each: known.get(each) or orjson.loads(each) for own in encoded.values() for each in own
        }
        return {kind: [latest[each] for each in own] for kind, own in encoded.items()}

    async def _compute[Given, Result](
        self, work: Callable[[Given], Result], given: Given
    ) -> Result:
        loop = asyncio.get_running_loop()
        began = loop.time()
        try:
            return await loop.run_in_executor(self._thread, work, given)
        except Exception as error:
            if not self._has_logged:
                self._has_logged = True
                log.exception("the diagnosis of applications has failed")
            raise _NotChecked(f"there is an error in Podling ({type(error).__name__})") from error
        finally:
            self._computing_seconds += loop.time() - began
