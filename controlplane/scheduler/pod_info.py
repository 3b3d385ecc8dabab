"""What scheduling needs to know of a pod, worked out once each time the pod changes; pure.

A pod whose terms cannot be parsed is unschedulable, and still counts where it runs.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, fields
from operator import attrgetter
from typing import Any, Final, NamedTuple

from podling.kube.objects import (
    conditions,
    disruption,
    label_selectors,
    meta,
    pod_resources,
    pod_state,
    quantity,
    resource_claims,
    volumes,
)
from podling.kube.objects.label_selectors import LabelSelector, SelectorError
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import (
    TOPOLOGY_LABELS,
    NodeSelection,
    NodeTerm,
    Toleration,
    node_selection,
    node_term,
    tolerations,
)

#: Amounts by resource name, in billionths of a core, byte or piece.
Resources = Mapping[str, int]

DEFAULT_SCHEDULER: Final = "default-scheduler"
PREEMPTION_BY_SCHEDULER: Final = "PreemptionByScheduler"
"""The reason of a victim's condition DisruptionTarget."""

ASSUMED_CPU: Final = quantity.parse("100m").nanos
ASSUMED_MEMORY: Final = quantity.parse("200Mi").nanos
"""What a container without a request is taken to use when nodes are compared; upstream's values."""


class HostPort(NamedTuple):
    """A port of the node that the pod needs for itself."""

    address: str
    """`0.0.0.0` stands for all."""
    protocol: str
    port: int

    def clashes(self, other: "HostPort") -> bool:
        return (
            self.port == other.port
            and self.protocol == other.protocol
            and (self.address == other.address or "0.0.0.0" in (self.address, other.address))
        )


class SpreadConstraint(NamedTuple):
    """How evenly the pods that match `selector` should lie over the values of a node label."""

    topology_key: str
    max_skew: int
    required: bool
    selector: LabelSelector | None
    """None: the pods of the same group."""
    min_domains: int = 1
    """As long as there are fewer values of the label, the least of them counts as empty."""
    honors_affinity: bool = True
    """Whether nodes count only where the pod's node affinity lets it go."""
    honors_taints: bool = False
    """Whether nodes count only if the pod tolerates their taints."""

    @classmethod
    def of(cls, item: Mapping[str, Any], selector: LabelSelector | None) -> "SpreadConstraint":
        """Read a TopologySpreadConstraint."""
        return cls(
            item.get("topologyKey", ""),
            item.get("maxSkew", 1),
            item.get("whenUnsatisfiable", "DoNotSchedule") == "DoNotSchedule",
            selector,
            item.get("minDomains") or 1,
            item.get("nodeAffinityPolicy") != "Ignore",
            item.get("nodeTaintsPolicy") == "Honor",
        )


class PodTerm(NamedTuple):
    """Other pods, and how near is near: on nodes with the same value of a label."""

    topology_key: str
    selector: LabelSelector
    namespaces: frozenset[str]
    namespace_selector: LabelSelector
    """Further namespaces, by their labels."""

    def matches(self, other: "PodInfo") -> bool:
        return (
            other.namespace in self.namespaces
            or self.namespace_selector.matches(other.namespace_labels)
        ) and self.selector.matches(other.labels)


class PodAffinity(NamedTuple):
    """Which pods this one wants near it, and which far from it."""

    near: tuple[PodTerm, ...] = ()
    apart: tuple[PodTerm, ...] = ()
    """Required, as `near` is."""
    preferred: tuple[tuple[int, PodTerm], ...] = ()
    """Weights above zero want such pods near, below zero far."""


class PodClaim(NamedTuple):
    """A claim that the pod names, or that is created for it alone."""

    name: str
    """Empty for a ResourceClaim that has not been created yet."""
    ephemeral: bool


