"""The PodResizeValidator admission plugin.

It rejects an in-place resize that requests more CPU or memory than the pod's node has allocatable.
"""

from podling.controlplane.apiserver.admission.attributes import UPDATE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.kube.kinds import POD
from podling.kube.objects import errors, pod_resources, resource_lists
from podling.kube.objects.quantity import Quantity


class PodResizeValidator:
    applies_to = (POD,)
    operations = (UPDATE,)

    def __init__(self, nodes: Existing) -> None:
        self._nodes = nodes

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
