"""Follows the trace of every replica, but only while a page shows it."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator, Iterator
from http import HTTPStatus
from typing import Final

import orjson

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.state.cluster_file import HOLLOW_LABEL
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.kinds import LEASE, NODE
from podling.kube.objects import conditions, meta
from podling.kube.objects.errors import ApiError
from podling.launcher.chaos.targets import LEASES
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.session import Session, Stop
from podling.tools.ui.views.cluster.consensus import Consensus
from podling.tools.ui.views.cluster.controls import Controls

PATH: Final = "/podling/v1/raft"
INTERVAL: Final = 0.1
UNSEEN_INTERVAL: Final = 1.0
RETRY_SECONDS: Final = 0.3
REFUSED_SECONDS: Final = 5.0
PATIENCE_SECONDS: Final = 5.0
REFUSALS: Final[dict[int, str]] = {
    HTTPStatus.FORBIDDEN: "Only administrators may see Raft. Start `podling ui` without "
    "`--kubeconfig` on the cluster's machine.",
    HTTPStatus.NOT_FOUND: "This cluster has no Raft to show: it is in memory, or uses an external "
    "etcd. `podling up` starts one with three real replicas.",
}


class RaftFeed:
    """All pages share one trace of each replica, and one story."""

    def __init__(self, session: Session, controls: Controls) -> None:
        self._session = session
        self._controls = controls
        self._consensus = Consensus(session.replicas if session.layout else ())
        self._pages = 0
        self._stop_tracing: Stop = lambda: None
        self._refusals: dict[str, str] = {}
        self._leases = session.informers.informer(LEASE, namespace="kube-system")
        self._nodes = session.informers.informer(NODE)
        self._nodes.subscribe(self._node_changed, existing=False)
        session.tasks.keep(self._keep_noting, name="faults and duties")
        session.resized.append(self._follow_replicas)

    def _follow_replicas(self) -> None:
        replicas = self._session.replicas
        self._refusals = {name: why for name, why in self._refusals.items() if name in replicas}
        self._consensus.note_replicas(replicas, system_wall_clock())

    async def follow(self, _: Parameters) -> AsyncGenerator[object]:
        after = 0
        with self._traced():
            while True:
                await asyncio.sleep(INTERVAL)
                if len(self._refusals) == len(self._session.replicas):
                    yield {"refusal": min(self._refusals.values())}
                    await asyncio.sleep(1.0)
                    continue
                now = system_wall_clock()
                self._note(now)
                picture = self._consensus.picture(after, now)
                after = max((each["id"] for each in picture["messages"]), default=after)
                yield picture | {"targets": sorted(self._controls.targets)}

    async def _keep_noting(self) -> None:
        """Nothing records when a fault ends, so this looks even while no page is open."""
        while True:
            self._controls.find_targets()
            self._note(system_wall_clock())
            await asyncio.sleep(UNSEEN_INTERVAL)

    def _note(self, now: float) -> None:
        self._consensus.note_faults(self._controls.faults(), now)
        self._consensus.note_duties(self._duties(), now)

    @contextlib.contextmanager
    def _traced(self) -> Iterator[None]:
        if not self._pages:
            self._consensus.begin(system_wall_clock())
            self._stop_tracing = self._session.keep_for_each(self._trace, "raft")
        self._pages += 1
        try:
            yield
        finally:
            self._pages -= 1
            if not self._pages:
                self._stop_tracing()

    async def _trace(self, name: str, client: Client) -> None:
        while True:
            seconds = RETRY_SECONDS
            try:
                await self._read(name, client)
            except ApiError as error:
                self._refusals[name] = REFUSALS.get(error.code, f"The trace is refused: {error}")
                seconds = REFUSED_SECONDS if error.code in REFUSALS else 1.0
            except TransportError, TimeoutError:
                self._refusals.pop(name, None)
                if self._session.layout is None and not self._consensus.has_reports:
                    self._refusals[name] = "The cluster does not respond. Try `podling status`."
            self._consensus.lost(name)
            await asyncio.sleep(seconds)

    async def _read(self, name: str, client: Client) -> None:
        loop, rest = asyncio.get_running_loop(), b""
        async with client.stream(PATH) as pieces, asyncio.timeout(PATIENCE_SECONDS) as patience:
            self._refusals.pop(name, None)
            async for piece in pieces:
                patience.reschedule(loop.time() + PATIENCE_SECONDS)
                *lines, rest = (rest + piece).split(b"\n")
                for line in lines:
                    self._consensus.reported(orjson.loads(line), system_wall_clock())

    def _duties(self) -> dict[str, str]:
        leases = {duty: self._leases.view(f"kube-system/{name}") for duty, name in LEASES.items()}
        return {
            duty: (lease.get("spec") or {}).get("holderIdentity") or ""
            for duty, lease in leases.items()
            if lease
        }

    def _node_changed(self, name: str) -> None:
        before, node = self._nodes.previous(name), self._nodes.view(name)
        if before is None or node is None or HOLLOW_LABEL in meta.labels(node):
            return
        was, status = (conditions.status_of(each, "Ready") for each in (before, node))
        if status == "True" != was:
            self._note(system_wall_clock())  # The healing that led to this must come first.
            self._consensus.tell("good", f"{name} is Ready.", system_wall_clock())
        elif was == "True" != status:
            text = f"{name} is not Ready. If it stays so, its pods are evicted."
            self._consensus.tell("warning", text, system_wall_clock())
