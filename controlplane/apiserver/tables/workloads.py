"""Table columns for workloads, pod templates and controller revisions."""

from collections.abc import Mapping
from typing import Any

from podling.controlplane.apiserver.tables import ages
from podling.controlplane.apiserver.tables.columns import AGE, NAME, Printer, number, text, wide
from podling.kube.objects import label_selectors, meta
from podling.kube.objects.meta import Object

_DAEMON_COUNTS = (
    "desiredNumberScheduled", "currentNumberScheduled", "numberReady", "updatedNumberScheduled",
    "numberAvailable",
)  # fmt: skip
WIDE = (
    wide("Containers", "Names of the containers in the template."),
    wide("Images", "Images of the containers in the template."),
    wide("Selector", "Label selector of the pods."),
)


def wide_cells(spec: Object) -> list[Any]:
    """Return the container, image and selector cells of a workload's spec, for `-o wide`."""
    return [
        *_containers(spec.get("template")),
        str(label_selectors.from_object(spec.get("selector") or {})) or "<none>",
    ]


def _containers(template: Object | None) -> list[str]:
    containers = ((template or {}).get("spec") or {}).get("containers") or ()
    return [
        ",".join(container.get(field, "") for container in containers)
        for field in ("name", "image")
    ]


def _labels(labels: Mapping[str, str] | None) -> str:
    return ",".join(f"{name}={value}" for name, value in sorted((labels or {}).items())) or "<none>"


def _deployment(obj: Object, now: float) -> list[Any]:
    spec, status = obj.get("spec") or {}, obj.get("status") or {}
    return [
        meta.name(obj),
        f"{status.get('readyReplicas', 0)}/{spec.get('replicas', 0)}",
        status.get("updatedReplicas", 0),
        status.get("availableReplicas", 0),
        ages.age(obj, now),
        *wide_cells(spec),
    ]


def _replica_set(obj: Object, now: float) -> list[Any]:
    spec, status = obj.get("spec") or {}, obj.get("status") or {}
    return [
        meta.name(obj),
        spec.get("replicas", 0),
        status.get("replicas", 0),
        status.get("readyReplicas", 0),
        ages.age(obj, now),
        *wide_cells(spec),
    ]


def _replication_controller(obj: Object, now: float) -> list[Any]:
    spec = obj.get("spec") or {}
    selector = {"matchLabels": spec.get("selector") or {}}
    return _replica_set({**obj, "spec": {**spec, "selector": selector}}, now)


def _stateful_set(obj: Object, now: float) -> list[Any]:
    spec, status = obj.get("spec") or {}, obj.get("status") or {}
    return [
        meta.name(obj),
        f"{status.get('readyReplicas', 0)}/{spec.get('replicas', 0)}",
        ages.age(obj, now),
        *_containers(spec.get("template")),
    ]


def _daemon_set(obj: Object, now: float) -> list[Any]:
    spec, status = obj.get("spec") or {}, obj.get("status") or {}
    pods = (spec.get("template") or {}).get("spec") or {}
    return [
        meta.name(obj),
        *(status.get(field, 0) for field in _DAEMON_COUNTS),
        _labels(pods.get("nodeSelector")),
        ages.age(obj, now),
        *wide_cells(spec),
    ]


def _pod_template(obj: Object, now: float) -> list[Any]:
    template = obj.get("template") or {}
    labels = _labels(meta.labels(template) if "metadata" in template else {})
    return [meta.name(obj), *_containers(template), labels]


def _revision(obj: Object, now: float) -> list[Any]:
    shown = "<none>"
    if (owner := meta.controller_of(obj)) is not None:
        group = owner["apiVersion"].rpartition("/")[0]
        kind = f"{owner['kind']}.{group}" if group else owner["kind"]
        shown = f"{kind.lower()}/{owner['name']}"
    return [meta.name(obj), shown, obj.get("revision", 0), ages.age(obj, now)]


DEPLOYMENTS = Printer(
    columns=(
        NAME,
        text("Ready", "Pods that are ready, of all that should be."),
        text("Up-to-date", "Pods of the current template."),
        text("Available", "Pods that have been ready for at least minReadySeconds."),
        AGE,
        *WIDE,
    ),
    cells=_deployment,
)

REPLICA_SETS = Printer(
    columns=(
        NAME,
        number("Desired", "Pods that there should be."),
        number("Current", "Pods that there are."),
        number("Ready", "Pods that are ready."),
        AGE,
        *WIDE,
    ),
    cells=_replica_set,
)

REPLICATION_CONTROLLERS = Printer(REPLICA_SETS.columns, _replication_controller)

STATEFUL_SETS = Printer(
    columns=(
        NAME,
        text("Ready", "Pods that are ready, of all that should be."),
        AGE,
        *WIDE[:2],
    ),
    cells=_stateful_set,
)

DAEMON_SETS = Printer(
    columns=(
        NAME,
        number("Desired", "Nodes that should have a pod."),
        number("Current", "Nodes that should have a pod and do."),
        number("Ready", "Nodes whose pod is ready."),
        number("Up-to-date", "Nodes whose pod is of the current template."),
        number("Available", "Nodes whose pod has been ready for at least minReadySeconds."),
        text("Node Selector", "Labels that a node must have for a pod."),
        AGE,
        *WIDE,
    ),
    cells=_daemon_set,
)

POD_TEMPLATES = Printer(
    columns=(
        NAME,
        text("Containers", "Names of the containers in the template."),
        text("Images", "Images of the containers in the template."),
        text("Pod Labels", "Labels of the pods."),
    ),
    cells=_pod_template,
)

CONTROLLER_REVISIONS = Printer(
    columns=(
        NAME,
        text("Controller", "What the revision is of."),
        text("Revision", "Its number."),
        AGE,
    ),
    cells=_revision,
)
