"""Compares, merges and prunes objects according to the ownership rules of their types.

These are the rules of structured-merge-diff, on which server-side apply is built. Compared and
configured paths are field sets (`field_sets`), and `granular` decides which parts have their own
owner. Arguments are never modified, and results share their unchanged parts.

An apply uses all four operations, in this order; any other write needs only the last:

    configured   the fields that the configuration claims
    merge        the live object with the configuration laid over it
    prune        that, without what the manager has stopped claiming and nobody else owns
    compare      the fields that differ in the end, from which conflicts and ownership follow

`parts` presents structs, maps and keyed lists alike, as children by name, and returns None for a
leaf. So each operation is one recursion for all three.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

from podling.kube.objects.meta import Object
from podling.kube.patches import field_sets
from podling.kube.patches.field_sets import EMPTY, SELF, FieldSet
from podling.kube.patches.granular import (
    SCALARS,
    UNTYPED,
    Duplicates,
    Parts,
    Schema,
    elements,
    parts,
)
from podling.kube.schema_table import Field, Find, Form

_ABSENT: Any = object()
"""Stands for a missing field, since None is the JSON value null."""


class Comparison(NamedTuple):
    """The fields that differ between two states of an object."""

    changed: FieldSet
    """The fields that were added or have a different value."""
    removed: FieldSet


def compare(old: Object, new: Object, schema: Schema) -> Comparison:
    """Return the changed and removed fields. For a new object, pass `{}` as `old`."""
    changed: FieldSet = {}
    removed: FieldSet = {}
    fields = schema.find(schema.type_name).fields
    _compare(old, Parts(new, "f:", fields, UNTYPED), schema.find, changed, removed)
    return Comparison(changed, removed)


def _compare(
    old: Mapping[str, Any], new: Parts, find: Find, changed: FieldSet, removed: FieldSet
) -> None:
    """Add the differences of two granular values to the two sets."""
    values = new.values
    prefix = new.prefix
    fields = new.fields
    rest = new.rest
    # Counting the names that both sides have shows whether any were removed, without a set.
    in_both = len(values)
    for name, value in values.items():
        was = old.get(name, _ABSENT)
        if was is value or was == value:
            continue
        element = prefix + name
        if was is _ABSENT:
            in_both -= 1
        if type(value) in SCALARS:
            changed[element] = EMPTY
            continue
        field = fields.get(name, rest)
        # In Go this field exists even when it is empty, so only its content counts as added.
        if was is _ABSENT and field.always:
            if not value:
                continue
            was = None
        after = None if was is _ABSENT else parts(value, field, find)
        before = None if after is None else _parts_before(was, value, field, find)
        # The value is new, is a leaf on one side, or went from one empty form to another.
        if before is None or after is None or not (before or after.values):
            changed[element] = _everything(value, field, find)
            continue
        inner_changed: FieldSet = {}
        inner_removed: FieldSet = {}
        _compare(before, after, find, inner_changed, inner_removed)
        if inner_changed:
            changed[element] = inner_changed
        if inner_removed:
            removed[element] = inner_removed
    if in_both < len(old):
        for name in old.keys() - values.keys():
            removed[prefix + name] = _everything(old[name], fields.get(name, rest), find)


def _parts_before(was: Any, value: Any, field: Field, find: Find) -> Mapping[str, Any] | None:
    """Return the children of a granular value's old state, or None if the old state is a leaf."""
    if type(was) is dict and type(value) is dict:
        return was
    before = parts(was, field, find)
    return None if before is None else before.values


def _everything(value: Any, field: Field, find: Find) -> FieldSet:
    """Return the field set node for a value that was added or removed as a whole."""
    inner = parts(value, field, find)
    if inner is None or not inner.values:
        return EMPTY
    node, prefix = {SELF: EMPTY}, inner.prefix
    for name, child in inner.values.items():
        if type(child) in SCALARS:
            node[prefix + name] = EMPTY
        else:
            node[prefix + name] = _everything(child, inner.fields.get(name, inner.rest), find)
    return node


def configured(applied: Object, schema: Schema) -> FieldSet:
    """Return the fields that an apply configuration claims: its leaves, list items and map entries.

    A struct is not claimed itself, only its fields, unless it is empty.
    """
    return _configured(applied, schema.root, schema.find) or EMPTY


