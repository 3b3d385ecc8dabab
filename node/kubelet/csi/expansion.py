"""Decides when a node expands a volume, and what it then writes to the claim's status. Pure.

An external resizer grows the volume and its PersistentVolume, and then marks the claim as waiting
for a node. The first node that has expanded the file system completes the claim.
"""

from typing import Final

from podling.kube.objects import conditions, meta, quantity
from podling.kube.objects.meta import Object

IN_PROGRESS: Final = "NodeResizeInProgress"
INFEASIBLE: Final = "NodeResizeInfeasible"
NOT_REQUIRED: Final = "volume.kubernetes.io/node-expansion-not-required"
_ERROR: Final = "NodeResizeError"
_PENDING: Final = "FileSystemResizePending"
_CONDITIONS: Final = ("Resizing", _PENDING, "ControllerResizeError", _ERROR)


def size_of(claim: Object) -> int:
    """Return the size in bytes that a claim's status reports."""
    return quantity.parse(_status(claim).get("capacity", {}).get("storage", 0)).value()


def waits_for_node(claim: Object) -> bool:
    """Whether the resizer has done its part. Older resizers set only the condition."""
    if state := _state(claim):
        return state in ("NodeResizePending", IN_PROGRESS)
    return conditions.status_of(claim, _PENDING) == "True"


def grew_elsewhere(claim: Object, known_size: int) -> bool:
    """Whether another node has completed the expansion of a volume that several nodes write to."""
    return (
        size_of(claim) > known_size
        and "ReadWriteMany" in claim["spec"].get("accessModes", ())
        and NOT_REQUIRED not in meta.annotations(claim)
    )


def started(claim: Object) -> Object:
    """Return the patch of the claim's status before the driver is called; empty if none."""
    return _with_state(IN_PROGRESS) if _state(claim) == "NodeResizePending" else {}


def finished(claim: Object, capacity: str) -> Object:
    """Return the patch of the claim's status once the volume has `capacity`."""
    kept = [each for each in _conditions(claim) if each["type"] not in _CONDITIONS]
    others = _status(claim).get("allocatedResourceStatuses", {}).keys() - {"storage"}
    return {
        "capacity": {"storage": capacity},
        "conditions": kept or None,
        "allocatedResourceStatuses": {"storage": None} if others else None,
    }


def failed(claim: Object, message: str, now: float, *, infeasible: bool) -> Object:
    """Return the patch after a failure. An infeasible size is not tried again."""
    text = f"failed to expand pvc with {message}"
    patch = {
        "conditions": conditions.set_condition(_conditions(claim), _ERROR, "True", "", text, now)
    }
    return patch | (_with_state(INFEASIBLE) if infeasible else {})


def _with_state(state: str) -> Object:
    return {"allocatedResourceStatuses": {"storage": state}}


def _state(claim: Object) -> str:
    return str(_status(claim).get("allocatedResourceStatuses", {}).get("storage", ""))


def _conditions(claim: Object) -> list[Object]:
    return _status(claim).get("conditions") or []


def _status(claim: Object) -> Object:
    return claim.get("status") or {}
