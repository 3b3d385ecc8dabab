"""Pruning and defaulting of custom resources.

The order is upstream's. First `prune` drops unknown fields, and nulls that are neither allowed nor
replaced by a default. Then `default` fills in defaults. Both run on objects being written and on
objects read from the store, because the schema may have changed since.
"""

import math
from typing import Any, NamedTuple

import orjson

from podling.kube import schema, schema_table
from podling.kube.custom.embedded import OBJECT_META
from podling.kube.custom.structural import Path, Structural, dotted
from podling.kube.objects.meta import Object

_META_FIELDS = frozenset({"apiVersion", "kind", "metadata"})
_LEAST_BYTES = 16
"""What the smallest default counts for, since many small values cost more than one large one."""


class TooManyDefaults(ValueError):
    """The defaults would make an object far too large to be stored."""


class _Walk(NamedTuple):
    unknown: list[str]
    """Paths of the unknown fields found so far."""
    in_metadata: list[str]
    """Those in the metadata of embedded resources, which upstream reports last."""
    keep_nulls: bool = False


def prune(node: Structural, obj: Object, *, keep_nulls: bool = False) -> list[str]:
    """Drop unknown fields in place, and return their paths in upstream's order.

    The root's apiVersion, kind and metadata are left alone. `keep_nulls` is for server-side apply,
    where a null is a value.
    """
    walk = _Walk([], [], keep_nulls)
    _prune_object(node, obj, None, walk, is_resource=True)
    return sorted(walk.unknown) + sorted(walk.in_metadata)


def prune_value(node: Structural, value: Any) -> list[str]:
    """Like `prune`, for a value that is not a whole resource, such as a default.

    The unknown fields of embedded metadata are dropped without being returned.
    """
    walk = _Walk([], [])
    _prune(node, value, None, walk)
    return sorted(walk.unknown)


def _prune(node: Structural | None, value: Any, path: Path, walk: _Walk) -> None:
    if type(value) is dict:
        if node is None:
            walk.unknown.extend(dotted((path, name)) for name in value)
            value.clear()
        else:
            _prune_object(node, value, path, walk, is_resource=node.embedded)
    elif type(value) is list:
        items = node.items if node is not None else None
        if node is not None and node.preserves_unknown:
            _prune_preserved_list(items, value, path, walk)
            return
        for index, item in enumerate(value):
            if type(item) in (dict, list):
                _prune(items, item, (path, index), walk)


def _prune_preserved_list(
    items: Structural | None, values: list[Any], path: Path, walk: _Walk
) -> None:
    """Prune a list with `x-kubernetes-preserve-unknown-fields`, keeping its items' unknown
    fields.
    """
    if items is None:
        return
    for index, item in enumerate(values):
        if type(item) is dict:
            _prune_object(items, item, (path, index), walk, is_resource=items.embedded, keep=True)
        elif type(item) is list:
            _prune_preserved_list(items.items, item, (path, index), walk)


def _prune_object(
    node: Structural,
    obj: Object,
    path: Path,
    walk: _Walk,
    *,
    is_resource: bool,
    keep: bool = False,
) -> None:
    properties, additional = node.properties, node.additional
    keep = keep or node.preserves_unknown
    gone: list[str] = []
    for name, value in obj.items():
        child = properties.get(name) or additional
        if value is None and child is not None:
            if not child.nullable and child.default is None and not walk.keep_nulls:
                gone.append(name)
        elif is_resource and name in _META_FIELDS:
            if name == "metadata" and path is not None:
                _prune_metadata(value, (path, name), walk)
        elif child is not None or node.allows_additional is not None:
            if type(value) in (dict, list):
                _prune(child, value, (path, name), walk)
        elif not keep:
            gone.append(name)
            walk.unknown.append(dotted((path, name)))
    for name in gone:
        del obj[name]


def _prune_metadata(metadata: Any, path: Path, walk: _Walk) -> None:
    """Prune the metadata of an embedded resource to the fields of ObjectMeta."""
    if type(metadata) is dict:
        before = dotted(path)
        walk.in_metadata.extend(
            f"{before}.{one}" for one in schema.check(OBJECT_META, metadata).unknown
        )


def default(node: Structural, value: Any, bytes_max: float = math.inf) -> None:
    """Apply defaults in place, to missing fields and to nulls that the schema does not allow.

    Raises TooManyDefaults if they add more than `bytes_max`, as those of a list's items can.
    """
    _default(node, value, bytes_max)


def _default(node: Structural, value: Any, room: float) -> float:
    """Like the functions below, this returns how many bytes of `room` are left."""
    if not node.has_defaults:
        return room
    if type(value) is dict:
        return _default_fields(node, value, room)
    if type(value) is list and node.items is not None:
        for index in range(len(value)):
            room = _default_item(node.items, value, index, room)
    return room


def _default_fields(node: Structural, obj: Object, room: float) -> float:
    for name, child in node.properties.items():
        if child.has_defaults:
            found = obj.get(name)
            if found is None and child.default is not None and not (child.nullable and name in obj):
                room -= max(len(name) + child.default_bytes, _LEAST_BYTES)
                found = obj[name] = _copy(child.default)
                if child.has_embedded:
                    prune_value(child, found)
            if type(found) in (dict, list):
                room = _default(child, found, room)
    if node.additional is not None and node.additional.has_defaults:
        for name in obj:
            if name not in node.properties:
                room = _default_item(node.additional, obj, name, room)
    if node.embedded and type(metadata := obj.get("metadata")) is dict:
        # Only the defaults of metadata may have unknown fields.
        for name in metadata.keys() - schema_table.find(OBJECT_META).fields.keys():
            del metadata[name]
    return room


def _default_item(node: Structural, holder: Any, key: int | str, room: float) -> float:
    if room < 0:
        raise TooManyDefaults
    if holder[key] is None and not node.nullable:
        room -= node.default_bytes
        holder[key] = _copy(node.default)
    return _default(node, holder[key], room) if type(holder[key]) in (dict, list) else room


def _copy(value: Any) -> Any:
    """Return a deep copy of a default, because the object that receives it may be modified
    later.
    """
    return orjson.loads(orjson.dumps(value)) if type(value) in (dict, list) else value
