"""The VolumeBinding plugin, which checks that a pod's claims can have their volumes on a node.

    bound claim                             the node must be able to reach its volume
    unbound claim of an Immediate class     the pod waits until the claim is bound
    claim that waits for its consumer       needs a free volume that the node reaches, or a new one,
                                            for which its driver may have to report enough room

It is pure, and the messages are upstream's, except that about a volume which is closed for a move.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from podling.controlplane.scheduler.node_info import NodeFacts, NodeInfo
from podling.controlplane.scheduler.plugins.plugin import (
    Change,
    ClaimChange,
    Plugin,
    PodRejected,
    has_new_labels,
)
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube.objects import label_selectors, meta, quantity, volume_state, volumes
from podling.kube.objects.label_selectors import LabelSelector
from podling.kube.objects.meta import Object

BIND_CONFLICT: Final = "node(s) didn't find available persistent volumes to bind"
NODE_CONFLICT: Final = "node(s) didn't match PersistentVolume's node affinity"
NO_VOLUME: Final = "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)"
NO_SPACE: Final = "node(s) did not have enough free storage"
UNBOUND: Final = "pod has unbound immediate PersistentVolumeClaims"


@dataclass(frozen=True, slots=True)
class UnboundClaim:
    """A claim whose volume is chosen together with the node."""

    claim: Object
    storage_class: Object
    candidates: tuple[Object, ...]
    """The volume that is reserved for the claim, or else those that are free."""
    room: tuple[LabelSelector, ...] | None = None
    """The nodes for which the driver has room for the claim; None if it does not tell."""


@dataclass(frozen=True, slots=True)
class PodVolumes:
    """The state of one pod's PersistentVolumeClaims, computed once for all nodes."""

    refusal: str = ""
    """The reason why the pod cannot be scheduled on any node; empty if there is none."""
    bound: tuple[Object | None, ...] = ()
    """The volumes of the pod's bound claims, with None for a volume that does not exist."""
    unbound: tuple[UnboundClaim, ...] = ()


NO_VOLUMES: Final = PodVolumes()


@dataclass(frozen=True, slots=True)
class Bindings:
    """The volume bindings and provisioning that must happen before a pod is bound to its node."""

    static: tuple[tuple[Object, Object], ...]
    """Pairs of an existing volume and the claim to bind it to."""
    provisioned: tuple[Object, ...]
    """The claims that need a volume provisioned for the node."""


def prefilter(
    pod: PodInfo,
    claim_of: Callable[[str], Object | None],
    volume_of: Callable[[str], Object | None],
    free: Callable[[Object], Iterable[Object]],
    classes: Mapping[str, Object],
    *,
    capacities: Callable[[Object], Iterable[Object] | None] = lambda storage_class: None,
) -> PodVolumes:
    """Sort a pod's claims into bound and unbound ones. `free` returns the volumes a claim might
    get, and `capacities` the CSIStorageCapacities of a class whose driver publishes them.
    """
    bound: list[Object | None] = []
    unbound = []
    claims = {each: claim_of(meta.join_key(pod.namespace, each.name)) for each in pod.claims}
    # Upstream looks for named claims that are missing before it looks at any claim.
    for wanted in sorted(claims, key=lambda each: each.ephemeral or claims[each] is not None):
        if refusal := _refusal(pod, wanted.name, wanted.ephemeral, claims[wanted]):
            return PodVolumes(refusal)
    for claim in claims.values():
        assert claim is not None
        storage_class = classes.get(volumes.class_of(claim))
        if volumes.is_bound(claim):
            bound.append(volume := volume_of(claim["spec"]["volumeName"]))
            if (record := volume_state.of(volume or {})) and not record.is_mountable:
                why = volume_state.why_closed(record)
                return PodVolumes(f'the volume of the claim "{meta.name(claim)}" waits: {why}')
        elif claim["spec"].get("volumeName") or not volumes.waits_for_consumer(storage_class):
            return PodVolumes(UNBOUND)
        else:
            assert storage_class is not None
            published = capacities(storage_class)
            room = None if published is None else _room(claim, published)
            candidates = _candidates(claim, free(claim))
            unbound.append(UnboundClaim(claim, storage_class, candidates, room))
    return PodVolumes("", tuple(bound), tuple(unbound))


def _room(claim: Object, capacities: Iterable[Object]) -> tuple[LabelSelector, ...]:
    """Return the topology of each CSIStorageCapacity in which the claim's volume can be created."""
    found = []
    for each in capacities:
        largest = each.get("maximumVolumeSize", each.get("capacity"))
        fits = largest is not None and quantity.parse(largest) >= volumes.requested(claim)
        if fits and each.get("nodeTopology") is not None:
            found.append(label_selectors.readable(each["nodeTopology"]))
    return tuple(found)


