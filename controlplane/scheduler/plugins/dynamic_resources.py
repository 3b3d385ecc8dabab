"""The DynamicResources plugin: a pod needs a node where its ResourceClaims have or can get devices.

The messages are upstream's.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from podling.controlplane.scheduler.devices.allocator import Allocator, Choice, SearchTooLongError
from podling.controlplane.scheduler.devices.inventory import selects
from podling.controlplane.scheduler.devices.requests import ClaimError, Request, requests_of
from podling.controlplane.scheduler.node_info import NodeFacts, NodeInfo
from podling.controlplane.scheduler.plugins.plugin import (
    ACCEPTED,
    Change,
    DeviceChange,
    GetObject,
    Plugin,
    PodChange,
    PodRejected,
    fewest_is_best,
    has_new_labels,
)
from podling.controlplane.scheduler.pod_info import PodClaim, PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube import kinds
from podling.kube.objects import meta, resource_claims
from podling.kube.objects.meta import Object

CANNOT_ALLOCATE: Final = "cannot allocate all claims"
ELSEWHERE: Final = "resourceclaim not available on the node"
TIMED_OUT: Final = "timed out trying to allocate devices"
ADMIN_ACCESS: Final = "resource.kubernetes.io/admin-access"
"""The label of the namespaces whose claims may have admin access to devices that are in use."""
MAX_TIMEOUTS: Final = 3
"""Number of nodes on which the device search may time out before no further node is tried."""


@dataclass(slots=True)
class PodDevices:
    """The ResourceClaims of one pod, and the devices found for them on each node."""

    claims: list[Object]
    requests: list[list[Request]]
    """The requests of the claims that are not allocated yet."""
    chosen: dict[str, list[Choice]] = field(default_factory=dict)
    """The devices chosen on each node that `filter` has accepted, by node name."""
    timeouts: int = 0


def pod_devices(pod: PodInfo, get: GetObject) -> PodDevices:
    """Look up a pod's ResourceClaims and their requests. Raises PodRejected."""
    claims = [_claim(pod, wanted, get) for wanted in dict.fromkeys(pod.resource_claims)]
    for claim in claims:
        others = [each for each in resource_claims.consumers(claim) if each["uid"] != pod.uid]
        if len(others) >= resource_claims.MAX_CONSUMERS:
            raise PodRejected("resourceclaim in use")
    try:
        requests = [
            alternatives
            for claim in claims
            if resource_claims.allocation(claim) is None
            for alternatives in requests_of(claim, partial(get, kinds.DEVICE_CLASS))
        ]
    except ClaimError as error:
        raise PodRejected(str(error)) from None
    is_admin = pod.namespace_labels.get(ADMIN_ACCESS) == "true"
    if not is_admin and any(first.admin_access for first, *_ in requests):
        needed = f"the `{ADMIN_ACCESS}: true` label on the containing namespace"
        raise PodRejected(f"admin access to devices requires {needed}")
    return PodDevices(claims, requests)


def has_claims(pod: PodInfo, get: GetObject) -> bool:
    """Whether all of a pod's ResourceClaims exist. Until then, it waits without a message."""
    try:
        return all(_claim(pod, wanted, get) for wanted in pod.resource_claims)
    except PodRejected:
        return False


def _claim(pod: PodInfo, wanted: PodClaim, get: GetObject) -> Object:
    if not wanted.name:
        raise PodRejected(f'pod "{pod.key}": ResourceClaim not created yet')
    key = meta.join_key(pod.namespace, wanted.name)
    claim = get(kinds.RESOURCE_CLAIM, key)
    if claim is None:
        raise PodRejected(f'could not find ResourceClaim "{key}"')
    if meta.is_deleting(claim):
        raise PodRejected(f'resourceclaim "{wanted.name}" is being deleted')
    if wanted.ephemeral and (meta.controller_of(claim) or {}).get("uid") != pod.uid:
        text = f"ResourceClaim {key} was not created for pod {pod.key} (pod is not owner)"
        raise PodRejected(text)
    return claim


class DynamicResources(Plugin[PodDevices]):
    name = "DynamicResources"
    helped_by_preemption = False

    def __init__(self, get: GetObject, allocator_for: Callable[[NodeFacts], Allocator]) -> None:
        self._get = get
        self._allocator_for = allocator_for

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> PodDevices | None:
        return pod_devices(pod, self._get) if pod.resource_claims else None

    def filter(self, state: PodDevices, node: NodeInfo) -> Sequence[str]:
        """Raises ClaimError if a selector fails, which keeps the pod off all other nodes too."""
        for allocation in filter(None, map(resource_claims.allocation, state.claims)):
            if not selects(allocation.get("nodeSelector"), node.facts):
                return (ELSEWHERE,)
        if state.timeouts == MAX_TIMEOUTS:
            return (TIMED_OUT,)
        try:
            chosen = self._allocator_for(node.facts).allocate(state.requests)
        except SearchTooLongError:
            state.timeouts += 1
            return (TIMED_OUT,)
        if chosen is None:
            return (CANNOT_ALLOCATE,)
        state.chosen[node.facts.name] = chosen
        return ACCEPTED

    def score(self, state: PodDevices, nodes: Sequence[NodeInfo]) -> list[float] | None:
        """Score nodes higher if they satisfy earlier alternatives of `firstAvailable`."""
        ranks = {each: rank for listed in state.requests for rank, each in enumerate(listed)}
        chosen = (state.chosen.get(node.facts.name, ()) for node in nodes)
        return fewest_is_best([sum(ranks[request] for request in dict(each)) for each in chosen])

    def woken_by(self, pod: PodInfo, change: Change) -> bool:
        if isinstance(change, PodChange):
            return change.after is not None and change.after.key == pod.key
        if not isinstance(change, DeviceChange):
            return has_new_labels(change)
        return not change.key or any(
            change.key == meta.join_key(pod.namespace, claim.name) for claim in pod.resource_claims
        )
