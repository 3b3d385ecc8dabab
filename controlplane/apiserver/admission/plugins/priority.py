"""The Priority admission plugin.

It gives a pod the priority of its PriorityClass, or of the global default class, and allows only
one global default.
"""

from typing import Any

from podling.controlplane.apiserver.admission.attributes import (
    CREATE,
    UPDATE,
    Admission,
)
from podling.controlplane.apiserver.admission.listers import Existing
from podling.controlplane.apiserver.strategies.core.classes import SYSTEM_PRIORITIES
from podling.kube.kinds import POD, PRIORITY_CLASS
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

_LOWER = "PreemptLowerPriority"


class Priority:
    applies_to = (POD, PRIORITY_CLASS)
    operations = (CREATE, UPDATE)

    def __init__(self, classes: Existing) -> None:
        self._classes = classes

    async def mutate(self, admission: Admission) -> None:
        if admission.kind != POD or admission.subresource:
            return
        assert admission.obj is not None
        spec = admission.obj.get("spec") or {}
        if admission.operation == UPDATE:
            before = (admission.old or {}).get("spec") or {}
            for field in ("priority", "preemptionPolicy"):
                if spec.get(field) is None and before.get(field) is not None:
                    spec[field] = before[field]
            return
        found = await self._class_of(spec, admission)
        if name := meta.name(found):
            spec["priorityClassName"] = name
        policy = found.get("preemptionPolicy") or _LOWER
        _set(spec, "priority", found.get("value", 0), "integer value of priority", admission)
        _set(spec, "preemptionPolicy", policy, "string value of PreemptionPolicy", admission)

    async def _class_of(self, spec: Object, admission: Admission) -> Object:
        name = spec.get("priorityClassName")
        if not name:
            marked = self._classes.mentioning(b'"globalDefault"')
            defaults = [each for each in marked if each.get("globalDefault")]
            nameless: Object = {"metadata": {}}
            return min(defaults, key=lambda each: int(each["value"]), default=nameless)
        if name in SYSTEM_PRIORITIES:
            return {"metadata": {"name": name}, "value": SYSTEM_PRIORITIES[name]}
        found = await self._classes.find(name)
        if found is None:
            raise admission.forbidden(f"no PriorityClass with name {name} was found")
        return found

    async def validate(self, admission: Admission) -> None:
        """Reject a second PriorityClass that is marked as the global default."""
        if admission.kind != PRIORITY_CLASS or admission.obj is None:
            return
        if not admission.obj.get("globalDefault"):
            return
        for other in self._classes.all():
            if other.get("globalDefault") and meta.name(other) != meta.name(admission.obj):
                text = (
                    f"PriorityClass {meta.name(other)} is already marked as default. "
                    "Only one default can exist"
                )
                raise admission.forbidden(text)


def _set(spec: Object, field: str, value: Any, called: str, admission: Admission) -> None:
    """Set a pod field to the value from its PriorityClass.

    Raises errors.Forbidden if the pod has a different value.
    """
    given = spec.get(field)
    if given is not None and given != value:
        text = (
            f"the {called} ({given}) must not be provided in pod spec; priority admission "
            f"controller computed {value} from the given PriorityClass name"
        )
        raise admission.forbidden(text)
    spec[field] = value
