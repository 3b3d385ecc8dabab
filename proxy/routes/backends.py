"""Finds the endpoints of the Service ports that routes name."""

from collections.abc import Callable, Iterator, Mapping
from ipaddress import ip_address

from podling.kube import kinds
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import endpoint_slices, meta
from podling.kube.objects.meta import Object
from podling.proxy.http_core.balancing import Endpoints
from podling.proxy.http_core.table import Protocol, ServicePort
from podling.proxy.routes.external_names import ExternalNames, host_of, port_of
from podling.proxy.services import routing_table
from podling.proxy.services.routing_table import Endpoint, PortEndpoints, ProxyNode
from podling.proxy.services.unsafe_addresses import is_machine_local

APP_PROTOCOLS = {
    "grpc": Protocol.HTTP2,
    "h2c": Protocol.HTTP2,
    "http2": Protocol.HTTP2,
    "kubernetes.io/h2c": Protocol.HTTP2,
}
_BY_SERVICE = "http-backends"
_REPLACING = "http-replacing"
_BY_ALIASED = "http-aliases"


def find_port(service: Object | None, port: int | str) -> Object | None:
    """Return the TCP port of a Service that has this number or name."""
    field = "name" if isinstance(port, str) else "port"
    ports = (service or {}).get("spec", {}).get("ports") or ()
    tcp = (one for one in ports if one.get("protocol", "TCP") == "TCP")
    return next((one for one in tcp if one.get(field) == port), None)


def tcp_ports(service: Object | None) -> set[int | str]:
    """Return the numbers and names for which `find_port` finds a port."""
    ports = (service or {}).get("spec", {}).get("ports") or ()
    tcp = (one for one in ports if one.get("protocol", "TCP") == "TCP")
    return {one[field] for one in tcp for field in ("name", "port") if field in one}


def _pods_in(endpoint_slice: Object) -> Iterator[tuple[str, Object]]:
    """Yield the address and identity of each pod that is not terminating."""
    namespace = meta.namespace(endpoint_slice)
    for each in endpoint_slice.get("endpoints") or ():
        target = each.get("targetRef") or {}
        is_pod = target.get("kind") == kinds.POD.kind and target.get("name") and target.get("uid")
        if is_pod and not (each.get("conditions") or {}).get("terminating"):
            # The slice's namespace, so that its author cannot cause Events in another one.
            metadata = {"namespace": namespace, "name": target["name"], "uid": target["uid"]}
            pod = {"apiVersion": "v1", "kind": kinds.POD.kind, "metadata": metadata}
            yield from ((address, pod) for address in each.get("addresses") or ())


def _if_replacing(endpoint_slice: Object) -> list[str]:
    is_replacing = endpoint_slices.REPLACING in meta.annotations(endpoint_slice)
    return endpoint_slices.by_service(endpoint_slice) if is_replacing else []


class Backends:
    """Resolves Service ports. `changed` gets the key of each Service whose result may differ."""

    def __init__(
        self,
        node: ProxyNode,
        informers: InformerFactory,
        changed: Callable[[str], None],
        external: ExternalNames | None = None,
    ) -> None:
        self._external = external
        self._node = node
        self._changed = changed
        self._read: dict[str, dict[str, list[PortEndpoints]]] = {}
        self._pods: dict[str, dict[str, Object]] = {}
        self._services = informers.informer(kinds.SERVICE)
        self._slices = informers.informer(kinds.ENDPOINT_SLICE)
        self._slices.add_index(_BY_SERVICE, endpoint_slices.by_service)
        self._slices.add_index(_REPLACING, _if_replacing)
        if external is not None:
            self._services.add_index(_BY_ALIASED, lambda one: [external.service_at(host_of(one))])
        self._services.subscribe(self._service_changed, existing=False)
        self._slices.subscribe(self._slice_changed, existing=False)

    async def wait_synced(self) -> None:
        await self._services.wait_synced()
        await self._slices.wait_synced()

    def resolve(self, target: ServicePort) -> Endpoints:
        service = self._services.view(target.service)
        if self._external is None or not (host := host_of(service)):
            return self._from_slices(target)
        listed = find_port(service, target.port)
        port = port_of(listed, target.port)
        if aliased := self._external.service_at(host):
            return self._from_slices(ServicePort(aliased, port))
        if isinstance(port, str):
            return Endpoints()
        return Endpoints(
            ((host, port),), APP_PROTOCOLS.get((listed or {}).get("appProtocol") or "")
        )

    def is_replacing(self, service: str) -> bool:
        """Whether a release or a move of a volume is replacing the pods of a Service."""
        return self._slices.count_by_index(_REPLACING, service) > 0

    def has_ready(self, service: str) -> bool:
        return any(each.ready for port in self._ports_of(service).values() for each in port)

    def pods(self, service: str) -> Mapping[str, Object]:
        """Return the pods of a Service by their addresses, each with only its identity."""
        if service not in self._pods:
            slices = self._slices.by_index(_BY_SERVICE, service)
            self._pods[service] = dict(pair for each in slices for pair in _pods_in(each))
        return self._pods[service]

    def _from_slices(self, target: ServicePort) -> Endpoints:
        """Return the ready endpoints, or else those that are terminating but still serve."""
        port = find_port(self._services.view(target.service), target.port)
        if port is None:
            return Endpoints()
        found = self._ports_of(target.service).get(port.get("name") or "", ())
        ready = sorted({one for each in found for one in each.ready if self._is_safe(one)})
        draining = sorted({one for each in found for one in each.draining if self._is_safe(one)})
        protocol = APP_PROTOCOLS.get(port.get("appProtocol") or "")
        return Endpoints(tuple(ready or draining), protocol, bool(draining and not ready))

    def _ports_of(self, service: str) -> dict[str, list[PortEndpoints]]:
        """Return the endpoints of a Service's TCP ports by name, read once for all backends."""
        if service not in self._read:
            ports: dict[str, list[PortEndpoints]] = {}
            for endpoint_slice in self._slices.by_index(_BY_SERVICE, service):
                for each in routing_table.read_slice(endpoint_slice, headless=True):
                    if each.protocol == "TCP":
                        ports.setdefault(each.port, []).append(each)
            self._read[service] = ports
        return self._read[service]

    def _is_safe(self, endpoint: Endpoint) -> bool:
        try:
            ip_address(endpoint.address)
        except ValueError:
            return False
        return not (self._node.own_machine and is_machine_local(endpoint.address))

    def _slice_changed(self, key: str) -> None:
        for state in self._slices.states(key):
            for service in endpoint_slices.by_service(state):
                self._service_changed(service)

    def _service_changed(self, key: str) -> None:
        self._read.pop(key, None)
        self._pods.pop(key, None)
        self._changed(key)
        if self._external is not None:
            for alias in self._services.keys_by_index(_BY_ALIASED, key):
                self._changed(alias)
