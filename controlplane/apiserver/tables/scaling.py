"""Table columns for HorizontalPodAutoscalers and PodDisruptionBudgets."""

from typing import Any

from podling.controlplane.apiserver.tables import ages
from podling.controlplane.apiserver.tables.columns import AGE, NAME, Printer, number, text
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

_MOST_METRICS = 2
_UNKNOWN = "<unknown>"


def _autoscaler(obj: Object, now: float) -> list[Any]:
    spec, status = obj.get("spec") or {}, obj.get("status") or {}
    target = spec.get("scaleTargetRef") or {}
    return [
        meta.name(obj),
        f"{target.get('kind')}/{target.get('name')}",
        _metrics(spec.get("metrics") or [], status.get("currentMetrics") or []),
        str(spec.get("minReplicas", "<unset>")),
        spec.get("maxReplicas", 0),
        status.get("currentReplicas", 0),
        ages.age(obj, now),
    ]


def _metrics(wanted: list[Object], measured: list[Object]) -> str:
    """Return an autoscaler's TARGETS cell, such as `cpu: 12%/80%, 5/10 (avg) + 1 more...`."""
    if not wanted:
        return "<none>"
    measured = measured + [{}] * len(wanted)
    shown = [_metric(*pair) for pair in zip(wanted, measured, strict=False)][:_MOST_METRICS]
    more = len(wanted) - _MOST_METRICS
    return ", ".join(shown) + (f" + {more} more..." if more > 0 else "")


def _metric(wanted: Object, measured: Object) -> str:
    kind = wanted["type"]
    field = kind[0].lower() + kind[1:]
    source, target = wanted[field], wanted[field]["target"]
    current = (measured.get(field) or {}).get("current") or {}
    if kind in ("Resource", "ContainerResource"):
        name = source["name"]
        if "averageValue" in target:
            return f"{name}: {current.get('averageValue', _UNKNOWN)}/{target['averageValue']}"
        utilization = target.get("averageUtilization")
        goal = "<auto>" if utilization is None else f"{utilization}%"
        used = current.get("averageUtilization")
        return f"{name}: {_UNKNOWN if used is None else f'{used}%'}/{goal}"
    if "averageValue" in target:
        average = "" if kind == "Pods" else " (avg)"
        return f"{current.get('averageValue', _UNKNOWN)}/{target['averageValue']}{average}"
    return f"{current.get('value', _UNKNOWN)}/{target.get('value', 0)}"


def _budget(obj: Object, now: float) -> list[Any]:
    spec, status = obj.get("spec") or {}, obj.get("status") or {}
    return [
        meta.name(obj),
        str(spec.get("minAvailable", "N/A")),
        str(spec.get("maxUnavailable", "N/A")),
        status.get("disruptionsAllowed", 0),
        ages.age(obj, now),
    ]


AUTOSCALERS = Printer(
    columns=(
        NAME,
        text("Reference", "What is scaled."),
        text("Targets", "What is measured, each with its value now and the value aimed at."),
        text("MinPods", "The fewest replicas."),
        text("MaxPods", "The most replicas."),
        text("Replicas", "Replicas that there are."),
        AGE,
    ),
    cells=_autoscaler,
)

DISRUPTION_BUDGETS = Printer(
    columns=(
        NAME,
        text("Min Available", "Pods that must remain, as a number or a share."),
        text("Max Unavailable", "Pods that may be missing, as a number or a share."),
        number("Allowed Disruptions", "Pods that may be evicted now."),
        AGE,
    ),
    cells=_budget,
)
