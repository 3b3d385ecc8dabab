"""The RuntimeClass admission plugin.

It gives a new pod the overhead, node selector and tolerations of its RuntimeClass.
"""

from podling.controlplane.apiserver.admission.attributes import CREATE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.controlplane.apiserver.strategies.validation.rules import same
from podling.kube.kinds import POD
from podling.kube.objects.meta import Object


class RuntimeClass:
    applies_to = (POD,)
    operations = (CREATE,)

    def __init__(self, classes: Existing) -> None:
        self._classes = classes

    async def mutate(self, admission: Admission) -> None:
        assert admission.obj is not None
        spec = admission.obj.get("spec") or {}
        found = await self._class_of(spec, admission)
        overhead = (found.get("overhead") or {}).get("podFixed")
        if overhead is not None and not same(spec.setdefault("overhead", overhead), overhead):
            text = "Pod's Overhead doesn't match RuntimeClass's defined Overhead"
            raise admission.forbidden(f"pod rejected: {text}")
        _merge_scheduling(spec, found.get("scheduling") or {}, admission)

    async def validate(self, admission: Admission) -> None:
        assert admission.obj is not None
        spec = admission.obj["spec"]
        if "overhead" in spec and not (await self._class_of(spec, admission)).get("overhead"):
            text = "Pod Overhead set without corresponding RuntimeClass defined Overhead"
            raise admission.forbidden(f"pod rejected: {text}")

    async def _class_of(self, spec: Object, admission: Admission) -> Object:
        name = spec.get("runtimeClassName")
        if not name:
            return {}
        found = await self._classes.find(name)
        if found is None:
            raise admission.forbidden(f'pod rejected: RuntimeClass "{name}" not found')
        return found


def _merge_scheduling(spec: Object, scheduling: Object, admission: Admission) -> None:
    """Merge a RuntimeClass's node selector and tolerations into the pod spec.

    Raises errors.Forbidden if the node selectors conflict.
    """
    selector = spec.get("nodeSelector") or {}
    for label, value in (scheduling.get("nodeSelector") or {}).items():
        if selector.setdefault(label, value) != value:
            text = (
                f"conflict: runtimeClass.scheduling.nodeSelector[{label}] = {value}; "
                f"pod.spec.nodeSelector[{label}] = {selector[label]}"
            )
            raise admission.forbidden(text)
    if selector:
        spec["nodeSelector"] = selector
    known = spec.get("tolerations") or []
    wanted = scheduling.get("tolerations") or ()
    if added := [toleration for toleration in wanted if toleration not in known]:
        spec["tolerations"] = known + added
