"""The TaintNodesByCondition admission plugin.

It gives a new node the not-ready taint, so that no pod is scheduled to it before the node lifecycle
controller has set the taints for its conditions. That controller also removes this one.
"""

from podling.controlplane.apiserver.admission.attributes import CREATE, Admission
from podling.controlplane.apiserver.admission.plugins.default_toleration_seconds import (
    NOT_READY_TAINT,
)
from podling.kube import kinds
from podling.kube.objects.node_selection import NO_SCHEDULE


class TaintNodesByCondition:
    applies_to = (kinds.NODE,)
    operations = (CREATE,)

    async def mutate(self, admission: Admission) -> None:
        if admission.obj is None or admission.subresource:
            return
        spec = admission.obj.get("spec") or {}
        taints = spec.get("taints") or []
        present = {(each.get("key"), each.get("effect")) for each in taints}
        if (NOT_READY_TAINT, NO_SCHEDULE) not in present:
            taint = {"key": NOT_READY_TAINT, "effect": NO_SCHEDULE}
            admission.obj["spec"] = spec | {"taints": [*taints, taint]}