@dataclass(slots=True)
class PodInfo:
    """One pod in one state; equal if nothing changed that matters for where pods fit.

    It is never changed, but not frozen: that would make it four times as slow to create.
    """

    key: str
    uid: str
    namespace: str
    namespace_labels: Mapping[str, str]
    labels: Mapping[str, str]
    node_name: str
    """Where it is bound to; empty if it waits."""
    priority: int
    requests: Resources
    """What it is promised; every pod also takes one of `pods`."""
    assumed_cpu: int
    assumed_memory: int
    """What it is taken to use when nodes are compared."""
    host_ports: tuple[HostPort, ...]
    nodes: NodeSelection
    """Which ones may have it."""
    preferred_terms: tuple[tuple[int, NodeTerm], ...]
    """Weight (1 to 100) and what earns it."""
    tolerations: tuple[Toleration, ...]
    spread: tuple[SpreadConstraint, ...]
    affinity: PodAffinity
    claims: tuple[PodClaim, ...]
    """PersistentVolumeClaims."""
    resource_claims: tuple[PodClaim, ...]
    images: tuple[str, ...]
    """With their tags."""
    unreadable: str
    """What is wrong with its terms about other pods; empty if all can be parsed. Such a pod is
    unschedulable."""
    group: object
    """Equal for the pods that one owner made, or failing an owner, that are labelled alike: they
    are spread over nodes. None for a pod that stands alone."""
    finished: bool
    """It ended, or is about to vanish, without needing its node any more."""
    waits: bool
    """It has no node and needs one, from the scheduler named in `scheduler_name`."""
    gated: bool
    """It has scheduling gates."""
    scheduler_name: str
    preempts: bool
    """Whether pods of lower priority may go for it."""
    deleting: bool
    preempted: bool
    """It is being deleted to make room for another."""
    started: str = field(compare=False)
    """When it began to run, as the API writes times; empty before."""
    nominated_node: str = field(default="", compare=False)
    """Where room is being made for it."""

    @property
    def claim_keys(self) -> list[str]:
        return [meta.join_key(self.namespace, claim.name) for claim in self.claims]

    @property
    def signature(self) -> object:
        """Equal for pods that every plug-in treats alike; None for one that is like no other."""
        unique = self.claims or self.resource_claims or self.nominated_node
        return None if unique else _all_but_identity(self)

    @property
    def reference(self) -> Object:
        """As much of the pod as an Event about it needs."""
        name = meta.split_key(self.key)[1]
        metadata = {"name": name, "namespace": self.namespace, "uid": self.uid}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata}


_all_but_identity = attrgetter(
    *(each.name for each in fields(PodInfo) if each.name not in ("key", "uid"))
)


def pod_info(pod: Object, namespace_labels: Mapping[str, str] | None = None) -> PodInfo:
    """Raises ValueError or KeyError for a pod that no API server would have accepted."""
    spec = pod["spec"]
    phase = (pod.get("status") or {}).get("phase", "")
    affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    preferred = affinity.get("preferredDuringSchedulingIgnoredDuringExecution") or ()
    requests = _requests(pod)
    node_name = spec.get("nodeName") or ""
    finished = phase in pod_state.FINISHED
    deleting = meta.is_deleting(pod)
    return PodInfo(
        key=meta.key(pod),
        uid=meta.uid(pod),
        namespace=meta.namespace(pod),
        namespace_labels=namespace_labels or {},
        labels=meta.labels(pod),
        node_name=node_name,
        priority=spec.get("priority") or 0,
        requests=requests,
        assumed_cpu=_assumed(spec, requests, "cpu", ASSUMED_CPU),
        assumed_memory=_assumed(spec, requests, "memory", ASSUMED_MEMORY),
        host_ports=tuple(_host_ports(spec)),
        nodes=node_selection(spec),
        preferred_terms=tuple(
            (wish.get("weight", 0), node_term(wish.get("preference") or {})) for wish in preferred
        ),
        tolerations=tolerations(spec),
        spread=tuple(_spread(item) for item in spec.get("topologySpreadConstraints") or ()),
        affinity=_pod_affinity(spec.get("affinity") or {}, pod),
        claims=tuple(_claims(pod)),
        resource_claims=tuple(
            PodClaim(name, not entry.get("resourceClaimName"))
            for entry, name in resource_claims.claims_of(pod)
        ),
        images=tuple(_images(spec)),
        unreadable=_unreadable(spec),
        group=_group(pod),
        finished=finished,
        waits=not (node_name or finished or deleting),
        gated=bool(spec.get("schedulingGates")),
        scheduler_name=spec.get("schedulerName") or DEFAULT_SCHEDULER,
        preempts=spec.get("preemptionPolicy") != "Never",
        started=(pod.get("status") or {}).get("startTime") or "",
        deleting=deleting,
        preempted=deleting and _is_victim(pod),
        nominated_node=(pod.get("status") or {}).get("nominatedNodeName") or "",
    )


def _is_victim(pod: Object) -> bool:
    found = conditions.of(pod, disruption.TARGET) or {}
    return (found.get("status"), found.get("reason")) == (conditions.TRUE, PREEMPTION_BY_SCHEDULER)


