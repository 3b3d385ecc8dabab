"""The PodTopologyLabels admission plugin.

It copies the zone and region labels of a node to its pods, where the downward API can expose them.
"""

from podling.controlplane.apiserver.admission.attributes import CREATE, UPDATE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.kube.kinds import POD
from podling.kube.objects import meta
from podling.kube.objects.node_selection import topology_labels


class PodTopologyLabels:
    applies_to = (POD,)
    operations = (CREATE, UPDATE)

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
