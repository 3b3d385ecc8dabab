"""The EndpointSlice controller, which publishes the addresses behind a Service and their
readiness.
"""

from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from random import Random

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.expected_writes import ExpectedWrites
from podling.controlplane.controllers.housekeeping.pod_gc import runs_on_replica
from podling.controlplane.controllers.pod_control import is_namespace_terminating
from podling.controlplane.controllers.services import endpoints, topology_hints
from podling.controlplane.controllers.services.endpoints import Ports
from podling.controlplane.controllers.services.replacements import Replacements
from podling.controlplane.controllers.services.selected_pods import (
    SelectedPodsController,
    annotated,
)
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import annotation_values, generated_names, meta, pod_state
from podling.kube.objects.annotation_values import LISTENING
from podling.kube.objects.endpoint_slices import REPLACING, SERVICE_NAME_LABEL, TRIGGER_TIME
from podling.kube.objects.errors import Forbidden, Invalid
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
    unhinted: str = ""
    """Why there are no topology aware hints, although the Service asks for them."""


def plan_slices(
    service: Object,
    pods: Iterable[Object],
    slices: Sequence[Object],
    zones: Mapping[str, str],
    capacity: int,
    rng: Random,
    shares: Mapping[str, float] | None = None,
) -> SlicePlan:
    """Plan a Service's slices, with at most `capacity` endpoints each. Endpoints stay in their
    slice.

    `slices` are all that this controller manages for a Service of this name. Those of an earlier
    Service, or without an owner, are replaced, because nothing else would ever correct them.
    `shares` are those of the zones, if the Service wants topology aware hints.
    """
    plan, pods = SlicePlan(), list(pods)
    by_family: dict[str, list[Object]] = {family: [] for family in endpoints.address_types(service)}
    for one in slices:
        mine = meta.is_controlled_by(one, service)
        by_family.get(one.get("addressType", "") if mine else "", plan.delete).append(one)
    for family, existing in by_family.items():
        groups = endpoints.group_by_ports(service, pods, zones, family)
        if shares is not None:
            plan.unhinted = topology_hints.assign(chain(*groups.values()), shares)
        _plan_family(service, family, groups, existing, capacity, rng, plan)
    _reuse(service, plan)
    _note_listening(service, pods, slices, plan)
    if meta.is_deleting(service):
        plan.create.clear()
    return plan


def _note_listening(
    service: Object, pods: Sequence[Object], slices: Sequence[Object], plan: SlicePlan
) -> None:
    """Have each slice say where its pods listen, if the Service leads to all of their ports."""
    ports = {
        meta.uid(pod): annotation_values.write_ports(annotation_values.read_ports(text))
        for pod in (pods if annotation_values.has_all_ports(service) else ())
        if (text := meta.annotations(pod).get(LISTENING))
    }
    if not ports and not any(LISTENING in meta.annotations(one) for one in slices):
        return

    def noted(one: Object) -> Object:
        held = map(_identity, one.get("endpoints") or ())
        text = " ".join(f"{address}={ports[uid]}" for uid, address in held if ports.get(uid))
        return annotated(one, LISTENING, text)

    _annotate(plan, slices, noted)


def note_replacing(plan: SlicePlan, slices: Sequence[Object], *, is_replacing: bool) -> None:
    """Have each slice say whether the Service's pods are being replaced."""
    if is_replacing or any(REPLACING in meta.annotations(one) for one in slices):
        _annotate(plan, slices, lambda one: annotated(one, REPLACING, "true" * is_replacing))


def _annotate(plan: SlicePlan, slices: Sequence[Object], noted: Callable[[Object], Object]) -> None:
    planned = set(map(meta.name, (*plan.update, *plan.delete)))
    others = (one for one in slices if meta.name(one) not in planned)
    stale = [one for one in others if meta.annotations(noted(one)) != meta.annotations(one)]
    plan.create = list(map(noted, plan.create))
    plan.update = list(map(noted, (*plan.update, *stale)))


def _reuse(service: Object, plan: SlicePlan) -> None:
    """Rewrite obsolete slices instead of replacing them, which halves the writes."""
    for old in [one for one in plan.delete if meta.is_controlled_by(one, service)]:
        new = next((one for one in plan.create if one["addressType"] == old["addressType"]), None)
        if new is not None:
            plan.delete.remove(old)
            plan.create.remove(new)
            same = {name: old["metadata"][name] for name in ("name", "uid", "resourceVersion")}
            plan.update.append({**new, "metadata": new["metadata"] | same})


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
    current = set(map(_identity, chain(*groups.values())))
    for one in existing:
        if one.get("endpoints") and current.isdisjoint(map(_identity, one["endpoints"])):
            plan.delete.append(one)  # If it is reused, it loses its annotations, as upstream.
        else:
            by_ports.setdefault(endpoints.ports_of(one), []).append(one)
    # A Service without endpoints keeps one empty slice, which shows that it was reconciled.
    wanted = groups or {(): []}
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