def _configured(value: Any, field: Field, find: Find) -> FieldSet | None:
    """Return the field set node that a value claims, or None if it claims nothing."""
    if type(value) in SCALARS:
        return EMPTY
    inner = parts(value, field, find)
    if inner is None:
        return EMPTY
    if not inner.values:
        # A granular list is owned only through its items. An empty object is owned itself.
        return None if type(value) is list else EMPTY
    node: FieldSet = {}
    for name, child in inner.values.items():
        below = _configured(child, inner.fields.get(name, inner.rest), find)
        if name not in inner.fields:  # A list item or a map entry.
            below = field_sets.with_self(below or EMPTY)
        if below is not None:
            node[inner.prefix + name] = below
    return node or None


def merge(live: Object, applied: Object, schema: Schema) -> Object:
    """Return the live object with the applied configuration merged in. Nothing is removed."""
    merged: Object = _merge(live, applied, schema.root, schema.find)
    return merged


def _merge(live: Any, applied: Any, field: Field, find: Find) -> Any:
    mine, theirs = parts(live, field, find), parts(applied, field, find)
    if mine is None or theirs is None or not mine.values:
        return applied
    if not theirs.values:
        return live
    if type(live) is list:
        return _merge_lists(mine, theirs, elements(live, field, find), find)
    return {**live, **_merge_values(mine, theirs, find)}


def _merge_values(mine: Parts, theirs: Parts, find: Find) -> dict[str, Any]:
    """Return the parts of the configuration, each merged into its live counterpart."""
    result = {}
    for name, value in theirs.values.items():
        was = _ABSENT if type(value) in SCALARS else mine.values.get(name, _ABSENT)
        if was is not _ABSENT and type(was) is not Duplicates:
            value = _merge(was, value, theirs.fields.get(name, theirs.rest), find)
        result[name] = value
    return result


def _merge_lists(mine: Parts, theirs: Parts, live_order: list[str], find: Find) -> list[Any]:
    """Merge two lists. Shared items take the configuration's order; others follow their
    neighbors.

    `mine` is the live list and `theirs` the configuration's. Live [a, x, b] and applied [a, n, b]
    give [a, x, n, b]; with applied [b, a] the result is [x, b, a].
    """
    merged = _merge_values(mine, theirs, find)
    # Two stacks, with the next item last: the applied items that are not placed yet, and those
    # among them that the live list has too. A shared item that comes out of turn is placed later.
    waiting = list(reversed(merged))
    shared = [element for element in waiting if element in mine.values]
    result: list[Any] = []
    for element in dict.fromkeys(live_order):
        if element not in merged:
            items = mine.values[element]
            result.extend(items if type(items) is Duplicates else (items,))
        elif shared and element == shared[-1]:
            shared.pop()
            while (next_one := waiting.pop()) != element:
                result.append(merged[next_one])
            result.append(merged[element])
    result.extend(merged[element] for element in reversed(waiting))
    return result


def prune(merged: Object, last: FieldSet, owned: FieldSet, schema: Schema) -> Object:
    """Remove the fields that a manager applied last time (`last`) and that nobody owns any more.

    `owned` is everything that any manager owns now, including the new configuration. A struct
    without owners is removed with all its contents, including defaults. As upstream, an owned map
    or list that loses its last entry becomes null: a built-in kind drops it, and a custom kind
    validates it.
    """
    left: Object = _prune(merged, last, owned, schema.root, schema.find)
    return left


def _prune(value: Any, last: FieldSet, owned: FieldSet, field: Field, find: Find) -> Any:
    """Return `value` without the parts that are in `last` but no longer in `owned` (see `prune`).

    If nothing is removed, the same object is returned, not a copy.
    """
    inner = parts(value, field, find)
    if inner is None:
        return value
    left = dict(inner.values)
    for name, child in inner.values.items():
        element = inner.prefix + name
        # `mine` is what the manager applied here last time, and `theirs` what anyone owns now.
        mine = last.get(element)
        if mine is None:
            continue
        # A struct field stays as long as anything in it is owned. A list item or map entry stays
        # only as long as it is owned itself.
        named = name in inner.fields
        theirs = owned.get(element)
        if theirs is None or not (named or field_sets.has_self(theirs)):
            if named or field_sets.has_self(mine):
                del left[name]
                continue
            theirs = theirs or EMPTY
        if type(child) in SCALARS:
            continue
        rest = _prune(child, mine, theirs, inner.fields.get(name, inner.rest), find)
        # A child that pruning has emptied becomes null; one that was empty before stays as it is.
        left[name] = rest if rest or rest is child else None
    if len(left) == len(inner.values) and all(left[name] is inner.values[name] for name in left):
        return value
    return left if field.form is not Form.LIST else _flat(left)


def _flat(items: dict[str, Any]) -> list[Any]:
    """Turn items keyed by path element back into a list."""
    result: list[Any] = []
    for item in items.values():
        result.extend(item if type(item) is Duplicates else (item,))
    return result
