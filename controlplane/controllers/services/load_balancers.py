"""Gives every LoadBalancer Service an address from the cluster's pool, as MetalLB does.

The Service's status is the only record. A Service with a `loadBalancerClass` is left to that class,
and one with an address from outside the pool is left to the controller that wrote it.
"""

from collections.abc import Collection
from ipaddress import IPv4Network

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, Result
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

SHARING_ANNOTATIONS = ("metallb.io/allow-shared-ip", "metallb.universe.tf/allow-shared-ip")


class AllocationError(Exception):
    """No load balancer address can be allocated for the Service. The message says why."""


def plan_address(service: Object, pool: IPv4Network, taken: Collection[str]) -> str | None:
    """Return the address to write into the Service's status, or None to leave it. Raises
    AllocationError.
    """
    spec, current = service["spec"], _ingress(service)
    requested = spec.get("loadBalancerIP")
    if not _is_ours(service) or (current and (not requested or requested in current)):
        return None
    addresses = [str(address) for address in pool.hosts()]
    if current and current[0] not in addresses:
        return None
    if requested and requested not in addresses:
        raise AllocationError(f"loadBalancerIP {requested} is not in the pool {pool}")
    if requested in taken:
        raise AllocationError(f"loadBalancerIP {requested} belongs to another Service")
    free = requested or next((address for address in addresses if address not in taken), None)
    if free is None:
        raise AllocationError(f"all addresses of the pool {pool} are in use")
    return str(free)


def may_share(one: Object, other: Object) -> bool:
    """Whether two Services have asked to share an address, and can do so."""
    terms = _terms_of_sharing(one)
    return bool(terms) and terms == _terms_of_sharing(other) and not _ports(one) & _ports(other)


def _terms_of_sharing(service: Object) -> tuple[object, ...]:
    """With the policy Local, one node must have the pods of all Services of an address."""
    spec = service["spec"]
    key = next(filter(None, map(meta.annotations(service).get, SHARING_ANNOTATIONS)), "")
    pods = spec.get("externalTrafficPolicy") == "Local" and (
        spec.get("selector") or meta.name(service)
    )
    return (meta.namespace(service), key, pods) if key else ()


def _ports(service: Object) -> set[tuple[str, int]]:
    return {(each["protocol"], each["port"]) for each in service["spec"].get("ports") or ()}


def _is_ours(service: Object) -> bool:
    spec = service["spec"]
    return spec.get("type") == "LoadBalancer" and not spec.get("loadBalancerClass")


def _ingress(service: Object) -> list[str]:
    points = ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    return [point.get("ip") or "" for point in points]


class LoadBalancerController(KeyController):
    """Allocates addresses to LoadBalancer Services, one Service at a time."""

    name = "load-balancers"

    def __init__(self, context: ControllerContext, pool: IPv4Network) -> None:
        super().__init__(context)
        self._context = context
        self._pool = pool
        self._services = context.informers.informer(kinds.SERVICE)
        #: The address assigned to each Service key, which the cache may not show yet.
        self._given: dict[str, str] = {}
        #: Services without an address, and why.
        self._waiting: dict[str, str] = {}

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._services, self._changed)

    def _changed(self, key: str) -> None:
        for each in (key, *self._waiting):  # An address may have become free.
            self._reconciler.enqueue(each)

    async def _reconcile(self, key: str) -> Result:
        service, reported = self._services.get(key), self._waiting.pop(key, None)
        if service is None or not _is_ours(service):
            self._given.pop(key, None)
            return DONE
        try:
            address = plan_address(service, self._pool, self._taken(service))
        except AllocationError as error:
            self._waiting[key] = str(error)
            if reported != str(error):
                self._context.recorder.event(service, WARNING, "AllocationFailed", str(error))
            return DONE
        if address is not None:
            self._given[key] = address
            await self._assign(service, address)
        return DONE

    def _taken(self, service: Object) -> set[str]:
        """Return the addresses of the other Services, except those that it may share."""
        services = list(self._services.objects())
        exempt = {meta.key(service)}
        if service["spec"].get("loadBalancerIP"):
            exempt.update(meta.key(other) for other in services if may_share(service, other))
        held = [(meta.key(other), address) for other in services for address in _ingress(other)]
        return {address for key, address in (*held, *self._given.items()) if key not in exempt}

    async def _assign(self, service: Object, address: str) -> None:
        patch = {
            "metadata": {"resourceVersion": service["metadata"]["resourceVersion"]},
            "status": {"loadBalancer": {"ingress": [{"ip": address, "ipMode": "VIP"}]}},
        }
        await self._context.client.patch(
            kinds.SERVICE, meta.name(service), patch, meta.namespace(service), subresource="status"
        )
        self._context.recorder.event(service, NORMAL, "IPAllocated", f"Assigned IP {address}")
