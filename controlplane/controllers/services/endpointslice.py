"""The EndpointSlice controller, which publishes the addresses behind a Service and their
readiness.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from random import Random

from podling.controlplane.controllers import indexes
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.expected_writes import ExpectedWrites
from podling.controlplane.controllers.services import endpoints
from podling.controlplane.controllers.services.endpoints import Ports
from podling.kube import kinds
from podling.kube.control.event_recorder import WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import generated_names, label_selectors, meta
from podling.kube.objects.endpoint_slices import SERVICE_NAME_LABEL
from podling.kube.objects.errors import Invalid
from podling.kube.objects.meta import Object

SERVICE_INDEX = "controllers/service"


def by_service(slice_: Object) -> list[str]:
    """Index the slices that this controller manages by the key of their Service (SERVICE_INDEX)."""
    labels = meta.labels(slice_)
    if labels.get(endpoints.MANAGED_BY) != endpoints.MANAGER:
        return []
    return [meta.join_key(meta.namespace(slice_), labels.get(SERVICE_NAME_LABEL, ""))]


@dataclass(slots=True)
class SlicePlan:
    """The EndpointSlices to create, update and delete for one Service."""

    create: list[Object] = field(default_factory=list)
    update: list[Object] = field(default_factory=list)
    delete: list[Object] = field(default_factory=list)


def plan_slices(
    service: Object,
    pods: Iterable[Object],
    slices: Sequence[Object],
    zones: Mapping[str, str],
    capacity: int,
    rng: Random,
) -> SlicePlan:
    """Plan a Service's slices, with at most `capacity` endpoints each. Endpoints stay in their
    slice.

    `slices` are all that this controller manages for a Service of this name. Those of an earlier
    Service, or without an owner, are replaced, because nothing else would ever correct them.
    """
    plan, pods = SlicePlan(), list(pods)
    wanted = endpoints.is_managed(service) and not meta.is_deleting(service)
    by_family: dict[str, list[Object]] = {
        family: [] for family in endpoints.address_types(service) if wanted
    }
    for one in slices:
        mine = meta.is_controlled_by(one, service)
        by_family.get(one.get("addressType", "") if mine else "", plan.delete).append(one)
    for family, existing in by_family.items():
        groups = endpoints.group_by_ports(service, pods, zones, family)
        _plan_family(service, family, groups, existing, capacity, rng, plan)
    return plan


def _plan_family(
    service: Object,
    family: str,
    groups: dict[Ports, list[Object]],
    existing: Sequence[Object],
    capacity: int,
    rng: Random,
    plan: SlicePlan,
) -> None:
    by_ports: dict[Ports, list[Object]] = {}
    for one in existing:
        by_ports.setdefault(endpoints.ports_of(one), []).append(one)
    # A Service without endpoints keeps one empty slice, which shows that it was reconciled.
    wanted = groups or {next(iter(by_ports), ()): []}
    for ports, found in wanted.items():
        filled = _fill(found, by_ports.pop(ports, []), capacity)
        keep_empty = not groups
        for one, contents in filled:
            if contents or keep_empty:
                keep_empty = False
                _change(service, one, contents, plan)
            else:
                plan.delete.append(one)
        for contents in _rest(found, filled, capacity, keep_empty=keep_empty):
            plan.create.append(_new_slice(service, family, ports, contents, rng))
    for obsolete in by_ports.values():
        plan.delete += obsolete


def _fill(
    found: Sequence[Object], slices: Sequence[Object], capacity: int
) -> list[tuple[Object, list[Object]]]:
    """Pair each slice with its new contents: its endpoints that still exist, then new ones that
    fit.
    """
    waiting = {_identity(endpoint): endpoint for endpoint in found}
    filled = []
    for one in sorted(slices, key=meta.name):
        held = map(_identity, one.get("endpoints") or ())
        kept = [waiting.pop(identity) for identity in held if identity in waiting]
        filled.append((one, kept))
    for _, contents in sorted(filled, key=lambda pair: -len(pair[1])):
        while waiting and len(contents) < capacity:
            contents.append(waiting.pop(next(iter(waiting))))
    return filled


def _rest(
    found: Sequence[Object],
    filled: Sequence[tuple[Object, list[Object]]],
    capacity: int,
    *,
    keep_empty: bool,
) -> list[list[Object]]:
    """Return the contents of the new slices needed for the endpoints that did not fit."""
    placed = {_identity(endpoint) for _, contents in filled for endpoint in contents}
    rest = [endpoint for endpoint in found if _identity(endpoint) not in placed]
    if not rest and keep_empty:
        return [[]]
    return [rest[start : start + capacity] for start in range(0, len(rest), capacity)]


def _identity(endpoint: Object) -> tuple[str, str]:
    addresses = endpoint.get("addresses") or [""]
    return (endpoint.get("targetRef") or {}).get("uid", ""), addresses[0]


def _change(service: Object, one: Object, contents: list[Object], plan: SlicePlan) -> None:
    labels = endpoints.slice_labels(service)
    same = (one.get("endpoints") or []) == contents and meta.labels(one) == labels
    if not same:
        metadata = {**meta.metadata(one), "labels": labels}
        plan.update.append({**one, "metadata": metadata, "endpoints": contents})


def _new_slice(
    service: Object, family: str, ports: Ports, contents: list[Object], rng: Random
) -> Object:
    base = f"{meta.name(service)}-"
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "name": generated_names.generate(base, rng),
            "namespace": meta.namespace(service),
            "generateName": base,
            "labels": endpoints.slice_labels(service),
            "ownerReferences": [meta.controller_reference(service)],
        },
        "addressType": family,
        "endpoints": contents,
        "ports": endpoints.port_objects(ports),
    }


class EndpointSliceController(KeyController):
    """Keeps the EndpointSlices of each Service in sync with the pods that it selects."""

    name = "endpointslice"

    def __init__(self, context: ControllerContext, workers: int, capacity: int) -> None:
        super().__init__(context, workers)
        self._context = context
        self._client = context.client
        self._capacity = capacity
        self._services = context.informers.informer(kinds.SERVICE)
        self._pods = context.informers.informer(kinds.POD)
        self._slices = context.informers.informer(kinds.ENDPOINT_SLICE)
        self._nodes = context.informers.informer(kinds.NODE)
        self._services.add_index(indexes.SELECTOR_INDEX, indexes.by_selector)
        self._pods.add_index(indexes.LABEL_INDEX, indexes.by_label)
        self._pods.add_index(indexes.NODE_INDEX, indexes.by_node)
        self._slices.add_index(SERVICE_INDEX, by_service)
        self._writes = ExpectedWrites(context, kinds.ENDPOINT_SLICE)
        self._zones: dict[str, str] = {}
        """The zone of each node that has one."""

    async def _subscribe(self) -> None:
        enqueue = self._reconciler.enqueue
        await self._subscriptions.add(self._nodes, self._note_zone)
        await self._subscriptions.add(self._slices, self._writes.observe)
        await self._subscriptions.relate(self._slices, by_service, enqueue)
        await self._subscriptions.relate(self._pods, self._selecting, enqueue)
        await self._subscriptions.add(self._services, enqueue)

    def _selecting(self, pod: Object) -> list[str]:
        """The Services that select a pod."""
        labels = meta.labels(pod).items()
        return [
            meta.key(service)
            for service in indexes.may_select(self._services, pod)
            if endpoints.is_managed(service) and service["spec"]["selector"].items() <= labels
        ]

    def _selected(self, service: Object) -> list[Object]:
        selector = label_selectors.from_map(service["spec"]["selector"])
        return indexes.selected(self._pods, meta.namespace(service), selector)

    async def _reconcile(self, key: str) -> Result:
        service = self._services.get(key)
        if service is None:
            # The garbage collector deletes the Service's slices through their owner references.
            self._writes.forget(key)
            return DONE
        if wait := self._writes.behind(key):
            return RequeueAfter(wait)
        pods = self._selected(service) if endpoints.is_managed(service) else []
        self._reconciler.pace(key, len(pods))
        slices = [
            one for one in self._slices.by_index(SERVICE_INDEX, key) if not meta.is_deleting(one)
        ]
        plan = plan_slices(service, pods, slices, self._zones, self._capacity, self._context.rng)
        try:
            await self._carry_out(key, plan)
        except Invalid as error:
            text = f"Error updating Endpoint Slices for Service {key}: {error}"
            self._context.recorder.event(service, WARNING, "FailedToUpdateEndpointSlices", text)
            raise
        return DONE

    def _note_zone(self, node: str) -> None:
        """Record a node's zone. If it has changed, so have the endpoints of the node's pods."""
        zone = (self._nodes.labels(node) or {}).get(endpoints.TOPOLOGY_ZONE, "")
        before = self._zones.pop(node, "")
        if zone:
            self._zones[node] = zone
        if zone != before:
            for key in self._pods.keys_by_index(indexes.NODE_INDEX, node):
                for service in self._selecting(self._pods.view(key) or {}):
                    self._reconciler.enqueue(service)

    async def _carry_out(self, key: str, plan: SlicePlan) -> None:
        for made in plan.create:
            await self._writes.create(key, made)
        for changed in plan.update:
            await self._client.update(kinds.ENDPOINT_SLICE, changed)
        for obsolete in plan.delete:
            await self._writes.delete(key, obsolete)