class EndpointSliceController(SelectedPodsController):
    """Keeps the EndpointSlices of each Service in sync with the pods that it selects."""

    name = "endpointslice"

    def __init__(self, context: ControllerContext, workers: int, capacity: int) -> None:
        super().__init__(context, workers)
        self._capacity = capacity
        self._slices = context.informers.informer(kinds.ENDPOINT_SLICE)
        self._nodes = context.informers.informer(kinds.NODE)
        self._slices.add_index(SERVICE_INDEX, by_service)
        self._writes = ExpectedWrites(context, kinds.ENDPOINT_SLICE)
        self._incomplete: set[str] = set()
        """The Services that have pods on missing nodes."""
        self._hinted: set[str] = set()
        """The Services that have topology aware hints."""
        self._deployments = context.informers.informer(kinds.DEPLOYMENT)
        self._volumes = context.informers.informer(kinds.PERSISTENT_VOLUME)
        self._replacements = Replacements(self._deployments, self._volumes, self._enqueue_all)

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._nodes, self._node_changed)
        await self._subscriptions.add(self._slices, self._slice_changed)
        await self._subscriptions.add(self._deployments, self._replacements.deployment_changed)
        await self._subscriptions.add(self._volumes, self._replacements.volume_changed)
        await super()._subscribe()

    def _enqueue_all(self, namespace: str) -> None:
        for key in self._services.keys():  # noqa: SIM118
            if meta.split_key(key)[0] == namespace:
                self._reconciler.enqueue(key)

    def _node_changed(self, name: str) -> None:
        if self._incomplete and self._nodes.previous(name) is None:
            for key in sorted(self._incomplete):
                self._reconciler.enqueue(key)
        if self._hinted:
            states = self._nodes.previous(name), self._nodes.view(name)
            if len({topology_hints.node_weight(node or {}) for node in states}) > 1:
                for key in sorted(self._hinted):
                    self._reconciler.enqueue(key)

    def _slice_changed(self, key: str) -> None:
        """Enqueue the slice's Service, but not for the loss of an owner, as by orphaning."""
        self._writes.observe(key)
        states = self._slices.states(key)
        if len(states) < 2 or _contents(states[0]) != _contents(states[1]):
            for state in states:
                for service in by_service(state):
                    self._reconciler.enqueue(service)

    async def _reconcile(self, key: str) -> Result:
        service = self._services.get(key)
        self._incomplete.discard(key)
        if service is None or not endpoints.is_managed(service):
            # The garbage collector deletes the slices with their Service. As upstream, they
            # outlast its selector.
            self._writes.forget(key)
            self._hinted.discard(key)
            self._trigger_times.pop(key, None)
            return DONE
        if wait := self._writes.behind(key):
            return RequeueAfter(wait)
        pods = self._selected(service)
        self._reconciler.pace(key, len(pods))
        is_replacing = self._replacements.affects(service, pods)
        zones = {
            node: labels.get(endpoints.TOPOLOGY_ZONE, "")
            for node in set(map(pod_state.node_name, pods))
            if (labels := self._nodes.labels(node)) is not None
        }
        if not service["spec"].get("publishNotReadyAddresses"):
            pods = [pod for pod in pods if not self._is_stranded(service, pod, zones)]
        slices = [
            one for one in self._slices.by_index(SERVICE_INDEX, key) if not meta.is_deleting(one)
        ]
        shares = None
        if topology_hints.is_wanted(service):
            shares = topology_hints.zone_shares(self._nodes.read(topology_hints.node_weight))
        plan = plan_slices(service, pods, slices, zones, self._capacity, self._context.rng, shares)
        note_replacing(plan, slices, is_replacing=is_replacing)
        self._report_hints(service, plan.unhinted)
        try:
            await self._carry_out(key, plan)
        except (Invalid, Forbidden) as error:
            if not is_namespace_terminating(error):
                self._warn(service, str(error))
                raise
        return DONE

    def _is_stranded(self, service: Object, pod: Object, nodes: Container[str]) -> bool:
        """Whether a pod would be an endpoint but for its missing node, which is then reported."""
        node, key = pod_state.node_name(pod), meta.key(service)
        if node in nodes or not node or runs_on_replica(pod):
            return False
        if pod["status"].get("podIP") and not pod_state.is_finished(pod):
            self._incomplete.add(key)
            text = f"skipping Pod {meta.name(pod)} for Service {key}: Node {node} Not Found"
            self._warn(service, text)
        return True

    def _report_hints(self, service: Object, refusal: str) -> None:
        key, event = meta.key(service), self._context.recorder.event
        family = f"addressType: {endpoints.address_types(service)[0]}"
        is_hinted = topology_hints.is_wanted(service) and not refusal
        if is_hinted and key not in self._hinted:
            self._hinted.add(key)
            text = f"Topology Aware Hints has been enabled, {family}"
            event(service, NORMAL, "TopologyAwareHintsEnabled", text)
        elif refusal or (not is_hinted and key in self._hinted):
            self._hinted.discard(key)
            text = f"{refusal or 'Topology Aware Hints has been disabled'}, {family}"
            event(service, WARNING, "TopologyAwareHintsDisabled", text)

    def _warn(self, service: Object, why: str) -> None:
        text = f"Error updating Endpoint Slices for Service {meta.key(service)}: {why}"
        self._context.recorder.event(service, WARNING, "FailedToUpdateEndpointSlices", text)

    async def _carry_out(self, key: str, plan: SlicePlan) -> None:
        time = self._trigger_times.pop(key, "")
        for made in plan.create:
            await self._writes.create(key, annotated(made, TRIGGER_TIME, time))
        for changed in plan.update:
            await self._client.update(kinds.ENDPOINT_SLICE, annotated(changed, TRIGGER_TIME, time))
        for obsolete in plan.delete:
            await self._writes.delete(key, obsolete)


def _contents(one: Object) -> object:
    ports = one.get("ports"), meta.annotations(one).get(LISTENING)
    return meta.is_deleting(one), meta.labels(one), ports, one.get("endpoints")
