"""The kinds of metrics.k8s.io: the CPU and memory usage of nodes and pods.

Source: k8s.io/metrics `pkg/apis/metrics/v1beta1`; metrics-server for the columns.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Any

from podling.controlplane.apiserver.resources.record import Names, Resource
from podling.controlplane.apiserver.strategies.generic import GenericStrategy
from podling.controlplane.apiserver.tables.columns import NAME, Printer, text
from podling.kube import schema_table
from podling.kube.kinds import Kind
from podling.kube.objects import meta, resource_lists
from podling.kube.objects.meta import Object
from podling.kube.patches.granular import Schema
from podling.kube.schema import Findings

GROUP, VERSION = "metrics.k8s.io", "v1beta1"
NODE_METRICS = Kind(GROUP, VERSION, "NodeMetrics", "nodes", False)
POD_METRICS = Kind(GROUP, VERSION, "PodMetrics", "pods", True)
MEASURED = (NODE_METRICS, POD_METRICS)
_TYPES = f"io.k8s.metrics.pkg.apis.metrics.{VERSION}"
_META = "io.k8s.apimachinery.pkg.apis.meta.v1"
_TEXT = {"type": "string"}
_USAGE = {"type": "object", "additionalProperties": _TEXT}


def measured() -> list[Resource]:
    """Return the records of NodeMetrics and PodMetrics, which `resource_metrics` serves."""
    return [
        Resource(
            kind=kind,
            names=Names(""),
            verbs=("get", "list"),
            storage_prefix="",
            structure=MetricsStructure(kind),
            schema=Schema("", schema_table.find),
            strategy=GenericStrategy(kind, has_status=False),
            printer=_PRINTER,
        )
        for kind in MEASURED
    ]


def _cells(obj: Object, now: float) -> list[Any]:
    usage = resource_lists.parse(obj.get("usage"))
    for container in obj.get("containers") or ():
        usage = resource_lists.add(usage, resource_lists.parse(container["usage"]))
    return [meta.name(obj), str(usage["cpu"]), str(usage["memory"]), obj["window"]]


_PRINTER = Printer(
    (
        NAME,
        text("cpu", "CPU usage in cores, averaged over the window."),
        text("memory", "Memory working set in bytes."),
        text("Window", "The interval over which usage was measured."),
    ),
    _cells,
)


class MetricsStructure:
    """The `Structure` of the read-only metrics kinds."""

    def __init__(self, kind: Kind) -> None:
        self._kind = kind
        self.type_name = f"{_TYPES}.{kind.kind}"
        self.list_type_name = f"{_TYPES}.{kind.list_kind}"

    def check(self, obj: Object, *, keep_empty: bool = False, merged: bool = False) -> Findings:
        return Findings()

    def fill_zeros(self, obj: Object, only: Iterable[str] | None = None) -> None:
        """Do nothing: only built-in types have zero values."""

    def components(self) -> Mapping[str, Object]:
        return self._schemas("#/components/schemas/")

    def definitions(self) -> Mapping[str, Object]:
        return self._schemas("#/definitions/")

    def _schemas(self, place: str) -> dict[str, Object]:
        containers = {
            "type": "array",
            "items": {"type": "object", "properties": {"name": _TEXT, "usage": _USAGE}},
        }
        used = {"containers": containers} if self._kind == POD_METRICS else {"usage": _USAGE}
        return {
            self.type_name: self._object(
                self._kind.kind,
                metadata={"$ref": f"{place}{_META}.ObjectMeta"},
                timestamp={"type": "string", "format": "date-time"},
                window=_TEXT,
                **used,
            ),
            self.list_type_name: self._object(
                self._kind.list_kind,
                metadata={"$ref": f"{place}{_META}.ListMeta"},
                items={"type": "array", "items": {"$ref": f"{place}{self.type_name}"}},
            ),
        }

    def _object(self, kind: str, **fields: Object) -> Object:
        names: Collection[Object] = [{"group": GROUP, "version": VERSION, "kind": kind}]
        return {
            "type": "object",
            "properties": {"apiVersion": _TEXT, "kind": _TEXT, **fields},
            "x-kubernetes-group-version-kind": names,
        }
