"""What a node knows about meshed Services, their callers and their endpoints."""

import asyncio
import contextlib
from collections.abc import Callable, Mapping

from podling.firewall import address_sets
from podling.kube import kinds
from podling.kube.control.event_recorder import WARNING
from podling.kube.objects import endpoint_slices
from podling.proxy.http_core.balancing import Address
from podling.proxy.mesh import callers
from podling.proxy.mesh.context import MeshContext
from podling.proxy.mesh.names import ALLOWED_CALLERS, PREFIX
from podling.proxy.mesh.plans import Meshed

UNKNOWN = "podling:unknown"
"""The identity of a pod that the node has not heard of. No rule allows it."""
IDENTITY_SECONDS, RESTRICTED_SECONDS = 1.0, 6.0
"""How long a connection waits until the address of its new pod is published, and how long if it
would otherwise be refused.
"""
_BY_SERVICE = "mesh-endpoints"


class Knowledge:
    """Answers from the node's informers. `services` is kept current by its owner."""

    def __init__(self, context: MeshContext, services: Mapping[str, Meshed]) -> None:
        self.services = services
        self._context = context
        self._pods = context.directory.by_address
        self._node = context.routes.node.name
        self._objects = context.routes.informers.informer(kinds.SERVICE)
        self._slices = context.routes.informers.informer(kinds.ENDPOINT_SLICE)
        self._slices.add_index(_BY_SERVICE, endpoint_slices.by_service)
        self._endpoints: dict[str, dict[Address, str]] = {}
        self._news = asyncio.Event()
        self.close = self._slices.subscribe(self._slice_changed, existing=False)

    def changed(self) -> None:
        """Wake up those who are in `until`."""
        self._news.set()
        self._news.clear()

    async def until(self, holds: Callable[[], object], seconds: float) -> None:
        """Wait for news that others may have had first, but no longer than `seconds`."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not holds():
                    await self._news.wait()

    async def identify(self, client: str, service: str) -> str:
        """Return the identity of the caller with this address, who calls `service`."""
        if client not in self._pods:
            if address_sets.parse(client) not in self._context.pod_addresses:
                return callers.OUTSIDE
            seconds = IDENTITY_SECONDS if self.allows(UNKNOWN, service) else RESTRICTED_SECONDS
            await self.until(lambda: client in self._pods, seconds)
        pod = self._pods.get(client)
        return UNKNOWN if pod is None else callers.identity(pod.namespace, pod.service_account)

    def allows(self, caller: str, service: str) -> bool:
        meshed = self.services.get(service)
        allowed = None if meshed is None else meshed.settings.callers
        return allowed is None or allowed.allows(caller)

    def refusal(self, caller: str, service: str) -> str:
        """Say why a caller may not call a Service, also in an Event; empty if it may."""
        if self.allows(caller, service):
            return ""
        text = f"{caller} is not among the {PREFIX}{ALLOWED_CALLERS} of the Service {service}"
        self.warn(service, "CallerDenied", text)
        return text

    def warn(self, service: str, reason: str, message: str) -> None:
        if (found := self._objects.view(service)) is not None:
            self._context.routes.events.event(found, WARNING, reason, message)

    def endpoints(self, service: str) -> Mapping[Address, str]:
        """Return all endpoints of a Service, ready or not, with the nodes that its slices name."""
        found = self._endpoints.get(service)
        if found is None:
            found = {
                (address, port["port"]): endpoint.get("nodeName") or ""
                for one in self._slices.by_index(_BY_SERVICE, service)
                for port in one.get("ports") or ()
                for endpoint in one.get("endpoints") or ()
                for address in endpoint["addresses"][:1]
                if port.get("port")
            }
            if found:
                self._endpoints[service] = found
        return found

    def tunnel_to(self, service: str, endpoint: Address, *, called: str = "") -> str:
        """Return the node whose tunnel leads to an endpoint; empty if it is called directly.

        `called` is the Service whose route has led to `service`. Either can ask for mutual TLS.
        """
        if self._context.machines is None:
            return ""
        meshed = filter(None, map(self.services.get, (service, called)))
        if not any(one.settings.mutual_tls for one in meshed):
            return ""
        pod = self._pods.get(endpoint[0])
        node = pod.node if pod else self.endpoints(service).get(endpoint, "")
        return "" if node == self._node else node

    def _slice_changed(self, key: str) -> None:
        for state in self._slices.states(key):
            for service in endpoint_slices.by_service(state):
                self._endpoints.pop(service, None)
        self.changed()
