"""Finds devices on one node for all requests of a pod, by a depth-first search for the first
fit.
"""

import hashlib
from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from podling.controlplane.scheduler.devices.inventory import Allocations, Amounts, Device, Inventory
from podling.controlplane.scheduler.devices.requests import Request, device_claim
from podling.controlplane.scheduler.node_info import NodeFacts
from podling.kube.objects import meta, resource_lists
from podling.kube.objects.meta import Object

MAX_DEVICES: Final = 32
"""Most devices that the API allows in one claim."""
MAX_STEPS: Final = 10_000
"""Most devices tried on one node, because constraints can make the search exponential."""


class SearchTooLongError(Exception):
    """The search for devices on a node did not finish within MAX_STEPS."""


class Choice(NamedTuple):
    request: Request
    device: Device


class Allocator:
    """Searches one node for devices. Each instance serves a single call of `allocate`."""

    def __init__(self, inventory: Inventory, allocations: Allocations, node: NodeFacts) -> None:
        self._allocations = allocations
        self._devices: list[Device] = []
        self._remaining: Counter[tuple[str, ...]] = Counter()
        self._all_known = True
        for pool in inventory.pools(node.name):
            devices = [device for device in pool.devices if device.is_available_on(node)]
            if pool.complete:
                self._devices += devices
                self._remaining.update(allocations.remaining(pool))
            elif devices:
                self._all_known = False
        self._chosen: list[Choice] = []
        self._steps = 0

    def allocate(self, requests: Sequence[Sequence[Request]]) -> list[Choice] | None:
        """Return devices for one alternative of each request, or None if there are not enough.

        Raises ClaimError and SearchTooLongError.
        """
        return self._chosen if self._satisfy(requests) else None

    def _satisfy(self, requests: Sequence[Sequence[Request]]) -> bool:
        if not requests:
            return True
        for request in requests[0]:
            selected = [device for device in self._devices if request.selects(device)]
            self._count_steps(len(selected) // 10)
            count = request.count or (len(selected) if self._all_known else 0)
            has = sum(choice.request.claim is request.claim for choice in self._chosen)
            free = [device for device in selected if self._is_free(request, device)]
            if 0 < count <= MAX_DEVICES - has and self._choose(request, free, count, requests[1:]):
                return True
        return False

    def _choose(
        self,
        request: Request,
        devices: Sequence[Device],
        count: int,
        later: Sequence[Sequence[Request]],
    ) -> bool:
        """Try to choose `count` more of `devices` such that the `later` requests can be satisfied
        too.
        """
        if not count:
            return self._satisfy(later)
        for index in range(len(devices) - count + 1):
            self._count_steps(1)
            choice = Choice(request, devices[index])
            needs = self._needs(choice)
            fits = all(amount <= self._remaining[key] for key, amount in needs.items())
            if not (fits and self._meets_constraints(choice)):
                continue
            self._chosen.append(choice)
            self._remaining.subtract(needs)
            if self._choose(request, devices[index + 1 :], count - 1, later):
                return True
            self._remaining.update(needs)
            self._chosen.pop()
        return False

    def _count_steps(self, steps: int) -> None:
        self._steps += steps
        if self._steps > MAX_STEPS:
            raise SearchTooLongError

    def _is_free(self, request: Request, device: Device) -> bool:
        available = request.admin_access or device.shared or not self._is_taken(device)
        return available and request.tolerates(device)

    def _is_taken(self, device: Device) -> bool:
        return self._allocations.is_allocated(device) or any(
            other is device and not request.admin_access for request, other in self._chosen
        )

    def _needs(self, choice: Choice) -> Amounts:
        request, device = choice
        if request.admin_access:
            return {}
        if not device.shared:
            return device.counters
        share = request.share_of(device) or {}
        needs = {device.id.capacity_key(name): amount.nanos for name, amount in share.items()}
        return needs if self._is_taken(device) else {**needs, **device.counters}

    def _meets_constraints(self, choice: Choice) -> bool:
        claim = choice.request.claim
        constraints = device_claim(claim).get("constraints") or ()
        for constraint in filter(choice.request.is_subject_to, constraints):
            must_match = bool(constraint.get("matchAttribute"))
            name = constraint["matchAttribute" if must_match else "distinctAttribute"]
            value = choice.device.attribute(name)
            if value is None or any(
                (device.attribute(name) == value) != must_match
                for request, device in self._chosen
                if request.claim is claim and request.is_subject_to(constraint)
            ):
                return False
        return True


def allocation_result(claim: Object, chosen: Sequence[Choice], node_name: str) -> Object:
    """Return a claim's `status.allocation`, built from its share of the `chosen` devices."""
    own = [choice for choice in chosen if choice.request.claim is claim]
    requests = list(dict.fromkeys(choice.request for choice in own))
    config = [
        {"source": "FromClass", "requests": [request.name], **each}
        for request in requests
        for each in request.device_class["spec"].get("config") or ()
    ] + [
        {"source": "FromClaim", **each}
        for each in device_claim(claim).get("config") or ()
        if any(request.is_subject_to(each) for request in requests)
    ]
    devices = {"results": list(map(_result, own)), "config": config}
    result: Object = {"devices": {field: value for field, value in devices.items() if value}}
    if term := _node_term([choice.device for choice in own], node_name):
        result["nodeSelector"] = {"nodeSelectorTerms": [term]}
    return result


def _result(choice: Choice) -> Object:
    request, device = choice
    result: Object = {"request": request.name, **device.id._asdict()}
    for field in ("adminAccess", "tolerations"):
        if request.spec.get(field):
            result[field] = request.spec[field]
    if device.shared:
        seed = "/".join((meta.uid(request.claim), request.name, *device.id))
        uid = hashlib.sha256(seed.encode()).hexdigest()
        result["shareID"] = "-".join((uid[:8], uid[8:12], uid[12:16], uid[16:20], uid[20:32]))
        result["consumedCapacity"] = resource_lists.dump(request.share_of(device) or {})
    return result


def _node_term(devices: Sequence[Device], node_name: str) -> Object:
    """Return the node selector term for the nodes that can reach all the devices; empty if any
    can.
    """
    if any(device.node_name or device.spec.get("bindsToNode") for device in devices):
        return {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node_name]}]}
    term: Object = {}
    for selector in filter(None, (device.node_selector for device in devices)):
        # The selector of a slice has exactly one term.
        for field, requirements in selector["nodeSelectorTerms"][0].items():
            known = term.setdefault(field, [])
            known += [each for each in requirements if each not in known]
    return term