def _claims(pod: Object) -> Iterator[PodClaim]:
    ephemeral = {item["name"] for item in pod["spec"].get("volumes") or () if "ephemeral" in item}
    for volume, claim in volumes.claims_of(pod):
        yield PodClaim(claim, volume in ephemeral)


def _images(spec: Mapping[str, Any]) -> Iterator[str]:
    for container in (*(spec.get("initContainers") or ()), *spec["containers"]):
        if image := container.get("image"):
            yield image if ":" in image.rpartition("/")[2] else f"{image}:latest"


def _requests(pod: Object) -> Resources:
    charged = pod_resources.charged(pod, pod_resources.REQUESTS)
    return {name: amount.nanos for name, amount in charged.items()}


def _assumed(spec: Mapping[str, Any], requests: Resources, name: str, default: int) -> int:
    def is_silent(owner: Mapping[str, Any]) -> bool:
        return name not in ((owner.get("resources") or {}).get("requests") or ())

    silent = sum(map(is_silent, spec["containers"])) if is_silent(spec) else 0
    return requests.get(name, 0) + silent * default


def _host_ports(spec: Mapping[str, Any]) -> Iterable[HostPort]:
    sidecars = filter(pod_resources.is_sidecar, spec.get("initContainers") or ())
    for container in (*sidecars, *spec["containers"]):
        for port in container.get("ports") or ():
            if port.get("hostPort"):
                yield HostPort(
                    port.get("hostIP") or "0.0.0.0", port.get("protocol", "TCP"), port["hostPort"]
                )


def _spread(item: Mapping[str, Any]) -> SpreadConstraint:
    return SpreadConstraint.of(item, label_selectors.readable(item.get("labelSelector")))


def _pod_affinity(affinity: Mapping[str, Any], pod: Object) -> PodAffinity:
    if not affinity:
        return PodAffinity()
    required, preferred = _pod_terms(affinity.get("podAffinity") or {}, pod)
    apart, avoided = _pod_terms(affinity.get("podAntiAffinity") or {}, pod)
    unwanted = tuple((-weight, term) for weight, term in avoided)
    return PodAffinity(required, apart, preferred + unwanted)


def _pod_terms(
    rules: Mapping[str, Any], pod: Object
) -> tuple[tuple[PodTerm, ...], tuple[tuple[int, PodTerm], ...]]:
    required = rules.get("requiredDuringSchedulingIgnoredDuringExecution") or ()
    preferred = rules.get("preferredDuringSchedulingIgnoredDuringExecution") or ()
    return (
        tuple(_pod_term(term, pod) for term in required),
        tuple(
            (wish.get("weight", 0), _pod_term(wish.get("podAffinityTerm") or {}, pod))
            for wish in preferred
        ),
    )


def _pod_term(term: Mapping[str, Any], pod: Object) -> PodTerm:
    by_labels = term.get("namespaceSelector")
    own = (meta.namespace(pod),) if by_labels is None else ()
    return PodTerm(
        term.get("topologyKey", ""),
        label_selectors.readable(term.get("labelSelector")),
        frozenset(term.get("namespaces") or own),
        label_selectors.readable(by_labels),
    )


def _unreadable(spec: Mapping[str, Any]) -> str:
    for selector in _selectors_of_pods(spec):
        try:
            label_selectors.from_object(selector)
        except SelectorError as error:
            return str(error)
    return ""


def _selectors_of_pods(spec: Mapping[str, Any]) -> Iterator[Mapping[str, Any] | None]:
    for constraint in spec.get("topologySpreadConstraints") or ():
        yield constraint.get("labelSelector")
    affinity = spec.get("affinity") or {}
    for rules in (affinity.get("podAffinity") or {}, affinity.get("podAntiAffinity") or {}):
        for term in rules.get("requiredDuringSchedulingIgnoredDuringExecution") or ():
            yield term.get("labelSelector")
        for wish in rules.get("preferredDuringSchedulingIgnoredDuringExecution") or ():
            yield (wish.get("podAffinityTerm") or {}).get("labelSelector")


def _group(pod: Object) -> object:
    owner = meta.controller_of(pod)
    if owner is not None:
        return owner.get("uid")
    labels = sorted(each for each in meta.labels(pod).items() if each[0] not in TOPOLOGY_LABELS)
    return f"{meta.namespace(pod)}/{labels}" if labels else None
