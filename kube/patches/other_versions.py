"""Field management for managers that wrote in another API version, or under an earlier schema.

A manager's field set names the fields of the version in which it wrote. So an object is converted
to that version before the set is applied to it. Source: structured-merge-diff's `merge/update.go`.
"""

from collections.abc import Mapping

from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.kube.patches import field_sets, structured_merge
from podling.kube.patches.field_sets import EMPTY, SELF, FieldSet
from podling.kube.patches.granular import Schema, parts
from podling.kube.schema_table import Field, Find, Form

_CONTAINERS = frozenset((Form.STRUCT, Form.MAP, Form.LIST))


class Untrackable(ApiError):
    """An object does not fit the version of one of its managers, or that version was removed."""

    def __init__(self, message: str) -> None:
        super().__init__(message, code=500, reason="")


def converted(
    obj: Object, api_version: str, schema: Schema, failure: str = ""
) -> tuple[Object, Schema] | None:
    """Return the object and its schema in a version, or None if a built-in kind lacks the version.

    Raises Untrackable, whose message then starts with `failure`, or the error of a webhook.
    """
    assert schema.convert is not None
    try:
        return schema.convert(obj, api_version)
    except Untrackable as error:
        raise Untrackable(f"{failure}{error.message}") from None


def prune(merged: Object, last: Object, owned: Mapping[str, FieldSet], schema: Schema) -> Object:
    """Like `structured_merge.prune`, for managers that use several versions.

    `last` is the applier's previous entry, and `owned` has the fields that are owned now, by
    version. Everything in `last` is removed first. Then each version adds back what is owned in it.
    """
    origin, fields = last["apiVersion"], last["fieldsV1"]
    failure = "failed to prune fields: failed to convert merged object to last applied version: "
    found = converted(merged, origin, schema, failure)
    if found is None:
        return merged
    whole, origin_schema = found
    # A webhook cannot convert an object that has lost its name.
    kept = structured_merge.prune(whole, fields, field_sets.field_set("metadata"), origin_schema)
    source = whole
    # The previous version comes first, because a conversion may need the fields that it restores.
    for version in sorted(owned, key=lambda version: (version != origin, version)):
        failure = (
            "failed to prune fields: failed add back owned items: "
            f"failed to convert merged object at version {version}: "
        )
        found = converted(source, version, schema, failure)
        if found is None:
            continue
        source, its_schema = found
        present = structured_merge.configured(_in(version, kept, schema), its_schema)
        everything = structured_merge.configured(source, its_schema)
        wanted = field_sets.union(present, owned[version])
        kept = structured_merge.prune(source, everything, wanted, its_schema)
    present = structured_merge.configured(_in(origin, kept, schema), origin_schema)
    pruned = structured_merge.prune(whole, fields, present, origin_schema)
    return _in(merged["apiVersion"], pruned, schema)


def _in(api_version: str, obj: Object, schema: Schema) -> Object:
    """Convert an object to a version that is known to exist."""
    found = converted(obj, api_version, schema, "failed to prune fields: ")
    assert found is not None
    return found[0]


def reconciled(entries: list[Object], schema: Schema) -> list[Object]:
    """Return the entries of a custom resource, adjusted to the current schemas of their versions.

    Whoever owned a part of a list or map that has become atomic now owns all of it. The same list
    is returned if nothing changes. Raises Untrackable.
    """
    result = entries
    for index, entry in enumerate(entries):
        found = converted({}, entry["apiVersion"], schema)
        assert found is not None
        fields = _reconciled(entry["fieldsV1"], found[1].root, found[1].find)
        if fields is not entry["fieldsV1"]:
            result = [*result[:index], {**entry, "fieldsV1": fields}, *result[index + 1 :]]
    return result


def _reconciled(node: FieldSet, field: Field, find: Find) -> FieldSet:
    if field.form not in _CONTAINERS:
        return node
    inner = parts(None, field, find)
    if inner is None:
        return EMPTY if node else node
    result = node
    for element, child in node.items():
        if child and element != SELF:
            below = _reconciled(child, inner.fields.get(element[2:], inner.rest), find)
            if below is not child:
                result = {**result, element: below}
    return result
