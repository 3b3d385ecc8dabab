"""Validation of the pod annotations that the cluster acts on.

Source: kube-apiserver's `ValidatePodSpecificAnnotations`, texts included.
"""

import re

from podling.controlplane.apiserver.strategies.pod.security_annotations import (
    APP_ARMOR,
    validate_profile_annotation,
)
from podling.controlplane.apiserver.strategies.validation.metadata_validation import (
    validate_annotated_list,
)
from podling.controlplane.apiserver.strategies.validation.rules import recent
from podling.controlplane.apiserver.strategies.validation.toleration_validation import (
    validate_tolerations,
)
from podling.kube.objects import meta
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import items
from podling.kube.objects.meta import MIRROR, Object
from podling.kube.objects.pod_defaults import CONTAINER_LISTS

DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
_TOLERATIONS = "scheduler.alpha.kubernetes.io/tolerations"
_INTEGER = re.compile(r"0|-?[1-9][0-9]{0,9}")


def validate_pod_annotations(pod: Object, path: str) -> list[FieldError]:
    """Validate the annotations, at `path`, of a pod or pod template."""
    annotations, spec = meta.annotations(pod), pod.get("spec") or {}
    if not annotations:
        return []
    containers = {each.get("name") for field in CONTAINER_LISTS for each in items(spec, field)}
    errors = []
    for key, value in annotations.items():
        if key == MIRROR and not spec.get("nodeName"):
            text = "must set spec.nodeName if mirror pod annotation is set"
            errors.append(FieldError.invalid(f"{path}[{key}]", value, text))
        elif key == _TOLERATIONS:
            errors += recent(validate_annotated_list(pod, key, "PodSpec", validate_tolerations))
        elif key == DELETION_COST and not _is_int32(value):
            errors.append(FieldError.invalid(f"{path}[{key}]", value, "must be a 32bit integer"))
        elif key.startswith(APP_ARMOR) and (name := key.removeprefix(APP_ARMOR)) not in containers:
            errors.append(FieldError.invalid(f"{path}[{key}]", name, "container not found"))
        errors += validate_profile_annotation(key, value, path)
    return errors


def validate_mirror_pod(pod: Object) -> list[FieldError]:
    if (pod.get("spec") or {}).get("resourceClaims") and MIRROR in meta.annotations(pod):
        # Upstream gives this error an empty path, and prints that as brackets.
        return recent([FieldError.forbidden("[]", "static pods do not support resource claims")])
    return []


def validate_pod_annotation_update(new: Object, old: Object) -> list[FieldError]:
    """Reject changes to the mirror pod and AppArmor annotations, which are fixed at creation."""
    before, errors = meta.annotations(old), []
    for key in sorted({key for key, _ in meta.annotations(new).items() ^ before.items()}):
        if key == MIRROR or key.startswith(APP_ARMOR):
            verb = "remove or update" if key in before else "add"
            what = "mirror pod annotation" if key == MIRROR else "AppArmor annotations"
            path = f"metadata.annotations[{key}]"
            errors.append(FieldError.forbidden(path, f"may not {verb} {what}"))
    return errors


def _is_int32(text: str) -> bool:
    return bool(_INTEGER.fullmatch(text)) and -(2**31) <= int(text) < 2**31