def _candidates(claim: Object, found: Iterable[Object]) -> tuple[Object, ...]:
    """Return the volume reserved for the claim, which it gets on any node, or else the free
    volumes.
    """
    free: list[Object] = []
    for volume in found:
        if not volumes.belongs_to(volume, claim):
            free.append(volume)
        elif volumes.best_match(claim, (volume,)) is not None:
            return (volume,)
    return tuple(free)


def _refusal(pod: PodInfo, name: str, ephemeral: bool, claim: Object | None) -> str:
    if claim is None:
        if ephemeral:
            waits = "waiting for ephemeral volume controller to create the persistentvolumeclaim"
            return f'{waits} "{name}"'
        return f'persistentvolumeclaim "{name}" not found'
    if (claim.get("status") or {}).get("phase") == "Lost":
        lost = claim["spec"].get("volumeName", "")
        return f'persistentvolumeclaim "{name}" bound to non-existent persistentvolume "{lost}"'
    if meta.is_deleting(claim):
        return f'persistentvolumeclaim "{name}" is being deleted'
    if ephemeral and (meta.controller_of(claim) or {}).get("uid") != pod.uid:
        key = meta.join_key(pod.namespace, name)
        return f"PVC {key} was not created for pod {pod.key} (pod is not owner)"
    return ""


def filter_reasons(pod_volumes: PodVolumes, node: NodeFacts) -> list[str]:
    """Return the reasons for rejecting the node; empty if the pod can have all its volumes
    there.
    """
    reasons = []
    if None in pod_volumes.bound:
        reasons.append(NO_VOLUME)
    if not all(one is None or _reaches(node, one) for one in pod_volumes.bound):
        reasons.append(NODE_CONFLICT)
    if (bindings := plan(pod_volumes, node)) is None:
        reasons.append(BIND_CONFLICT)
    elif any(
        not _has_room(wanted, node) and wanted.claim in bindings.provisioned
        for wanted in pod_volumes.unbound
    ):
        reasons.append(NO_SPACE)
    return reasons


def _has_room(wanted: UnboundClaim, node: NodeFacts) -> bool:
    return wanted.room is None or any(each.matches(node.labels) for each in wanted.room)


def plan(pod_volumes: PodVolumes, node: NodeFacts) -> Bindings | None:
    """Return the bindings that give every unbound claim a volume on this node, or None if one gets
    none.
    """
    static, provisioned = [], []
    taken: set[str] = set()
    for wanted in sorted(pod_volumes.unbound, key=lambda one: volumes.requested(one.claim)):
        claim = wanted.claim
        selected = meta.annotations(claim).get(volumes.SELECTED_NODE)
        if selected is None:
            match = volumes.best_match(claim, _within_reach(node, wanted), taken)
            if match is not None:
                taken.add(meta.name(match))
                static.append((match, claim))
                continue
        if selected not in (None, node.name) or not _can_provision(wanted, node):
            return None
        provisioned.append(claim)
    return Bindings(tuple(static), tuple(provisioned))


def _reaches(node: NodeFacts, volume: Object) -> bool:
    return volumes.is_reachable(volume, node.name, node.labels)


def _within_reach(node: NodeFacts, wanted: UnboundClaim) -> list[Object]:
    return [volume for volume in wanted.candidates if _reaches(node, volume)]


def _can_provision(wanted: UnboundClaim, node: NodeFacts) -> bool:
    """Whether the claim's class can provision a volume for this node. Never if one is reserved for
    it.
    """
    if any(volumes.belongs_to(volume, wanted.claim) for volume in wanted.candidates):
        return False
    if wanted.storage_class["provisioner"] == volumes.NO_PROVISIONER:
        return False
    topologies = wanted.storage_class.get("allowedTopologies") or ()
    return not topologies or any(
        all(
            node.labels.get(expression["key"]) in expression["values"]
            for expression in term["matchLabelExpressions"]
        )
        for term in topologies
        if term.get("matchLabelExpressions")
    )


class VolumeBinding(Plugin[PodVolumes]):
    name = "VolumeBinding"
    helped_by_preemption = False

    def __init__(self, volumes_of: Callable[[PodInfo], PodVolumes]) -> None:
        """`volumes_of` returns the current state of a pod's claims."""
        self._volumes_of = volumes_of

    def prepare(self, pod: PodInfo, snapshot: Snapshot) -> PodVolumes | None:
        found = self._volumes_of(pod)
        if found.refusal:
            raise PodRejected(found.refusal)
        return None if found is NO_VOLUMES else found

    def filter(self, state: PodVolumes, node: NodeInfo) -> Sequence[str]:
        return filter_reasons(state, node.facts)

    def woken_by(self, pod: PodInfo, change: Change) -> bool:
        if not isinstance(change, ClaimChange):
            return has_new_labels(change)
        return not change.key or change.key in pod.claim_keys
