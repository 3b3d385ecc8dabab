"""Reads the counts of the real nodes every second, for as long as a page shows them."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator
from functools import cached_property
from typing import Final

import msgspec

from podling.cluster.state.cluster_file import HOLLOW_LABEL
from podling.kube import kinds
from podling.kube.client import discovery
from podling.kube.client.transport import TransportError
from podling.kube.control.informer import Informer
from podling.kube.objects import endpoint_slices, meta, pod_state
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api as gateway
from podling.proxy.policy.denials import DENIED
from podling.tools.ui import probing
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.session import Session
from podling.tools.ui.views.traffic import sources
from podling.tools.ui.views.traffic.picture import Facts, picture
from podling.tools.ui.views.traffic.rates import Rates, Reading

INTERVAL: Final = 1.0
READING_SECONDS: Final = 2.0
DISCOVERY_ROUNDS: Final = 5
NODES_MAX: Final = 50
_ADDRESS: Final = "traffic/address"
_SERVICE: Final = "traffic/service"


class _Objects:
    """The informers of the view."""

    def __init__(self, session: Session) -> None:
        self._session, informer = session, session.informers.informer
        self.services, self.slices = informer(kinds.SERVICE), informer(kinds.ENDPOINT_SLICE)
        self.nodes = informer(kinds.NODE, label_selector=f"!{HOLLOW_LABEL}")
        self.essential = self.services, self.slices, self.nodes
        self._pods, self._ingresses = informer(kinds.POD), informer(kinds.INGRESS)
        self._denials = informer(kinds.EVENT, field_selector=f"reason={DENIED}")
        self._routes: list[Informer] = []
        self._callers = sources.Callers()
        self._pods.add_index(_ADDRESS, _addresses)
        self.slices.add_index(_SERVICE, endpoint_slices.by_service)

    async def follow_routes(self) -> None:
        """Gateway API consists of CRDs, which come and go. Raises ApiError or TransportError."""
        informers, served = (
            self._session.informers,
            await discovery.served_kinds(self._session.client),
        )
        offered = ((k.kind.plural, k.kind.version) for k in served if k.kind.group == gateway.GROUP)
        wanted = {kind for kind in gateway.preferred_kinds(offered) if kind.kind in gateway.ROUTES}
        for each in self._routes:
            if each.kind not in wanted:
                informers.release(each)
        self._routes = [informers.informer(kind) for kind in wanted]

    def facts(self, rates: Rates) -> Facts:
        routes = (route for each in (self._ingresses, *self._routes) for route in _all(each))
        services = {meta.key(each): each for each in _all(self.services)}
        by_service = rates.by_service()
        self._callers.record(by_service, services, self._pod_at)
        return Facts(
            services,
            [backend for route in routes for backend in sources.backends(route)],
            lambda key: self.slices.by_index(_SERVICE, key),
            self._pod_at,
            by_service,
            rates.ejected(),
            [each for each in _all(self._denials) if "message" in each],
            self._callers.by_service,
            rates.unserved(),
        )

    def _pod_at(self, address: str) -> Object | None:
        return next(iter(self._pods.by_index(_ADDRESS, address)), None)


class TrafficFeed:
    """The feed of the view. Nothing is watched until a page first shows it."""

    def __init__(self, session: Session) -> None:
        self._session = session

    @cached_property
    def _objects(self) -> _Objects:
        return _Objects(self._session)

    async def follow(self, parameters: Parameters) -> AsyncGenerator[object]:
        """Yield a picture every second. Raises if the cluster's Services cannot be listed."""
        rates, search = Rates(), parameters.get("search", "")
        while True:
            try:
                await probing.probe(self._session.client, kinds.SERVICE)
            except TransportError as error:
                raise probing.error_for_page(error) from error
            objects = self._objects
            await objects.follow_routes()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(READING_SECONDS):
                    for each in objects.essential:
                        await each.wait_synced()
            for _ in range(DISCOVERY_ROUNDS):
                nodes = sorted(objects.nodes.keys())
                errors = await asyncio.gather(*(self._read(n, rates) for n in nodes[:NODES_MAX]))
                unread = {node: error for node, error in zip(nodes, errors, strict=False) if error}
                unread |= dict.fromkeys(nodes[NODES_MAX:], f"only {NODES_MAX} nodes are read")
                rates.keep_only({*nodes} - unread.keys())
                yield picture(objects.facts(rates), search) | {
                    "isKnown": all(each.synced for each in objects.essential),
                    "isMeasuring": not rates.is_complete,
                    "nodes": len(nodes),
                    "unread": unread,
                }
                await asyncio.sleep(INTERVAL)

    async def _read(self, node: str, rates: Rates) -> str:
        """Return why the node could not be read, if so."""
        try:
            # The client would take its own timeout for a dead replica, though a node is silent.
            async with asyncio.timeout(READING_SECONDS):
                path = kinds.NODE.path("", node) + "/proxy/traffic"
                response = await self._session.client.raw("GET", path)
            rates.record(node, msgspec.json.decode(response.body, type=Reading))
        except (ApiError, TransportError, TimeoutError, msgspec.DecodeError) as error:
            return str(error) or "it does not respond"
        return ""


def _all(informer: Informer) -> list[Object]:
    return informer.views(informer.keys())


def _addresses(pod: Object) -> list[str]:
    """Return a pod's own IP addresses. Finished and `hostNetwork` pods have none."""
    if pod_state.is_finished(pod) or pod["spec"].get("hostNetwork"):
        return []
    return [each["ip"] for each in (pod.get("status") or {}).get("podIPs") or ()]
