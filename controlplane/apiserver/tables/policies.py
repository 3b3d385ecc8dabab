"""Table columns for quotas and the classes that pods use."""

from typing import Any

from podling.controlplane.apiserver.tables import ages
from podling.controlplane.apiserver.tables.columns import (
    AGE,
    NAME,
    Column,
    Printer,
    number,
    text,
)
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

_LIMITS = "limits."


def _quota(obj: Object, now: float) -> list[Any]:
    status = obj.get("status") or {}
    used = status.get("used") or {}
    shown = {
        resource: f"{resource}: {used.get(resource, 0)}/{hard}"
        for resource, hard in sorted((status.get("hard") or {}).items())
    }
    requests = [text for resource, text in shown.items() if not resource.startswith(_LIMITS)]
    limits = [text for resource, text in shown.items() if resource.startswith(_LIMITS)]
    return [meta.name(obj), ", ".join(requests), ", ".join(limits), ages.age(obj, now)]


def _priority_class(obj: Object, now: float) -> list[Any]:
    return [
        meta.name(obj),
        obj.get("value", 0),
        obj.get("globalDefault", False),
        ages.age(obj, now),
        obj.get("preemptionPolicy", ""),
    ]


def _runtime_class(obj: Object, now: float) -> list[Any]:
    return [meta.name(obj), obj.get("handler"), ages.age(obj, now)]


RESOURCE_QUOTAS = Printer(
    columns=(
        NAME,
        text("Request", "What is used and what may be, of all but limits."),
        text("Limit", "What is used and what may be, of limits."),
        AGE,
    ),
    cells=_quota,
)

PRIORITY_CLASSES = Printer(
    columns=(
        NAME,
        number("Value", "The priority of pods of this class."),
        Column("Global-Default", "boolean", "Whether pods that name no class have this one."),
        AGE,
        text("PreemptionPolicy", "Whether such pods preempt others."),
    ),
    cells=_priority_class,
)

RUNTIME_CLASSES = Printer(
    columns=(NAME, text("Handler", "What the nodes call the runtime."), AGE),
    cells=_runtime_class,
)
