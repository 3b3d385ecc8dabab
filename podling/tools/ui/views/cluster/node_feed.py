"""Sends a page the nodes: a tile for each, cards with the pods for a few, and then what changes."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator
from functools import partial
from typing import Final

import orjson

from podling.aiokit.concurrency.tasks import TaskSet
from podling.kube.client.transport import TransportError
from podling.kube.kinds import NODE, POD
from podling.kube.objects import quantity
from podling.kube.objects.errors import ApiError
from podling.tools.ui import probing
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.session import Session
from podling.tools.ui.views.cluster import fault_labels
from podling.tools.ui.views.cluster.controls import Controls
from podling.tools.ui.views.cluster.node_board import UNSCHEDULED, Json, NodeBoard

CARDS_MAX: Final = 12
INTERVAL: Final = 0.1
USAGE_SECONDS: Final = 2.0
USAGE_PATH: Final = "/apis/metrics.k8s.io/v1beta1/nodes/"


class NodeFeed:
    def __init__(self, session: Session, controls: Controls) -> None:
        self._client = session.client
        self._controls = controls
        self._board = board = NodeBoard()
        # This view is shown first, so the lists begin while the browser is still starting.
        self._nodes = nodes = session.informers.informer(NODE)
        self._pods = pods = session.informers.informer(POD)
        nodes.subscribe(lambda name: board.set_node(name, nodes.view(name)))

        def refresh(key: str) -> None:
            board.set_pod(key, pods.view(key), session.time.now())

        pods.subscribe(refresh)
        session.tasks.keep(partial(session.time.keep_refreshing, pods, refresh), name="crashes")

    async def follow(self, parameters: Parameters) -> AsyncGenerator[object]:
        """The cards are those of the first nodes whose names contain the parameter `node`."""
        await self._wait_for_nodes()
        board = self._board
        wanted = parameters.get("node", "")
        # What the page was last sent, so that a message has only the changes.
        version = -1
        has_pods = False
        order = None
        matches = []
        cards: dict[str, Json] = {}
        usage: dict[str, Json] = {}
        async with TaskSet("nodes") as tasks:
            tasks.keep(partial(self._measure, cards, usage), name="usage")
            failure = tasks.spawn(probing.first_failure(self._client, NODE), name="probe")
            while not failure.done():
                changed = board.changed(version)
                message = {}
                if order is not board.order():
                    order = message["order"] = board.order()
                    matches = [wanted] if wanted in order else [n for n in order if wanted in n]
                shown = matches[:CARDS_MAX]
                if board.count(UNSCHEDULED):
                    shown.insert(0, UNSCHEDULED)
                faults = self._controls.faults()
                before = dict(cards)
                # The dict is refilled in place, because `_measure` reads it.
                cards.clear()
                for name in shown:
                    card = (
                        board.card(name) if name in changed or name not in before else before[name]
                    )
                    cards[name] = card | {
                        "usage": usage.get(name),
                        "faults": fault_labels.of(name, faults) if name else [],
                        "target": name in self._controls.targets,
                    }
                is_outdated = version != board.version or has_pods != self._pods.synced
                if message or is_outdated or cards != before:
                    version = board.version
                    has_pods = self._pods.synced
                    yield message | {
                        "tiles": {name: board.tile(name) for name in changed & board.nodes.keys()},
                        "cards": [card for name, card in cards.items() if card != before.get(name)],
                        "shown": shown,
                        "matches": len(matches),
                        "ready": sum(node.tone != "bad" for node in board.nodes.values()),
                        "pods": dict(board.tones),
                        "hasPods": has_pods,
                    }
                await asyncio.sleep(INTERVAL)
            raise probing.error_for_page(failure.result())

    async def _wait_for_nodes(self) -> None:
        """Raises ApiError or TransportError if the nodes or the pods cannot be listed."""
        while True:
            try:
                await asyncio.gather(*(probing.probe(self._client, each) for each in (NODE, POD)))
            except TransportError as error:
                raise probing.error_for_page(error) from error
            with contextlib.suppress(TimeoutError):
                return await asyncio.wait_for(self._nodes.wait_synced(), USAGE_SECONDS)

    async def _measure(self, cards: dict[str, Json], usage: dict[str, Json]) -> None:
        """Keep `usage` up to date for the real nodes among `cards`."""
        while True:
            real = [n for n, card in cards.items() if card["node"] and not card["node"]["hollow"]]
            found = await asyncio.gather(*map(self._usage, real))
            usage.clear()
            usage.update({name: each for name, each in zip(real, found, strict=True) if each})
            await asyncio.sleep(USAGE_SECONDS)

    async def _usage(self, name: str) -> Json | None:
        # The client would take its own timeout for a dead replica, though only a kubelet is silent.
        with contextlib.suppress(ApiError, TransportError, TimeoutError, LookupError, ValueError):
            async with asyncio.timeout(USAGE_SECONDS):
                response = await self._client.raw("GET", USAGE_PATH + name)
            used = orjson.loads(response.body)["usage"]
            return {each: float(quantity.parse(used[each])) for each in ("cpu", "memory")}
        return None
