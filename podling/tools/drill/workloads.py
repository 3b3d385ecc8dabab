"""The workloads of a namespace, and what keeps each from being healthy. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from podling.kube import kinds
from podling.kube.objects import conditions, database_roles, meta, pod_state
from podling.kube.objects.meta import Object

KINDS = {
    "deployment": kinds.DEPLOYMENT,
    "statefulset": kinds.STATEFUL_SET,
    "daemonset": kinds.DAEMON_SET,
}


@dataclass(slots=True)
class Workload:
    """The pods of one controller."""

    name: str
    """Its kind and name, such as `deployment/web`."""
    replicas: int
    obj: Object | None = None
    """It is None for other kinds than `KINDS`, such as those of operators."""
    pods: list[Object] = field(default_factory=list)

    @property
    def kind(self) -> str:
        return self.name.partition("/")[0]

    @property
    def has_roles(self) -> bool:
        """Whether its pods may differ, as a primary and its standbys do."""
        return self.kind not in ("deployment", "daemonset", "replicaset", "replicationcontroller")

    @property
    def is_scaled(self) -> bool:
        """Whether its replicas were last set through `scale`, as an autoscaler does."""
        managers = (self.obj or {}).get("metadata", {}).get("managedFields", ())
        return any(each.get("subresource") == "scale" for each in managers)

    def why_no_rollout(self) -> str:
        if self.obj is None:
            return "its kind has no rolling restart; give one with --command"
        if self.obj["spec"].get("paused"):
            return "it is paused"
        strategy = self.obj["spec"].get("updateStrategy", {})
        if strategy.get("type") == "OnDelete":
            return "its update strategy is OnDelete"
        return (
            "its updates are partitioned"
            if strategy.get("rollingUpdate", {}).get("partition")
            else ""
        )

    def why_unhealthy(self) -> str:
        """Return why it is not yet healthy and at rest, or else nothing."""
        if troubles := list(filter(None, map(pod_trouble, self.pods))):
            return "; ".join(troubles[:3])
        failure = conditions.of(self.obj or {}, "ReplicaFailure")
        reason = f": {failure.get('message')}" if failure else ""
        if len(self.pods) < self.replicas:
            return f"{self.name} has {len(self.pods)} of {self.replicas} pods{reason}"
        if self.obj is not None and not self.why_no_rollout():
            status = self.obj.get("status", {})
            updated = status.get("updatedReplicas", status.get("updatedNumberScheduled", 0))
            is_seen = status.get("observedGeneration", 0) >= meta.generation(self.obj)
            if not is_seen or updated < len(self.pods):
                return f"the rollout of {self.name} has not ended{reason}"
        return ""


def group(
    controllers: Mapping[str, Object], pods: Sequence[Object], earlier: Mapping[str, Workload]
) -> dict[str, Workload]:
    """Group pods by workload. An unknown kind's replica count is carried over from `earlier`."""
    found = {name: Workload(name, old.replicas) for name, old in earlier.items() if not old.obj}
    for name, obj in controllers.items():
        replicas = obj["spec"].get("replicas", obj["status"].get("desiredNumberScheduled", 0))
        found[name] = Workload(name, replicas, obj)
    for pod in pods:
        if (name := owner(pod)) and (meta.is_deleting(pod) or not pod_state.is_finished(pod)):
            workload = found.setdefault(name, Workload(name, 0))
            workload.pods.append(pod)
            if not earlier and not workload.obj and not meta.is_deleting(pod):
                workload.replicas += 1
    return dict(sorted(found.items()))


def owner(pod: Object) -> str:
    """Return the pod's workload, or nothing for a standby, or if no controller keeps it running."""
    reference = meta.controller_of(pod)
    if reference is None or reference["kind"] in ("Job", "Node") or database_roles.is_standby(pod):
        return ""
    suffix = f"-{meta.labels(pod).get('pod-template-hash')}"
    if reference["kind"] == "ReplicaSet" and reference["name"].endswith(suffix):
        return f"deployment/{reference['name'].removesuffix(suffix)}"
    return f"{reference['kind'].lower()}/{reference['name']}"


def pod_trouble(pod: Object) -> str:
    if meta.is_deleting(pod):
        return f"{meta.name(pod)} is terminating"
    if pod_state.is_ready(pod):
        return ""
    status = pod["status"]
    containers = [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]
    states = [each.get("state", {}).get("waiting") for each in containers]
    for state in filter(None, [conditions.of(pod, "PodScheduled"), *states]):
        if reason := ": ".join(filter(None, (state.get("reason"), state.get("message")))):
            return f"{meta.name(pod)} is not Ready ({reason})"
    return f"{meta.name(pod)} is not Ready"
