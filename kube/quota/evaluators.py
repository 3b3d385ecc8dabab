"""Chooses the quota evaluator for a kind: a specialized one, or else one that counts objects."""

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from podling.kube.objects.resource_lists import ResourceList
from podling.kube.quota.claims import DeviceClaimEvaluator, VolumeClaimEvaluator
from podling.kube.quota.evaluator import Evaluator, count
from podling.kube.quota.pods import PodEvaluator

_NODE_PORTS, _LOAD_BALANCERS = "services.nodeports", "services.loadbalancers"
_NOT_COUNTED = frozenset({kinds.EVENT.resource, kinds.EVENTS_EVENT.resource})


class ServiceEvaluator(Evaluator):
    """Counts Services, their node ports and their load balancers."""

    def __init__(self) -> None:
        super().__init__(kinds.SERVICE, "services")

    def uses(self, name: str) -> bool:
        return name in (_NODE_PORTS, _LOAD_BALANCERS)

    def is_charged(self, new: Object, old: Object | None, subresource: str) -> bool:
        return not subresource

    def usage(self, obj: Object, now: float) -> ResourceList:
        spec = obj["spec"]
        balanced = spec.get("type") == "LoadBalancer"
        ports = spec.get("ports") or ()
        if balanced and spec.get("allocateLoadBalancerNodePorts") is False:
            ports = [port for port in ports if port.get("nodePort")]
        elif not balanced and spec.get("type") != "NodePort":
            ports = ()
        used = {_NODE_PORTS: count(len(ports)), _LOAD_BALANCERS: count(balanced)}
        return super().usage(obj, now) | used


_SPECIAL = {
    each.kind.resource: each
    for each in (
        PodEvaluator(),
        ServiceEvaluator(),
        VolumeClaimEvaluator(),
        DeviceClaimEvaluator(),
        *(
            Evaluator(kind, kind.plural)
            for kind in (
                kinds.CONFIG_MAP, kinds.REPLICATION_CONTROLLER, kinds.RESOURCE_QUOTA, kinds.SECRET,
            )
        ),
    )
}  # fmt: skip


def evaluator_of(kind: Kind) -> Evaluator | None:
    """Return the kind's quota evaluator, or None if quotas do not count the kind."""
    if not kind.namespaced or kind.resource in _NOT_COUNTED:
        return None
    return _SPECIAL.get(kind.resource) or Evaluator(kind)
