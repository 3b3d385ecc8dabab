"""The admission rules every cluster has.

Source: the Kubernetes document "Admission control in Kubernetes", sections NamespaceLifecycle,
DefaultTolerationSeconds and PodTopologyLabels.
"""

from podling.controlplane.apiserver.admission.chain import CREATE, DELETE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.kube.kinds import NAMESPACE, POD
from podling.kube.objects import errors, meta, pod_resources, resource_lists
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import topology_labels
from podling.kube.objects.quantity import Quantity

PLUGINS = frozenset(
    {
        "DefaultIngressClass", "DefaultStorageClass", "DefaultTolerationSeconds", "LimitRanger",
        "NamespaceLifecycle", "NodeRestriction", "PersistentVolumeClaimResize",
        "PodResizeValidator", "PodTopologyLabels", "Priority", "ResourceQuota", "RuntimeClass",
        "ServiceAccount", "StorageObjectInUseProtection",
    }
)  # fmt: skip
"""The names by which they can be left out."""
IMMORTAL_NAMESPACES = frozenset({"default", "kube-system", "kube-public", "kube-node-lease"})
"""Upstream lets the last one go; here nodes would be given up before it is made again."""
NOT_READY_TAINT = "node.kubernetes.io/not-ready"
UNREACHABLE_TAINT = "node.kubernetes.io/unreachable"


class NamespaceLifecycle:
    """Objects are created in namespaces that exist and are not going away."""

    applies_to = None

    def __init__(self, namespaces: Existing) -> None:
        self._namespaces = namespaces

    async def mutate(self, admission: Admission) -> None:
        """Refuses before other plug-ins spend work on it."""
        if admission.operation == DELETE:
            self._check_deletion(admission)
        elif admission.operation == CREATE and admission.kind.namespaced:
            await self._check_creation(admission)

    async def validate(self, admission: Admission) -> None:
        """Nothing is left to check."""

    def _check_deletion(self, admission: Admission) -> None:
        if admission.kind == NAMESPACE and admission.name in IMMORTAL_NAMESPACES:
            raise errors.Forbidden(
                kind=NAMESPACE, name=admission.name, message="this namespace may not be deleted"
            )

    async def _check_creation(self, admission: Admission) -> None:
        namespace = await self._namespaces.find(admission.namespace)
        if namespace is None:
            raise errors.NotFound(kind=NAMESPACE, name=admission.namespace)
        if not meta.is_deleting(namespace):
            return
        raise errors.Forbidden(
            kind=admission.kind,
            name=admission.name,
            message=(
                f"unable to create new content in namespace {admission.namespace} "
                "because it is being terminated"
            ),
            causes=[
                {
                    "reason": "NamespaceTerminating",
                    "message": f"namespace {admission.namespace} is being terminated",
                    "field": "metadata.namespace",
                }
            ],
        )


class DefaultTolerationSeconds:
    """A pod stays on a node that is gone for so long and no longer, unless it says otherwise."""

    applies_to = (POD,)

    def __init__(self, not_ready_seconds: int, unreachable_seconds: int) -> None:
        self._seconds = {
            NOT_READY_TAINT: not_ready_seconds,
            UNREACHABLE_TAINT: unreachable_seconds,
        }

    async def mutate(self, admission: Admission) -> None:
        if admission.operation == DELETE or admission.subresource:
            return
        assert admission.obj is not None
        spec = admission.obj.get("spec") or {}
        tolerations = spec.get("tolerations") or []
        for taint, seconds in self._seconds.items():
            if not any(_tolerates(toleration, taint) for toleration in tolerations):
                tolerations.append(
                    {
                        "key": taint,
                        "operator": "Exists",
                        "effect": "NoExecute",
                        "tolerationSeconds": seconds,
                    }
                )
        spec["tolerations"] = tolerations

    async def validate(self, admission: Admission) -> None:
        """Any toleration is allowed."""


def _tolerates(toleration: Object, taint: str) -> bool:
    return toleration.get("key") in (taint, None, "") and toleration.get("effect") in (
        "NoExecute",
        None,
        "",
    )


class PodTopologyLabels:
    """A pod gets the zone and region of its node as labels, which the downward API can show it."""

    applies_to = (POD,)

    def __init__(self, nodes: Existing) -> None:
        self._nodes = nodes

    async def mutate(self, admission: Admission) -> None:
        pod = admission.obj
        if pod is None or not (admission.operation == CREATE or admission.subresource == "binding"):
            return
        node_name = (pod.get("spec") or {}).get("nodeName")
        node = await self._nodes.find(node_name) if node_name else None
        if node is not None and (added := topology_labels(meta.labels(node))):
            pod["metadata"]["labels"] = {**meta.labels(pod), **added}

    async def validate(self, admission: Admission) -> None:
        pass


class PodResizeValidator:
    """A pod is not resized to more than its node has."""

    applies_to = (POD,)

    def __init__(self, nodes: Existing) -> None:
        self._nodes = nodes

    async def mutate(self, admission: Admission) -> None:
        pass

    async def validate(self, admission: Admission) -> None:
        if admission.subresource != "resize" or admission.obj is None or admission.old is None:
            return
        spec = admission.obj["spec"]
        if not spec.get("nodeName") or spec == admission.old["spec"]:
            return
        node = await self._nodes.find(spec["nodeName"]) or {}
        has = resource_lists.parse(node.get("status", {}).get("allocatable"))
        wants = pod_resources.charged({"spec": spec}, pod_resources.REQUESTS)
        lacking = [
            f"{name}, requested: {amount(wants[name])}, allocatable: {amount(has[name])}"
            for name, amount in (("cpu", Quantity.milli_value), ("memory", Quantity.value))
            if name in wants and name in has and wants[name] > has[name]
        ]
        if lacking:
            text = f"node didn't have enough allocatable resources: {'; '.join(lacking)}"
            causes = [{"reason": "NodeCapacity"}]
            raise errors.Forbidden(kind=POD, name=admission.name, message=text, causes=causes)
