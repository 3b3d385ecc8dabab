"""Table columns for the Scale subresource."""

from dataclasses import replace
from typing import Any

from podling.controlplane.apiserver.tables import ages
from podling.controlplane.apiserver.tables.columns import AGE, NAME, Printer, number
from podling.kube.objects import meta
from podling.kube.objects.meta import Object


def _scale(obj: Object, now: float) -> list[Any]:
    spec, status = obj.get("spec") or {}, obj.get("status") or {}
    return [
        meta.name(obj),
        spec.get("replicas", 0),
        status.get("replicas", 0),
        ages.age(obj, now),
    ]


SCALES = Printer(
    columns=(
        replace(NAME, format=""),
        number("Desired", "Pods that there should be."),
        number("Available", "Pods that there are."),
        AGE,
    ),
    cells=_scale,
)
CUSTOM_SCALES = replace(SCALES, columns=(NAME, *SCALES.columns[1:-1], replace(AGE, type="date")))
