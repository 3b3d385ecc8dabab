"""Validation of a Node's deprecated annotation `preferAvoidPods`.

Source: kube-apiserver's `ValidateAvoidPodsInNodeAnnotations`.
"""

import msgspec

from podling.kube.objects import meta
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

ANNOTATION = "scheduler.alpha.kubernetes.io/preferAvoidPods"


class _Reference(msgspec.Struct):
    controller: bool | None = None


class _Signature(msgspec.Struct, rename="camel"):
    pod_controller: _Reference | None = None


class _Entry(msgspec.Struct, rename="camel"):
    pod_signature: _Signature | None = None


class _AvoidPods(msgspec.Struct, rename="camel"):
    prefer_avoid_pods: list[_Entry] | None = None


def validate_avoided_pods(node: Object) -> list[FieldError]:
    if not (text := meta.annotations(node).get(ANNOTATION)):
        return []
    try:
        avoided = msgspec.json.decode(text, type=_AvoidPods | None) or _AvoidPods()
    except (msgspec.DecodeError, RecursionError) as error:
        return [FieldError.invalid("metadata.annotations.AvoidPods", ANNOTATION, str(error))]
    errors = []
    for index, entry in enumerate(avoided.prefer_avoid_pods or ()):
        path = f"metadata.annotations.{ANNOTATION}[{index}].PodSignature"
        reference = (entry.pod_signature or _Signature()).pod_controller
        if reference is None:
            errors.append(FieldError.required(path))
        elif not reference.controller:
            path += ".PodController.Controller"
            errors.append(FieldError.invalid(path, False, "must point to a controller"))
    return errors
