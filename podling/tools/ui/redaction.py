"""Removes the values of Secrets from objects before they are shown. Pure."""

from podling.kube.objects.meta import Object

HIDDEN = "(hidden)"


def redacted(obj: Object) -> Object:
    """Return `obj`, or for a Secret a copy that has only the keys of its data and annotations.

    Annotations are hidden too, because kubectl and other tools copy the data into them.
    """
    if (obj.get("apiVersion"), obj.get("kind")) != ("v1", "Secret"):
        return obj
    metadata = _masked_fields(obj.get("metadata") or {}, "annotations")
    return _masked_fields(obj, "data", "stringData") | {"metadata": metadata}


def _masked_fields(obj: Object, *fields: str) -> Object:
    return obj | {name: dict.fromkeys(obj[name], HIDDEN) for name in fields if obj.get(name)}
