"""Validation of pod updates, which may change only images, deadline, tolerations and gates.

The allowed changes are undone in the new spec, and any remaining difference from the old one is
rejected. Source: kube-apiserver's `ValidatePodUpdate`.
"""

from podling.controlplane.apiserver.strategies.pod.pod_validation import MAX_DEADLINE
from podling.controlplane.apiserver.strategies.validation.rules import same, value_at
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

_IMMUTABLE = (
    "pod updates may not change fields other than `spec.containers[*].image`,"
    "`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` "
    "(only additions to existing tolerations),`spec.terminationGracePeriodSeconds` "
    "(allow it to be set to 1 if it was previously negative)"
)
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_TOLERATION = "existing toleration can not be modified except its tolerationSeconds"


def validate_pod_spec_update(new: Object, old: Object) -> list[FieldError]:
    """Validate the change from the pod spec `old` to `new`."""
    errors: list[FieldError] = []
    for field, word in (("containers", "containers"), ("initContainers", "init containers")):
        if len(new.get(field) or ()) != len(old.get(field) or ()):
            text = f"pod updates may not add or remove {word}"
            errors.append(FieldError.forbidden(f"spec.{field}", text))
    if errors:
        return errors
    errors += _validate_deadline(new, old)
    errors += _validate_tolerations(new, old)
    errors += _validate_gates(new, old)
    if old.get("schedulingGates"):
        errors += _validate_placement(new, old)
    changed = sorted(
        field
        for field in {**new, **old}
        if not same(_without_allowed(new, old, field), old.get(field))
    )
    if changed:
        listed = ", ".join(f"spec.{field}" for field in changed)
        errors.append(FieldError.forbidden("spec", f"{_IMMUTABLE}\nchanged: {listed}"))
    return errors


def _without_allowed(new: Object, old: Object, field: str) -> object:
    """Return a field of the new spec with its allowed changes undone."""
    value = new.get(field)
    if field in ("activeDeadlineSeconds", "tolerations", "schedulingGates"):
        return old.get(field)  # checked on their own
    if old.get("schedulingGates"):
        if field == "nodeSelector":
            return old.get(field)
        if field == "affinity":
            return _with_node_affinity(value, old.get(field))
    if field in ("containers", "initContainers") and value is not None:
        pairs = zip(value, old.get(field) or (), strict=True)
        return [container | {"image": before.get("image")} for container, before in pairs]
    if field == "terminationGracePeriodSeconds" and value == 1 and (old.get(field) or 0) < 0:
        return old[field]
    return value


def _with_node_affinity(affinity: Object | None, source: Object | None) -> Object | None:
    """Return `affinity` with the node affinity of `source`, to compare the rest of the two."""
    nodes = value_at(source, "nodeAffinity")
    if same(value_at(affinity, "nodeAffinity"), nodes):
        return affinity
    rest = {name: each for name, each in (affinity or {}).items() if name != "nodeAffinity"}
    return None if source is None and not rest else rest | {"nodeAffinity": nodes}


def _validate_gates(new: Object, old: Object) -> list[FieldError]:
    """Check that scheduling gates are only removed, never added."""
    before = {gate["name"] for gate in old.get("schedulingGates") or ()}
    text = "only deletion is allowed, but found new scheduling gate '{}'"
    return [
        FieldError.forbidden(f"spec.schedulingGates[{index}].name", text.format(gate["name"]))
        for index, gate in enumerate(new.get("schedulingGates") or ())
        if gate["name"] not in before
    ]


def _validate_placement(new: Object, old: Object) -> list[FieldError]:
    """Check that the scheduling constraints of a gated pod are only tightened."""
    selector, before = new.get("nodeSelector") or {}, old.get("nodeSelector") or {}
    errors = []
    if not before.items() <= selector.items():
        text = "only additions to spec.nodeSelector are allowed (no mutations or deletions)"
        errors.append(FieldError.invalid("spec.nodeSelector", selector, text))
    now, then = _required_terms(new), _required_terms(old)
    path = f"spec.affinity.nodeAffinity.{_REQUIRED}.nodeSelectorTerms"
    if then and len(now) != len(then):
        text = "no additions/deletions to non-empty NodeSelectorTerms list are allowed"
        return [*errors, FieldError.invalid(path, now, text)]
    text = "only additions are allowed (no mutations or deletions)"
    return errors + [
        FieldError.invalid(f"{path}[{index}]", now[index], text)
        for index, term in enumerate(then)
        if not _adds_only(now[index], term)
    ]


def _required_terms(spec: Object) -> list[Object]:
    return value_at(spec, f"affinity.nodeAffinity.{_REQUIRED}.nodeSelectorTerms") or []


def _adds_only(new: Object, old: Object) -> bool:
    """Return whether a node selector term only gains requirements. An empty one must stay empty."""
    if not any(old.values()):
        return not any(new.values())
    return all(
        (new.get(field) or [])[: len(old.get(field) or ())] == (old.get(field) or [])
        for field in ("matchExpressions", "matchFields")
    )


def _validate_deadline(new: Object, old: Object) -> list[FieldError]:
    """Check that `activeDeadlineSeconds` is only set or shortened."""
    path = "spec.activeDeadlineSeconds"
    deadline, before = new.get("activeDeadlineSeconds"), old.get("activeDeadlineSeconds")
    if deadline is None:
        if before is None:
            return []
        text = "must not update from a positive integer to nil value"
        return [FieldError.invalid(path, deadline, text)]
    if not 1 <= deadline <= MAX_DEADLINE:
        return []  # reported by the validation of the spec
    if before is not None and deadline > before:
        text = "must be less than or equal to previous value"
        return [FieldError.invalid(path, deadline, text)]
    return []


def _validate_tolerations(new: Object, old: Object) -> list[FieldError]:
    now = {_without_seconds(toleration) for toleration in new.get("tolerations") or ()}
    if all(_without_seconds(toleration) in now for toleration in old.get("tolerations") or ()):
        return []
    return [FieldError.forbidden("spec.tolerations", _TOLERATION)]


def _without_seconds(toleration: Object) -> frozenset[tuple[str, str]]:
    return frozenset(item for item in toleration.items() if item[0] != "tolerationSeconds")
