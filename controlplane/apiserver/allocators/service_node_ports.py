"""Gives the ports of NodePort and LoadBalancer Services a node port each."""

from collections.abc import Iterable

from podling.controlplane.apiserver.allocators.node_ports import NodePorts, PortTaken
from podling.controlplane.apiserver.registry.write_hooks import Nothing, Reservation
from podling.controlplane.apiserver.strategies.networking.service_validation import (
    HEALTH_CHECK_PORT,
    needs_health_check,
)
from podling.kube.kinds import SERVICE
from podling.kube.objects import errors, meta
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

_ALLOCATED = "provided port is already allocated"


def ports_of(service: Object | None) -> set[int]:
    """Return the node ports of a Service, including its health check port."""
    spec = (service or {}).get("spec") or {}
    numbers = [port.get("nodePort") for port in spec.get("ports") or ()]
    return {number for number in (*numbers, spec.get(HEALTH_CHECK_PORT)) if number}


def wants_ports(service: Object) -> bool:
    """Return whether the Service's ports need node ports."""
    spec = service["spec"]
    if spec.get("type") == "LoadBalancer":
        return bool(spec.get("allocateLoadBalancerNodePorts", True))
    return bool(spec.get("type") == "NodePort")


def _shared_check_port(service: Object | None) -> int | None:
    """Return the port of the health check, if a node would have to serve traffic on it too."""
    spec = (service or {}).get("spec") or {}
    number: int | None = spec.get(HEALTH_CHECK_PORT)
    served = {
        one.get("nodePort") for one in spec.get("ports") or () if one.get("protocol") == "TCP"
    }
    return number if number in served else None


def _unallocated(service: Object) -> list[list[tuple[Object, str]]]:
    """Return the fields to set for each node port to allocate; TCP and UDP of a port share one."""
    spec = service["spec"]
    places: dict[object, list[tuple[Object, str]]] = {}
    for port in spec.get("ports") or ():
        if wants_ports(service) and not port.get("nodePort"):
            places.setdefault(port.get("port"), []).append((port, "nodePort"))
    if needs_health_check(spec) and not spec.get(HEALTH_CHECK_PORT):
        places[HEALTH_CHECK_PORT] = [(spec, HEALTH_CHECK_PORT)]
    return list(places.values())


def _assign(missing: list[list[tuple[Object, str]]], numbers: Iterable[int]) -> None:
    for places, number in zip(missing, numbers, strict=False):
        for holder, field in places:
            holder[field] = number


class ServiceNodePorts:
    """The `WriteHook` that allocates and frees the node ports of a Service."""

    def __init__(self, ports: NodePorts) -> None:
        self._ports = ports

    async def reserve(self, new: Object, old: Object | None, *, dry_run: bool) -> Reservation:
        had, requested = ports_of(old), ports_of(new)
        wanted = requested - had
        valid = self._ports.range
        for port in sorted(wanted):
            if port not in valid:
                raise _invalid(
                    new,
                    port,
                    "provided port is not in the valid range. "
                    f"The range of valid ports is {valid[0]}-{valid[-1]}",
                )
        if (shared := _shared_check_port(new)) and shared != _shared_check_port(old):
            raise _invalid(new, shared, _ALLOCATED)
        missing = _unallocated(new)
        if dry_run:
            used = await self._ports.used() if wanted or missing else set()
            if taken := wanted & used:
                raise _invalid(new, min(taken), _ALLOCATED)
            _assign(missing, (port for port in valid if port not in used and port not in wanted))
            return Nothing()
        try:
            drawn = await self._ports.take(wanted, len(missing))
        except PortTaken as error:
            raise _invalid(new, error.port, _ALLOCATED) from error
        _assign(missing, drawn)
        return _Taken(self._ports, wanted | set(drawn), had - requested)

    async def released(self, old: Object) -> None:
        await self._ports.release(ports_of(old))


class _Taken:
    """Frees the old ports when the write commits, or the new ones when it is rolled back."""

    def __init__(self, ports: NodePorts, taken: set[int], freed: set[int]) -> None:
        self._ports = ports
        self._taken = taken
        self._freed = freed

    async def commit(self) -> None:
        await self._ports.release(self._freed)

    async def rollback(self) -> None:
        await self._ports.release(self._taken)


def _invalid(service: Object, port: int, detail: str) -> errors.Invalid:
    ports = service["spec"].get("ports") or ()
    index = next((i for i, one in enumerate(ports) if one.get("nodePort") == port), None)
    path = f"spec.{HEALTH_CHECK_PORT}" if index is None else f"spec.ports[{index}].nodePort"
    wrong = FieldError.invalid(path, port, detail)
    return errors.Invalid(kind=SERVICE, name=meta.name(service), errors=[wrong])
