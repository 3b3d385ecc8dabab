"""The strategy for kinds without rules of their own, beyond their schema and metadata."""

from typing import Any

from podling.controlplane.apiserver.strategies.base import BaseStrategy
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object

_COUNTED = frozenset(
    {
        "CronJob", "CustomResourceDefinition", "DaemonSet", "FlowSchema", "Ingress", "IngressClass",
        "Job", "MutatingAdmissionPolicy", "MutatingAdmissionPolicyBinding",
        "MutatingWebhookConfiguration", "NetworkPolicy", "PodDisruptionBudget", "PodTemplate",
        "PriorityLevelConfiguration", "ReplicationController", "StatefulSet",
        "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding",
        "ValidatingWebhookConfiguration",
    }
)  # fmt: skip
"""The kinds whose `metadata.generation` is incremented on changes."""


class GenericStrategy(BaseStrategy):
    """A `Strategy` for any kind, with no kind-specific defaults or validation."""

    def __init__(self, kind: Kind, *, has_status: bool) -> None:
        """`has_generation` follows upstream for the built-in kind."""
        super().__init__(kind)
        self.has_status = has_status
        self.has_generation = kind.kind in _COUNTED

    def generation_of(self, obj: Object) -> Any:
        return {name: obj[name] for name in obj if name not in ("metadata", "status")}
