"""The `args` of each plugin in `pluginConfig`, and how they change a profile."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Annotated, Final, Literal

import msgspec

from podling.controlplane.scheduler.configuration.schema import (
    ApiVersion,
    ConfigurationError,
    Fields,
    Name,
    Natural,
    Percent,
    Positive,
    Weight,
    check_unique,
)
from podling.controlplane.scheduler.plugins import node_resources_fit as fit
from podling.controlplane.scheduler.plugins.inter_pod_affinity import InterPodAffinity
from podling.controlplane.scheduler.plugins.node_affinity import NodeAffinity
from podling.controlplane.scheduler.plugins.node_resources_balanced_allocation import (
    NodeResourcesBalancedAllocation,
)
from podling.controlplane.scheduler.plugins.pod_topology_spread import PodTopologySpread
from podling.controlplane.scheduler.pod_info import SpreadConstraint
from podling.controlplane.scheduler.profiles import Profile
from podling.kube.objects import label_selectors
from podling.kube.objects.node_selection import NodeTerm, node_term


class Args(Fields, frozen=True):
    """The base class of plugin arguments, used as is for a plugin that takes none."""

    api_version: ApiVersion | None = None
    kind: str = ""

    def apply(self, profile: Profile, path: str) -> Profile:
        """Return the profile with these arguments, found at `path`, applied. Raises
        ConfigurationError.
        """
        return profile


class Resource(Fields, frozen=True):
    name: Name
    weight: Weight = 1


def _weights(resources: tuple[Resource, ...], path: str) -> tuple[tuple[str, int], ...]:
    check_unique([each.name for each in resources], f"{path}.resources", "name")
    return tuple((each.name, each.weight) for each in resources) or fit.CPU_AND_MEMORY


class ShapePoint(Fields, frozen=True):
    utilization: Percent = 0
    score: Annotated[int, msgspec.Meta(ge=0, le=10)] = 0


class Ratio(Fields, frozen=True):
    shape: tuple[ShapePoint, ...] = ()


class ScoringStrategy(Fields, frozen=True):
    type: Literal["LeastAllocated", "MostAllocated", "RequestedToCapacityRatio"] = "LeastAllocated"
    resources: tuple[Resource, ...] = ()
    requested_to_capacity_ratio: Ratio = Ratio()

    def function(self, path: str) -> fit.Strategy:
        shape = self.requested_to_capacity_ratio.shape
        path = f"{path}.requestedToCapacityRatio.shape"
        if self.type != "RequestedToCapacityRatio":
            if shape:
                raise ConfigurationError(path, f"must not be specified for the type {self.type}")
            return fit.most_allocated if self.type == "MostAllocated" else fit.least_allocated
        if not shape:
            raise ConfigurationError(path, "at least one point must be specified")
        for index in range(1, len(shape)):
            if shape[index].utilization <= shape[index - 1].utilization:
                problem = "utilization values must be sorted in increasing order"
                raise ConfigurationError(f"{path}[{index}].utilization", problem)
        return fit.RequestedToCapacityRatio(tuple((at.utilization, 10 * at.score) for at in shape))


class NodeResourcesFitArgs(Args, frozen=True):
    scoring_strategy: ScoringStrategy = ScoringStrategy()
    ignored_resources: tuple[Name, ...] = ()
    ignored_resource_groups: tuple[Annotated[str, msgspec.Meta(pattern="^[^/]+$")], ...] = ()

    def apply(self, profile: Profile, path: str) -> Profile:
        strategy, path = self.scoring_strategy, f"{path}.scoringStrategy"
        extended = (name for name in self.ignored_resources if "/" in name)
        ignored = frozenset((*extended, *self.ignored_resource_groups))
        weights = _weights(strategy.resources, path)
        return profile.using(fit.NodeResourcesFit(strategy.function(path), weights, ignored))


class NodeResourcesBalancedAllocationArgs(Args, frozen=True):
    resources: tuple[Resource, ...] = ()

    def apply(self, profile: Profile, path: str) -> Profile:
        for index, each in enumerate(self.resources):
            if each.weight != 1:
                raise ConfigurationError(f"{path}.resources[{index}].weight", "must be 1")
        return profile.using(NodeResourcesBalancedAllocation(_weights(self.resources, path)))


class InterPodAffinityArgs(Args, frozen=True):
    hard_pod_affinity_weight: Percent = 1
    ignore_preferred_terms_of_existing_pods: bool = False

    def apply(self, profile: Profile, path: str) -> Profile:
        heeds = not self.ignore_preferred_terms_of_existing_pods
        return profile.using(InterPodAffinity(self.hard_pod_affinity_weight, heeds_existing=heeds))


class Requirement(Fields, frozen=True):
    key: Name
    operator: str
    values: list[str] = msgspec.field(default_factory=list)

    def __post_init__(self) -> None:
        label_selectors.from_object({"matchExpressions": [msgspec.to_builtins(self)]})


class Term(Fields, frozen=True):
    match_expressions: tuple[Requirement, ...] = ()
    match_fields: tuple[Requirement, ...] = ()

    def parse(self) -> NodeTerm:
        return node_term(msgspec.to_builtins(self))


class NodeSelector(Fields, frozen=True):
    node_selector_terms: Annotated[tuple[Term, ...], msgspec.Meta(min_length=1)]


class Preference(Fields, frozen=True):
    weight: Weight
    preference: Term


class AddedAffinity(Fields, frozen=True):
    required_during_scheduling_ignored_during_execution: NodeSelector | None = None
    preferred_during_scheduling_ignored_during_execution: tuple[Preference, ...] = ()


class NodeAffinityArgs(Args, frozen=True):
    added_affinity: AddedAffinity = AddedAffinity()

    def apply(self, profile: Profile, path: str) -> Profile:
        required = self.added_affinity.required_during_scheduling_ignored_during_execution
        preferred = self.added_affinity.preferred_during_scheduling_ignored_during_execution
        terms = [term.parse() for term in required.node_selector_terms] if required else []
        weighted = [(each.weight, each.preference.parse()) for each in preferred]
        return profile.using(NodeAffinity(terms, weighted))


class Constraint(Fields, frozen=True):
    """A default topology spread constraint. Its selector comes from a pod's owner or Services."""

    max_skew: Positive
    topology_key: Name
    when_unsatisfiable: Literal["DoNotSchedule", "ScheduleAnyway"]
    min_domains: Positive = 1
    node_affinity_policy: Literal["Honor", "Ignore"] = "Honor"
    node_taints_policy: Literal["Honor", "Ignore"] = "Ignore"


