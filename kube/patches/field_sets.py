"""Operations on field sets in the `fieldsV1` format of `managedFields`.

    {"f:spec": {"f:replicas": {}, "f:ports": {'k:{"port":80}': {".": {}, "f:port": {}}}}}

A set is a tree of dicts keyed by path element: `f:` is a field name or map key, `k:` the keys of a
list item, `v:` the value of a set item, and `i:` an index. A path is in the set if its node is
empty or contains "."; any other node only leads to deeper paths.

No function here modifies its arguments. Results share nodes with them, and are the same object if
nothing changed, so that `is` detects an unchanged set.
"""

from collections.abc import Iterator
from functools import lru_cache
from typing import Any

import orjson

FieldSet = dict[str, Any]
"""A tree of path elements. The empty set is `{}`."""

SELF = "."
EMPTY: FieldSet = {}
"""At the root, the empty set. Below it, a leaf: the path is in the set, and no deeper one is.

That is why a node with nothing left is deleted instead of emptied, and why `{".": {}}` is written
as `{}`. This one dict is shared by many sets, and must never be modified.
"""


def field_set(*paths: str) -> FieldSet:
    """The set of these fields, each with its names joined by dots: `field_set("spec.replicas")`."""
    result: FieldSet = {}
    for path in paths:
        node: FieldSet = {}
        for name in reversed(path.split(".")):
            node = {f"f:{name}": node}
        result = union(result, node)
    return result


def key_element(keys: dict[str, Any]) -> str:
    """Return the path element of a list item with these key values."""
    return f"k:{orjson.dumps(keys, option=orjson.OPT_SORT_KEYS).decode()}"


@lru_cache(maxsize=4096)
def name_element(key: str, name: str) -> str:
    """Return the cached `key_element` of an item with a single string key.

    Nearly all items have one, and the same ones recur: container names, condition types.
    """
    return key_element({key: name})


def value_element(value: Any) -> str:
    """Return the path element of an item in a list of type set."""
    return f"v:{orjson.dumps(value, option=orjson.OPT_SORT_KEYS).decode()}"


def has_self(node: FieldSet) -> bool:
    """Whether the path that leads to this node is itself in the set."""
    return not node or SELF in node


def with_self(node: FieldSet) -> FieldSet:
    return node if has_self(node) else {SELF: EMPTY, **node}


def union(one: FieldSet, other: FieldSet) -> FieldSet:
    """Return the fields that are in either set."""
    result = one
    for element, node in other.items():
        mine = one.get(element)
        if mine is None:
            joined = node
        elif mine and node:
            joined = union(mine, node)
        elif mine or node:
            # One is a leaf. Beside the other's children, only "." keeps its path in the set.
            joined = with_self(mine or node)
        else:
            joined = mine
        if joined is not mine:
            if result is one:  # Copy at the first change.
                result = dict(one)
            result[element] = joined
    return result


def without(fields: FieldSet, taken: FieldSet) -> FieldSet:
    """Return `fields` minus `taken`. A leaf in `taken` also removes everything below it."""
    result = fields
    for element, node in taken.items():
        mine = fields.get(element)
        if mine is None:
            continue
        left = _left(mine, node)
        if left is not mine:
            if result is fields:
                result = dict(fields)
            if left is None:
                del result[element]
            else:
                result[element] = left
    return result


def _left(mine: FieldSet, taken: FieldSet) -> FieldSet | None:
    """Return the node `mine` minus `taken`, or None if nothing is left."""
    if not taken:
        return None
    if not mine:
        # Taking paths below a leaf does not take the leaf itself.
        return None if SELF in taken else mine
    left = without(mine, taken)
    if left is mine:
        return mine
    if len(left) == 1 and SELF in left:
        return EMPTY
    return left or None


def overlap(owned: FieldSet, changed: FieldSet) -> FieldSet:
    """Return the fields in both sets. A leaf of `changed` overlaps even if it is only partly
    owned.
    """
    result: FieldSet = {}
    for element, node in changed.items():
        mine = owned.get(element)
        if mine is None:
            continue
        # The whole value has changed, or the path itself has and is owned as a leaf.
        if not node or (not mine and SELF in node):
            result[element] = EMPTY
        elif mine and (both := overlap(mine, node)):
            result[element] = EMPTY if both.keys() == {SELF} else both
    return result


def paths(fields: FieldSet, prefix: str = "") -> Iterator[str]:
    """Yield every path in message format, parents first:
    `.spec.ports[port=80,protocol="TCP"].name`.
    """
    nodes = [(prefix + step_text(name), fields[name]) for name in sorted(fields) if name != SELF]
    yield from (path for path, node in nodes if has_self(node))
    for path, node in nodes:
        yield from paths(node, path)


def step_text(element: str) -> str:
    """Format one path element for a message."""
    match element[:2]:
        case "f:":
            return f".{element[2:]}"
        case "k:":
            keys = orjson.loads(element[2:])
            texts = (f"{name}={orjson.dumps(value).decode()}" for name, value in keys.items())
            return f"[{','.join(texts)}]"
        case "v:":
            return f"[={element[2:]}]"
        case _:
            return f"[{element[2:]}]"


def parse(fields: Any) -> FieldSet:
    """Normalize a field set written by a client to the canonical form used here.

    Unknown kinds of path elements are left out, as upstream does. Raises ValueError.
    """
    if type(fields) is not dict:
        raise ValueError("a set of fields must be an object")
    result: FieldSet = {}
    for element, node in fields.items():
        if element == SELF:
            result[SELF] = EMPTY
        elif known := _parse_element(element):
            inner = parse(node)
            result[known] = EMPTY if inner.keys() <= {SELF} else inner
    return result


def _parse_element(element: str) -> str | None:
    """Return a path element in canonical form, or None if its prefix is unknown."""
    if element[1:2] != ":":
        raise ValueError(f"missing colon: {element}")
    match element[0]:
        case "f":
            return element
        case "k":
            keys = orjson.loads(element[2:])
            if type(keys) is not dict:
                raise ValueError(f"keys must be an object: {element}")
            return key_element(keys)
        case "v":
            return value_element(orjson.loads(element[2:]))
        case "i":
            return f"i:{int(element[2:])}"
        case _:
            return None
