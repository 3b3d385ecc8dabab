"""Supports the migration from client-side to server-side apply.

`kubectl apply` without `--server-side` records what it applied in an annotation. When kubectl
switches to server-side apply, fields that the annotation lists and that are unchanged do not
conflict. The annotation is kept up to date, so that users can switch back.
"""

import orjson

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.kube.patches import field_sets, structured_merge
from podling.kube.patches.field_sets import EMPTY, FieldSet
from podling.kube.patches.granular import Schema

ANNOTATION = "kubectl.kubernetes.io/last-applied-configuration"
MANAGER = "kubectl"
"""The only field manager for which the annotation is honored."""
_ANNOTATIONS_SIZE_MAX = 256 * 1024
"""Most bytes allowed in all annotations of an object together."""


def claimed(live: Object, schema: Schema) -> FieldSet:
    """Return the fields that client-side apply set and that no other client has changed since."""
    try:
        applied = orjson.loads(meta.annotations(live).get(ANNOTATION) or "null")
    except ValueError:
        return EMPTY
    if type(applied) is not dict or applied.get("apiVersion") != live.get("apiVersion"):
        return EMPTY
    difference = structured_merge.compare(applied, live, schema)
    claims = structured_merge.configured(applied, schema)
    return field_sets.without(field_sets.without(claims, difference.changed), difference.removed)


def renewed(obj: Object, applied: Object) -> Object:
    """Return the object with its last-applied annotation updated to `applied`, if it has one."""
    annotations = meta.annotations(obj)
    if not annotations.get(ANNOTATION):
        return obj
    others = {key: value for key, value in annotations.items() if key != ANNOTATION}
    text = orjson.dumps(_without_annotation(applied), option=orjson.OPT_SORT_KEYS).decode() + "\n"
    size = len(text.encode()) + len(ANNOTATION)
    size += sum(len(key.encode()) + len(str(value).encode()) for key, value in others.items())
    if size <= _ANNOTATIONS_SIZE_MAX:
        others[ANNOTATION] = text
    return {**obj, "metadata": {**obj["metadata"], "annotations": others}}


def _without_annotation(applied: Object) -> Object:
    """Return the applied configuration without the last-applied annotation, as kubectl records
    it.
    """
    metadata = dict(meta.metadata(applied))
    annotations = dict(meta.annotations(applied))
    if annotations.pop(ANNOTATION, None) is None:
        return applied
    metadata["annotations"] = annotations
    if not annotations:
        del metadata["annotations"]
    return {**applied, "metadata": metadata}
