"""Table columns for the kinds of dynamic resource allocation."""

from podling.controlplane.apiserver.tables import ages
from podling.controlplane.apiserver.tables.columns import AGE, NAME, Printer, text
from podling.controlplane.apiserver.tables.field_cells import field, fields
from podling.kube.objects import meta
from podling.kube.objects.meta import Object


def _state(obj: Object) -> str:
    states = ["deleted"] if meta.is_deleting(obj) else []
    if field("status.allocation", None)(obj) is None:
        states += [] if states else ["pending"]
    else:
        states.append("allocated")
        if field("status.reservedFor", ())(obj):
            states.append("reserved")
    return ",".join(states)


NAMED = fields(NAME, AGE)
"""The printer for DeviceClass and ResourceClaimTemplate, which show only name and age."""

CLAIMS = fields(NAME, (text("State", "Allocated, pending, reserved."), _state), AGE)

SLICES = fields(
    NAME,
    (text("Node", "Where the devices are."), "spec.nodeName"),
    (text("Driver", "Who offers them."), "spec.driver"),
    (text("Pool", "What they belong to."), "spec.pool.name"),
    AGE,
)


def _taint_rule(obj: Object, now: float) -> list[str]:
    taint = field("spec.taint", {})(obj)
    since = taint.get("timeAdded")
    return [
        meta.name(obj),
        *(taint.get(part, "") for part in ("key", "value", "effect")),
        ages.since(since, now) if since else "",
        ages.age(obj, now),
    ]


TAINT_RULES = Printer(
    columns=(
        NAME,
        text("Key", "Key of the taint."),
        text("Value", "Value of the taint."),
        text("Effect", "What becomes of pods that do not tolerate it."),
        text("TimeAdded", "Since when it has that effect."),
        AGE,
    ),
    cells=_taint_rule,
)
