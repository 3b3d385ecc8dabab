"""Finds a project's volumes, and chooses the nodes for their restored data. Pure."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from podling.kube.objects import conditions, meta, node_selection, own_volumes, volumes
from podling.kube.objects.errors import BadRequest
from podling.kube.objects.meta import Object


@dataclass(frozen=True, slots=True)
class Claimed:
    claim: Object
    volume: Object | None
    """The claim's PersistentVolume, or None if no pod has needed it yet."""

    @property
    def folder(self) -> str:
        """The volume's directory, or "" if there is no volume. Raises BadRequest."""
        name = meta.name(self.claim)
        if self.volume is None:
            if volumes.is_bound(self.claim):
                raise BadRequest(f"the claim {name} has lost its PersistentVolume")
            return ""
        try:
            return own_volumes.folder(self.volume["spec"]["csi"])
        except KeyError, ValueError:
            raise BadRequest(
                f"the volume {name} is not one of Podling's own, but that of a CSI driver or "
                "another kind, whose files Podling cannot reach"
            ) from None


def pod_of(workload: Object) -> Object:
    """Return the pod template of a Deployment, Job or CronJob."""
    template: Object = workload["spec"].get("jobTemplate", workload)["spec"]["template"]
    return template


def claims_of(workload: Object) -> set[str]:
    return {name for _, name in volumes.claims_of(pod_of(workload))}


def nodes_for(
    wanted: Collection[str],
    present: Mapping[str, str],
    workloads: Sequence[Object],
    nodes: Iterable[Object],
) -> dict[str, str]:
    """Return the node for each wanted local claim. Raises BadRequest.

    `present` has the node of each local volume. Claims that share pods get the same node, which is
    their present one if that can run pods.
    """
    usable = {meta.name(each): each for each in nodes if _takes_pods(each)}
    chosen: dict[str, str] = {}
    for claim in sorted(wanted):
        group = _group(claim, [*map(claims_of, workloads)])
        staying = sorted((group & present.keys()) - {*wanted})
        if staying and present[staying[0]] not in usable:
            raise BadRequest(
                f"{claim} is used together with {staying[0]}, whose node {present[staying[0]]} is "
                "down or cordoned; restore both of them"
            )
        pods = [pod_of(each)["spec"] for each in workloads if claims_of(each) & group]
        own = (present[each] for each in (*staying, *sorted(group)) if each in present)
        fitting = (name for name, node in sorted(usable.items()) if _fits(pods, node))
        if not (node := next(filter(usable.__contains__, own), "") or next(fitting, "")):
            raise BadRequest(f"no node is ready for the pods of the volume {claim}")
        chosen[claim] = node
    return chosen


def _group(claim: str, used_together: Sequence[set[str]]) -> set[str]:
    group = {claim}
    while more := set().union(*(each for each in used_together if each & group)) - group:
        group |= more
    return group


def _takes_pods(node: Object) -> bool:
    return conditions.status_of(node, "Ready") == "True" and not node["spec"].get("unschedulable")


def _fits(pods: Sequence[Object], node: Object) -> bool:
    taints = node_selection.taints_of(node, "NoSchedule", "NoExecute")
    return all(
        node_selection.node_selection(spec).matches(meta.name(node), meta.labels(node))
        and all(node_selection.tolerates(node_selection.tolerations(spec), it) for it in taints)
        for spec in pods
    )
