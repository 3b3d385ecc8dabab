"""Mirrors the hand-written Endpoints of Services without a selector into EndpointSlices.

Source: the page "EndpointSlices", section "EndpointSlice mirroring";
pkg/controller/endpointslicemirroring.
"""

import ipaddress
from contextlib import suppress
from random import Random

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.deletion import delete_if_present
from podling.controlplane.controllers.services import endpoints
from podling.controlplane.controllers.services.endpoints import Ports
from podling.kube import kinds
from podling.kube.control.event_recorder import WARNING
from podling.kube.control.reconciler import DONE, Result
from podling.kube.objects import generated_names, meta
from podling.kube.objects.endpoint_slices import SERVICE_NAME_LABEL, TRIGGER_TIME
from podling.kube.objects.errors import AlreadyExists, Forbidden, NotFound
from podling.kube.objects.meta import Object

MANAGER = "endpointslicemirroring-controller.k8s.io"
SKIP = "endpointslice.kubernetes.io/skip-mirror"
MIRROR_INDEX = "controllers/mirrored-service"
CAPACITY = 1000
"""Most addresses mirrored from each subset."""
_NOT_COPIED = frozenset({TRIGGER_TIME, "kubectl.kubernetes.io/last-applied-configuration"})


def by_mirrored_service(slice_: Object) -> list[str]:
    """Index mirrored EndpointSlices by the key of their Service (MIRROR_INDEX)."""
    labels = meta.labels(slice_)
    if labels.get(endpoints.MANAGED_BY) != MANAGER:
        return []
    return [meta.join_key(meta.namespace(slice_), labels.get(SERVICE_NAME_LABEL, ""))]


def plan_mirror(found: Object) -> tuple[list[Object], list[tuple[str, str]]]:
    """Return the slices that mirror an Endpoints object, and Events about addresses left out.

    A slice is named after its ports, so that it can be found again.
    """
    groups: dict[tuple[str, Ports], dict[str, Object]] = {}
    invalid = skipped = 0
    subsets = [(endpoints.ports_of(each), [each]) for each in found.get("subsets") or ()]
    for ports, merged in _repacked(subsets):
        count = 0
        for field, ready in (("addresses", True), ("notReadyAddresses", False)):
            for address in (each for subset in merged for each in subset.get(field) or ()):
                try:
                    ip = ipaddress.ip_address(address["ip"])
                except ValueError:
                    invalid += 1
                    continue
                if count >= CAPACITY:
                    skipped += 1
                    continue
                count += 1
                group = groups.setdefault((f"IPv{ip.version}", ports), {})
                group[str(ip)] = _endpoint(str(ip), address, ready=ready)
    events = []
    if invalid:
        text = f"Skipped {invalid} invalid IP addresses when mirroring to EndpointSlices"
        events.append(("InvalidIPAddress", text))
    if skipped:
        text = (
            f"A max of {CAPACITY} addresses can be mirrored to EndpointSlices per Endpoints "
            f"subset. {skipped} addresses were skipped"
        )
        events.append(("TooManyAddressesToMirror", text))
    slices = [
        _slice(found, family, ports, list(group.values()))
        for (family, ports), group in groups.items()
    ]
    return slices, events


def _repacked(subsets: list[tuple[Ports, list[Object]]]) -> list[tuple[Ports, list[Object]]]:
    """Return each port once, together with the other ports that have the same addresses."""
    by_addresses: dict[frozenset[object], tuple[Ports, list[Object]]] = {}
    for ports, merged in endpoints.regroup(subsets).items():
        readiness = {
            (address["ip"], (address.get("targetRef") or {}).get("uid")): field
            for field in ("addresses", "notReadyAddresses")
            for subset in merged
            for address in subset.get(field) or ()
        }
        key = frozenset(readiness.items())
        earlier, first = by_addresses.get(key, ((), merged))
        by_addresses[key] = earlier + ports, first
    return list(by_addresses.values())


def _endpoint(ip: str, address: Object, *, ready: bool) -> Object:
    kept = ("hostname", "nodeName", "targetRef")
    named = {field: address[field] for field in kept if address.get(field)}
    return {"addresses": [ip], "conditions": {"ready": ready}, **named}


def _slice(found: Object, family: str, ports: Ports, listed: list[Object]) -> Object:
    base = f"{meta.name(found)}-"
    name = generated_names.generate(base, Random(f"{family} {ports}"))
    copied = {k: v for k, v in meta.annotations(found).items() if k not in _NOT_COPIED}
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "name": name,
            "generateName": base,
            "namespace": meta.namespace(found),
            "labels": {
                **meta.labels(found),
                SERVICE_NAME_LABEL: meta.name(found),
                endpoints.MANAGED_BY: MANAGER,
            },
            **({"annotations": copied} if copied else {}),
            "ownerReferences": [meta.controller_reference(found)],
        },
        "addressType": family,
        "endpoints": listed,
        "ports": endpoints.port_objects(ports),
    }


class EndpointsMirroringController(KeyController):
    """Keeps the mirrored EndpointSlices of each Endpoints object up to date."""

    name = "endpoints-mirroring"

    def __init__(self, context: ControllerContext, workers: int) -> None:
        super().__init__(context, workers)
        self._client = context.client
        self._recorder = context.recorder
        self._services = context.informers.informer(kinds.SERVICE)
        self._endpoints = context.informers.informer(kinds.ENDPOINTS)
        self._slices = context.informers.informer(kinds.ENDPOINT_SLICE)
        self._slices.add_index(MIRROR_INDEX, by_mirrored_service)

    async def _subscribe(self) -> None:
        enqueue = self._reconciler.enqueue
        await self._subscriptions.relate(self._slices, by_mirrored_service, enqueue)
        await self._subscriptions.add(self._services, enqueue)
        await self._subscriptions.add(self._endpoints, enqueue)

    async def _reconcile(self, key: str) -> Result:
        found, service = self._endpoints.get(key), self._services.get(key)
        wanted: list[Object] = []
        if found is not None and service is not None and _is_mirrored(found, service):
            wanted, events = plan_mirror(found)
            for reason, text in events:
                self._recorder.event(found, WARNING, reason, text)
        existing = {meta.name(one): one for one in self._slices.by_index(MIRROR_INDEX, key)}
        for one in wanted:
            if meta.name(one) in existing or not meta.is_deleting(found or {}):
                await self._write(one, existing.pop(meta.name(one), None))
        for stale in existing.values():
            await delete_if_present(self._client, kinds.ENDPOINT_SLICE, stale)
        return DONE

    async def _write(self, wanted: Object, existing: Object | None) -> None:
        if existing is None:
            # Either the informer will report the change soon, or the namespace is being deleted.
            with suppress(AlreadyExists, Forbidden, NotFound):
                await self._client.create(kinds.ENDPOINT_SLICE, wanted)
            return
        metadata = {**existing["metadata"], **wanted["metadata"]}
        if "annotations" not in wanted["metadata"]:
            metadata.pop("annotations", None)
        if (changed := {**existing, **wanted, "metadata": metadata}) != existing:
            await self._client.update(kinds.ENDPOINT_SLICE, changed)


def _is_mirrored(found: Object, service: Object) -> bool:
    """Whether an Endpoints object should be mirrored. Those of a Service with a selector are not,
    because its slices come from its pods.
    """
    leads = "control-plane.alpha.kubernetes.io/leader" in meta.annotations(found)
    skipped = meta.labels(found).get(SKIP) == "true"
    return not (leads or skipped or service["spec"].get("selector"))