class PodTopologySpreadArgs(Args, frozen=True):
    defaulting_type: Literal["System", "List"] = "System"
    default_constraints: tuple[Constraint, ...] = ()

    def check_unique(self, path: str) -> None:
        pairs = [
            f"{one.topology_key}, {one.when_unsatisfiable}" for one in self.default_constraints
        ]
        for index, pair in enumerate(pairs):
            if pair in pairs[:index]:
                problem = f'Duplicate value: "{{{pair}}}"'
                raise ConfigurationError(f"{path}.defaultConstraints[{index}]", problem)

    def apply(self, profile: Profile, path: str) -> Profile:
        if self.defaulting_type == "List":
            listed = msgspec.to_builtins(self.default_constraints)
            constraints = [SpreadConstraint.of(each, None) for each in listed]
            return profile.using(PodTopologySpread(constraints))
        if self.default_constraints:
            problem = "must be List when defaultConstraints are not empty"
            raise ConfigurationError(f"{path}.defaultingType", problem)
        return profile


class DefaultPreemptionArgs(Args, frozen=True):
    min_candidate_nodes_percentage: Percent = 10
    min_candidate_nodes_absolute: Natural = 100

    def apply(self, profile: Profile, path: str) -> Profile:
        candidates = (self.min_candidate_nodes_absolute, self.min_candidate_nodes_percentage)
        if not any(candidates):
            problem = "cannot be zero at the same time as minCandidateNodesPercentage"
            raise ConfigurationError(f"{path}.minCandidateNodesAbsolute", problem)
        return replace(profile, preemption_candidates=candidates)


class VolumeBindingArgs(Args, frozen=True):
    bind_timeout_seconds: Natural = 600

    def apply(self, profile: Profile, path: str) -> Profile:
        return replace(profile, volume_bind_timeout=self.bind_timeout_seconds)


ARGS: Final[Mapping[str, type[Args]]] = {
    "DefaultPreemption": DefaultPreemptionArgs,
    "InterPodAffinity": InterPodAffinityArgs,
    "NodeAffinity": NodeAffinityArgs,
    "NodeResourcesBalancedAllocation": NodeResourcesBalancedAllocationArgs,
    "NodeResourcesFit": NodeResourcesFitArgs,
    "PodTopologySpread": PodTopologySpreadArgs,
    "VolumeBinding": VolumeBindingArgs,
}
