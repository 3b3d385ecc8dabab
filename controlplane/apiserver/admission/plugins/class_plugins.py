"""The admission rules by which a pod gets what the classes it names say.

Source: the Kubernetes document "Admission control in Kubernetes", sections Priority and
RuntimeClass; the plug-ins of these names have the texts.
"""

from typing import Any

from podling.controlplane.apiserver.admission.chain import CREATE, DELETE, UPDATE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.controlplane.apiserver.strategies.core.classes import SYSTEM_PRIORITIES
from podling.controlplane.apiserver.strategies.validation.rules import same
from podling.kube.kinds import POD, PRIORITY_CLASS
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object

_LOWER = "PreemptLowerPriority"


def _forbidden(admission: Admission, message: str) -> errors.Forbidden:
    return errors.Forbidden(kind=admission.kind, name=admission.name, message=message)


class Priority:
    """A pod has the priority of its class, or of the class that is the default of all."""

    applies_to = (POD, PRIORITY_CLASS)

    def __init__(self, classes: Existing) -> None:
        self._classes = classes

    async def mutate(self, admission: Admission) -> None:
        if admission.kind != POD or admission.subresource or admission.operation == DELETE:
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
            defaults = [each for each in self._classes.all() if each.get("globalDefault")]
            nameless: Object = {"metadata": {}}
            return min(defaults, key=lambda each: int(each["value"]), default=nameless)
        if name in SYSTEM_PRIORITIES:
            return {"metadata": {"name": name}, "value": SYSTEM_PRIORITIES[name]}
        found = await self._classes.find(name)
        if found is None:
            raise _forbidden(admission, f"no PriorityClass with name {name} was found")
        return found

    async def validate(self, admission: Admission) -> None:
        """One class at most is the default."""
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
                raise _forbidden(admission, text)


def _set(spec: Object, field: str, value: Any, called: str, admission: Admission) -> None:
    """Fill in what the class says. Raises errors.Forbidden if the pod says otherwise."""
    given = spec.get(field)
    if given is not None and given != value:
        text = (
            f"the {called} ({given}) must not be provided in pod spec; priority admission "
            f"controller computed {value} from the given PriorityClass name"
        )
        raise _forbidden(admission, text)
    spec[field] = value


class RuntimeClass:
    """A pod goes where its runtime is, and pays for what that takes."""

    applies_to = (POD,)

    def __init__(self, classes: Existing) -> None:
        self._classes = classes

    async def mutate(self, admission: Admission) -> None:
        if admission.operation != CREATE:
            return
        assert admission.obj is not None
        spec = admission.obj.get("spec") or {}
        found = await self._class_of(spec, admission)
        overhead = (found.get("overhead") or {}).get("podFixed")
        if overhead is None:
            if spec.get("overhead") is not None:
                text = "Pod Overhead set without corresponding RuntimeClass defined Overhead"
                raise _forbidden(admission, f"pod rejected: {text}")
        elif spec.get("overhead") is not None and not same(spec["overhead"], overhead):
            text = "Pod's Overhead doesn't match RuntimeClass's defined Overhead"
            raise _forbidden(admission, f"pod rejected: {text}")
        else:
            spec["overhead"] = overhead
        _place(spec, found.get("scheduling") or {}, admission)

    async def _class_of(self, spec: Object, admission: Admission) -> Object:
        name = spec.get("runtimeClassName")
        if not name:
            return {}
        found = await self._classes.find(name)
        if found is None:
            raise _forbidden(admission, f'pod rejected: RuntimeClass "{name}" not found')
        return found

    async def validate(self, admission: Admission) -> None:
        """Nothing is left to check."""


def _place(spec: Object, scheduling: Object, admission: Admission) -> None:
    """Send the pod to nodes that have the runtime. Raises errors.Forbidden."""
    selector = spec.get("nodeSelector") or {}
    for label, value in (scheduling.get("nodeSelector") or {}).items():
        if selector.setdefault(label, value) != value:
            text = (
                f"conflict: runtimeClass.scheduling.nodeSelector[{label}] = {value}; "
                f"pod.spec.nodeSelector[{label}] = {selector[label]}"
            )
            raise _forbidden(admission, text)
    if selector:
        spec["nodeSelector"] = selector
    known = spec.get("tolerations") or []
    wanted = scheduling.get("tolerations") or ()
    if added := [toleration for toleration in wanted if toleration not in known]:
        spec["tolerations"] = known + added
