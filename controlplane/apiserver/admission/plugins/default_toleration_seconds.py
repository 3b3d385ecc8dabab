"""The DefaultTolerationSeconds admission plugin.

It limits how long a pod stays on a not-ready or unreachable node, unless the pod has its own
toleration for that taint.
"""

from podling.controlplane.apiserver.admission.attributes import CREATE, UPDATE, Admission
from podling.kube.kinds import POD
from podling.kube.objects.meta import Object

NOT_READY_TAINT = "node.kubernetes.io/not-ready"
UNREACHABLE_TAINT = "node.kubernetes.io/unreachable"


class DefaultTolerationSeconds:
    applies_to = (POD,)
    operations = (CREATE, UPDATE)

    def __init__(self, not_ready_seconds: int, unreachable_seconds: int) -> None:
        self._seconds = {
            NOT_READY_TAINT: not_ready_seconds,
            UNREACHABLE_TAINT: unreachable_seconds,
        }

    async def mutate(self, admission: Admission) -> None:
        if admission.subresource:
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


def _tolerates(toleration: Object, taint: str) -> bool:
    return toleration.get("key") in (taint, None, "") and toleration.get("effect") in (
        "NoExecute",
        None,
        "",
    )
