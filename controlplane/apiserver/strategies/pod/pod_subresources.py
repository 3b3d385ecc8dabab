"""Preparation and validation of a pod's `ephemeralcontainers` and `resize` subresources.

Everything else of the pod stays what it was. Source: kube-apiserver's
`ValidatePodEphemeralContainersUpdate` and `ValidatePodResize`, texts included.
"""

import copy

from podling.controlplane.apiserver.strategies.base import new_errors
from podling.controlplane.apiserver.strategies.pod.pod_validation import validate_pod_spec
from podling.controlplane.apiserver.strategies.strategy import Part
from podling.controlplane.apiserver.strategies.validation.rules import same
from podling.kube.objects import meta
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import MIRROR, Object
from podling.kube.objects.pod_defaults import default_pod_level_resources
from podling.kube.objects.qos import qos_class

_RESIZED = ("cpu", "memory")
_LISTS = ("containers", "initContainers")


def prepare_debugging(new: Object, old: Object) -> None:
    """Take the ephemeral containers from the request, and everything else from the old pod."""
    added = (new.get("spec") or {}).get("ephemeralContainers")
    spec = {**old["spec"], "ephemeralContainers": added}
    _reset_with_spec(new, old, {name: value for name, value in spec.items() if value is not None})


def prepare_resize(new: Object, old: Object) -> None:
    """Take the pod and container resources from the request, if it lists the same containers."""
    given, spec = new.get("spec") or {}, copy.deepcopy(old["spec"])
    if _order_errors(given, spec):
        return  # is refused
    for field in _LISTS:
        for container, wanted in zip(spec.get(field) or (), given.get(field) or (), strict=True):
            for part in ("resources", "resizePolicy"):
                _copy_field(container, wanted, part)
    _copy_field(spec, given, "resources")
    default_pod_level_resources(spec)
    _reset_with_spec(new, old, spec)


def _copy_field(holder: Object, other: Object, field: str) -> None:
    holder.pop(field, None)
    if field in other:
        holder[field] = other[field]


def _reset_with_spec(new: Object, old: Object, spec: Object) -> None:
    """Replace `new` with the old pod plus this spec, incrementing the generation if it changed."""
    metadata = dict(old["metadata"])
    metadata["generation"] = meta.generation(old) + (spec != old["spec"])
    new.clear()
    new.update({**old, "metadata": metadata, "spec": spec})


def _validate_spec(pod: Object) -> list[FieldError]:
    return validate_pod_spec(pod["spec"], "spec", is_pod=True)


def validate_debugging(new: Object, old: Object) -> list[FieldError]:
    """Check that ephemeral containers are only added, never changed or removed."""
    if MIRROR in meta.annotations(old):
        return [FieldError.forbidden("", "static pods do not support ephemeral containers")]
    path, errors = "spec.ephemeralContainers", new_errors(_validate_spec, new, old)
    now = {each.get("name"): each for each in new["spec"].get("ephemeralContainers") or ()}
    for before in old["spec"].get("ephemeralContainers") or ():
        name = before.get("name")
        if name not in now:
            text = f'existing ephemeral containers "{name}" may not be removed\n'
            errors.append(FieldError.forbidden(path, text))
        elif not same(now[name], before):
            text = f'existing ephemeral containers "{name}" may not be changed\n'
            errors.append(FieldError.forbidden(path, text))
    return errors


def validate_resize(new: Object, old: Object) -> list[FieldError]:
    """Check that a resize changes only CPU and memory, and that the pod's node supports it."""
    if MIRROR in meta.annotations(old):
        return [FieldError.forbidden("", "static pods cannot be resized")]
    spec, before = new["spec"], old["spec"]
    if (before.get("os") or {}).get("name") == "windows":
        return [FieldError.forbidden("", "windows pods cannot be resized")]
    errors = new_errors(_validate_spec, new, old)
    if qos_class(spec) != qos_class(before):
        text = "Pod QOS Class may not change as a result of resizing"
        errors.append(FieldError.invalid("spec", (old.get("status") or {}).get("qosClass"), text))
    if not _node_supports_resize(old):
        text = "Pod running on node without support for resize"
        errors.append(FieldError.forbidden("spec", text))
    if order := _order_errors(spec, before):
        return errors + order
    return errors + _resource_errors(spec, before)


def _node_supports_resize(pod: Object) -> bool:
    """Return whether the node supports resizing: it then reports running containers' resources."""
    for status in (pod.get("status") or {}).get("containerStatuses") or ():
        if (status.get("state") or {}).get("running") is not None:
            return status.get("resources") is not None
    return True


def _order_errors(spec: Object, before: Object) -> list[FieldError]:
    errors = []
    for field in _LISTS:
        now = [each.get("name") for each in spec.get(field) or ()]
        then = [each.get("name") for each in before.get(field) or ()]
        if len(now) != len(then):
            text = f"{field} may not be added or removed on resize"
            errors.append(FieldError.forbidden(f"spec.{field}", text))
            continue
        text = f"{field} may not be renamed or reordered on resize"
        errors += [
            FieldError.forbidden(f"spec.{field}[{index}].name", text)
            for index, name in enumerate(now)
            if name != then[index]
        ]
    return errors


def _resource_errors(spec: Object, before: Object) -> list[FieldError]:
    errors: list[FieldError] = []
    for field in _LISTS:
        pairs = zip(spec.get(field) or (), before.get(field) or (), strict=True)
        for index, (container, old) in enumerate(pairs):
            now, then = container.get("resources") or {}, old.get("resources") or {}
            path = f"spec.{field}[{index}]"
            if field == "initContainers" and old.get("restartPolicy") != "Always":
                if not same(container, old):
                    text = "resources for non-sidecar init containers are immutable"
                    errors.append(FieldError.forbidden("spec", text))
                continue
            errors += _removed(now, then, f"{path}.resources", "resource")
            keeps_policy = same(container.get("resizePolicy"), old.get("resizePolicy"))
            if not (keeps_policy and same(_immutable_resources(now), _immutable_resources(then))):
                where, text = "spec", "only cpu and memory resources are mutable"
                if field == "initContainers":
                    where = path
                    text = (
                        "only cpu and memory resources for init or sidecar containers are mutable"
                    )
                errors.append(FieldError.forbidden(where, text))
    now, then = spec.get("resources") or {}, before.get("resources") or {}
    errors += _removed(now, then, "spec.resources", "pod-level resource")
    if not same(_immutable_resources(now), _immutable_resources(then)):
        text = "only cpu and memory resources are mutable at pod-level"
        errors.append(FieldError.forbidden("spec", text))
    return errors


def _removed(now: Object, then: Object, path: str, word: str) -> list[FieldError]:
    return [
        FieldError.forbidden(f"{path}.{part}", f"{word} {part} cannot be removed")
        for part in ("requests", "limits")
        if set(then.get(part) or ()) - set(now.get(part) or ())
    ]


def _immutable_resources(resources: Object) -> Object:
    """Return the parts of a container's resources that a resize may not change."""
    rest = {"claims": resources.get("claims")}
    for part in ("requests", "limits"):
        amounts = resources.get(part) or {}
        rest[part] = {name: each for name, each in amounts.items() if name not in _RESIZED}
    return rest


POD_PARTS = {
    "ephemeralcontainers": Part(prepare_debugging, validate_debugging),
    "resize": Part(prepare_resize, validate_resize),
}
