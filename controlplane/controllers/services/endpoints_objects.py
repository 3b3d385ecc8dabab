"""Derives Endpoints objects, the older API that many programs still read, from EndpointSlices.

Each Service with a selector gets one, with at most a thousand addresses.

Source: the page "Service", section "Endpoints (deprecated)"; pkg/controller/endpoint.
"""

from collections.abc import Iterable

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.services import endpoints
from podling.controlplane.controllers.services.endpoints import HEADLESS, Ports
from podling.controlplane.controllers.services.endpointslice import SERVICE_INDEX, by_service
from podling.kube import kinds
from podling.kube.control.reconciler import DONE, Result
from podling.kube.objects import meta
from podling.kube.objects.errors import AlreadyExists, Forbidden, NotFound
from podling.kube.objects.meta import Object

MANAGED_BY, MANAGER = "endpoints.kubernetes.io/managed-by", "endpoint-controller"
OVER_CAPACITY = "endpoints.kubernetes.io/over-capacity"
CAPACITY = 1000


def plan_endpoints(service: Object, slices: Iterable[Object], found: Object | None) -> Object:
    """Return the desired Endpoints object for a Service. `found` is the existing one, if any."""
    subsets, truncated = _subsets(service, slices)
    labels = {**meta.labels(service), MANAGED_BY: MANAGER}
    labels.pop(HEADLESS, None)
    if service["spec"].get("clusterIP") == "None":
        labels[HEADLESS] = ""
    metadata: Object = {"name": meta.name(service), "namespace": meta.namespace(service)}
    base: Object = found or {"apiVersion": "v1", "kind": "Endpoints", "metadata": metadata}
    annotations = {**meta.annotations(base), OVER_CAPACITY: "truncated"}
    if not truncated:
        del annotations[OVER_CAPACITY]
    metadata = {**base["metadata"], "labels": labels, "annotations": annotations}
    planned = {**base, "metadata": metadata, "subsets": subsets}
    for holder, field in ((metadata, "annotations"), (planned, "subsets")):
        if not holder[field]:
            del holder[field]
    return planned


def _subsets(service: Object, slices: Iterable[Object]) -> tuple[list[Object], bool]:
    """Return the subsets, with addresses grouped by ports, and whether they had to be truncated."""
    (family, *_) = endpoints.address_types(service)
    groups: dict[Ports, list[Object]] = {}
    for one in slices:
        if one["addressType"] == family:
            groups.setdefault(endpoints.ports_of(one), []).extend(one.get("endpoints") or ())
    subsets, left, truncated = [], CAPACITY, False
    for ports, group in sorted(groups.items()):
        if not ports and service["spec"].get("ports"):
            continue  # these pods have none of them
        subset: Object = {}
        for field, ready in (("addresses", True), ("notReadyAddresses", False)):
            listed = sorted(
                (_address(one) for one in group if _is_shown(one) and _is_ready(one) is ready),
                key=lambda address: str(address["ip"]),
            )
            truncated = truncated or len(listed) > left
            if listed := listed[:left]:
                subset[field] = listed
            left -= len(listed)
        if subset:
            subsets.append(subset | _ports(ports))
    return subsets, truncated


def _is_ready(endpoint: Object) -> bool:
    return endpoint["conditions"].get("ready") is not False


def _is_shown(endpoint: Object) -> bool:
    """Whether an endpoint belongs in Endpoints, which cannot express serving while terminating."""
    return _is_ready(endpoint) or not endpoint["conditions"].get("terminating")


def _address(endpoint: Object) -> Object:
    kept = ("hostname", "nodeName", "targetRef")
    named = {field: endpoint[field] for field in kept if endpoint.get(field)}
    return {"ip": endpoint["addresses"][0], **named}


def _ports(ports: Ports) -> Object:
    listed = endpoints.port_objects(ports)
    shown = [{name: value for name, value in port.items() if value} for port in listed]
    return {"ports": shown} if shown else {}


class EndpointsController(KeyController):
    """Keeps the Endpoints object of each Service in sync with its EndpointSlices."""

    name = "endpoints"

    def __init__(self, context: ControllerContext, workers: int) -> None:
        super().__init__(context, workers)
        self._client = context.client
        self._services = context.informers.informer(kinds.SERVICE)
        self._slices = context.informers.informer(kinds.ENDPOINT_SLICE)
        self._endpoints = context.informers.informer(kinds.ENDPOINTS)
        self._slices.add_index(SERVICE_INDEX, by_service)
        self._abandoned: dict[str, str] = {}
        """The UID of the Endpoints that a Service had when it was deleted, by the Service's key."""

    async def _subscribe(self) -> None:
        enqueue = self._reconciler.enqueue
        await self._subscriptions.relate(self._slices, by_service, enqueue)
        await self._subscriptions.add(self._services, self._service_changed)
        await self._subscriptions.add(self._endpoints, enqueue)

    def _service_changed(self, key: str) -> None:
        """Enqueue a Service. If it was deleted, note its Endpoints for deletion.

        Hand-written Endpoints are deleted with their Service too, but may be created before it.
        """
        if self._services.view(key) is None and (found := self._endpoints.view(key)):
            self._abandoned[key] = meta.uid(found)
        self._reconciler.enqueue(key)

    async def _reconcile(self, key: str) -> Result:
        service, found = self._services.get(key), self._endpoints.get(key)
        if service is None and found is not None:
            ours = meta.labels(found).get(MANAGED_BY) == MANAGER
            if ours or self._abandoned.get(key) == meta.uid(found):
                await self._delete(found)
        self._abandoned.pop(key, None)
        if service is None:
            return DONE
        slices = self._slices.by_index(SERVICE_INDEX, key)
        if not endpoints.is_managed(service) or not slices:
            return DONE
        # All addresses are written each time, which costs several times as much as to read them.
        self._reconciler.pace(key, 3 * sum(len(one.get("endpoints") or ()) for one in slices))
        planned = plan_endpoints(service, slices, found)
        if found is None:
            try:
                await self._client.create(kinds.ENDPOINTS, planned)
            except (AlreadyExists, Forbidden, NotFound):
                return DONE  # heard of soon, or the namespace is on its way out
        elif planned != found:
            await self._client.update(kinds.ENDPOINTS, planned)
        return DONE

    async def _delete(self, found: Object) -> None:
        try:
            await self._client.delete(
                kinds.ENDPOINTS, meta.name(found), meta.namespace(found), uid=meta.uid(found)
            )
        except NotFound:
            return
