"""Who owns which field of an object: server-side apply, and what other writes do to ownership.

Everything here is upstream's documented behaviour, as pure functions. The order in a write: the new
state is decoded and has its defaults; `apply` made it, or `update` looks at it; then come what the
server sets, admission and validation, whose changes have no owner; then `settled`, and the store.
"""

from msgspec import Struct

from podling.kube.encoding import strict_json
from podling.kube.objects import meta
from podling.kube.objects.errors import BadRequest
from podling.kube.objects.meta import Object
from podling.kube.patches import (
    applied_check,
    field_sets,
    last_applied,
    manager_entries,
    structured_merge,
)
from podling.kube.patches.apply_conflicts import ApplyConflict, FieldConflict
from podling.kube.patches.field_sets import EMPTY, SELF, FieldSet
from podling.kube.patches.granular import Schema
from podling.kube.patches.manager_entries import APPLY, UPDATE, Writer

BEFORE_FIRST_APPLY = "before-first-apply"
"""Owns what was there when an object without managers was first applied to."""
UNKNOWN = "unknown"
"""A manager that gave no name."""

_UNOWNED_METADATA = (
    "name", "namespace", "creationTimestamp", "selfLink", "uid", "clusterName", "generation",
    "managedFields", "resourceVersion",
)  # fmt: skip
_PRECONDITIONS = ("resourceVersion", "uid")
UNOWNED: FieldSet = {
    "f:apiVersion": EMPTY,
    "f:kind": EMPTY,
    "f:metadata": {SELF: EMPTY, **{f"f:{name}": EMPTY for name in _UNOWNED_METADATA}},
}
"""Fields without managers."""


class _Difference(Struct, frozen=True):
    """What a write did, without fields that it may not write or that have no managers."""

    changed: FieldSet
    taken: FieldSet
    """What other managers no longer own: changed or removed."""


class _Write:
    """Two states of an object, compared in each apiVersion that a manager has written in."""

    def __init__(self, old: Object, new: Object, schema: Schema, reset: FieldSet) -> None:
        self._old, self._new, self._schema, self._reset = old, new, schema, reset
        self.here = _difference(old, new, schema, reset)
        """As the request's own version has it."""
        self._elsewhere: dict[str, _Difference | None] = {}

    def seen_by(self, entry: Object) -> _Difference | None:
        """The difference in the version of an entry; None if that is no longer served."""
        version = entry["apiVersion"]
        convert = self._schema.convert
        if convert is None or version == self._new["apiVersion"]:
            return self.here
        if version not in self._elsewhere:
            old, new = convert(self._old, version), convert(self._new, version)
            found = _difference(old[0], new[0], new[1], self._reset) if old and new else None
            self._elsewhere[version] = found
        return self._elsewhere[version]


def update(
    old: Object | None,
    new: Object,
    schema: Schema,
    manager: str,
    now: str,
    subresource: str = "",
    reset: FieldSet = EMPTY,
    empty: Object | None = None,
) -> Object:
    """Give a new state its `managedFields`, after any write that is not an apply.

    `old` is None for a create. `now` is in the form of `metav1.Time`. `reset` holds the fields
    that this resource or subresource does not write, even if the request has them. An object that
    lost all its entries is not tracked again before the next apply. A create does not own what
    `empty` has too: the object of its type in which nothing is set.
    """
    entries = manager_entries.given(old, new, subresource)
    new = _without_entries(new)
    if entries or old is None:
        writer = Writer(manager or UNKNOWN, UPDATE, new["apiVersion"], subresource)
        write = _Write(_without_entries(old or empty or {}), new, schema, reset)
        entries = _after_update(entries, write, writer, now)
    return with_entries(new, entries)


def settled(old: Object, new: Object) -> Object:
    """The old state if a write has changed nothing but times in `managedFields`, because what it
    changed was undone after `update` or `apply`; else the new one."""
    if not strict_json.equal(_without_entries(old), _without_entries(new)):
        return new
    entries = manager_entries.of(old), manager_entries.of(new)
    return old if manager_entries.equal_but_for_times(*entries) else new


def _after_update(entries: list[Object], write: _Write, writer: Writer, now: str) -> list[Object]:
    """The same list if the write changed nothing that is owned."""
    if not write.here.taken:
        return entries
    if not write.here.changed:
        return _left_of(entries, write)
    own = next((entry for entry in entries if writer.owns(entry)), None)
    others = _left_of([entry for entry in entries if entry is not own], write)
    fields = write.here.changed
    if own is not None:
        fields = _renewed(own["fieldsV1"], write.here)
    if not others:
        return [writer.entry(fields, now)]
    others.append(writer.entry(fields, now))
    return list(manager_entries.capped(manager_entries.ordered(others)))


def _renewed(owned: FieldSet, difference: _Difference) -> FieldSet:
    """What a writer owns after a write: with all it changed, without what it removed."""
    fields = field_sets.union(owned, difference.changed)
    if fields is owned and difference.taken is difference.changed:
        return owned  # as nearly always: a controller writes the same fields again
    return field_sets.union(field_sets.without(owned, difference.taken), difference.changed)


def _left_of(entries: list[Object], write: _Write) -> list[Object]:
    """The entries without what a write took; those that own nothing else are gone."""
    result = []
    for entry in entries:
        difference = write.seen_by(entry)
        if difference is None:
            continue
        fields = entry["fieldsV1"]
        left = field_sets.without(fields, difference.taken)
        if left:
            result.append(entry if left is fields else {**entry, "fieldsV1": left})
    return result


def apply(
    live: Object | None,
    applied: Object,
    schema: Schema,
    manager: str,
    now: str,
    force: bool = False,
    subresource: str = "",
    reset: FieldSet = EMPTY,
) -> Object:
    """Merge what a manager wants to own into an object, or make the object if `live` is None.

    What the manager applied before and leaves out now is removed if no other manager owns it. The
    result is equal to `live` if nothing has changed, times included. `applied` may have been
    brought into canonical form before, so that `1000m` is no change of `1`.

    Raises BadRequest if `applied` is not of its type, ApplyConflict if other managers own fields
    that it changes and `force` is not set.
    """
    if meta.metadata(applied).get("managedFields") is not None:
        raise BadRequest("metadata.managedFields must be nil")
    applied_check.check(applied, schema)
    writer = Writer(manager, APPLY, applied["apiVersion"], subresource)
    config = _writable(applied, reset)
    entries = manager_entries.of(live)
    live = _without_entries(live or {})
    if live and not entries:
        entries = _before_first_apply(live, schema, now, writer, reset)
    last = next((entry for entry in entries if writer.owns(entry)), None)
    others = [entry for entry in entries if entry is not last]

    configured = structured_merge.configured(config, schema)
    merged = structured_merge.merge(live, config, schema)
    if last is not None:
        owned = configured
        for entry in others:
            owned = field_sets.union(owned, entry["fieldsV1"])
        merged = structured_merge.prune(merged, last["fieldsV1"], owned, schema)
    write = _Write(live, merged, schema, reset)
    if not force:
        _refuse_conflicts(others, write, live, schema, manager)

    left = _left_of(others, write)
    fields = field_sets.without(configured, UNOWNED)
    if fields:
        same = last is not None and last["fieldsV1"] == fields and merged == live
        left.append(last if last and same else writer.entry(fields, now))
    result = with_entries(merged, manager_entries.ordered(left))
    return last_applied.renewed(result, applied) if manager == last_applied.MANAGER else result


def _before_first_apply(
    live: Object, schema: Schema, now: str, writer: Writer, reset: FieldSet
) -> list[Object]:
    """One entry that owns all there is, for an object without managers."""
    everything = _difference({}, live, schema, reset).changed
    before = Writer(BEFORE_FIRST_APPLY, UPDATE, writer.api_version, writer.subresource)
    return [before.entry(everything, now)] if everything else []


def _refuse_conflicts(
    others: list[Object], write: _Write, live: Object, schema: Schema, manager: str
) -> None:
    """Raise ApplyConflict if other managers own what is changed."""
    conflicts = [
        (entry, field_sets.overlap(entry["fieldsV1"], difference.changed))
        for entry in others
        if (difference := write.seen_by(entry)) is not None
    ]
    claimed: set[str] = set()
    if manager == last_applied.MANAGER and any(fields for _, fields in conflicts):
        claimed = set(field_sets.paths(last_applied.claimed(live, schema)))
    found = [
        FieldConflict(
            manager=entry["manager"],
            operation=entry["operation"],
            subresource=entry.get("subresource", ""),
            api_version=entry["apiVersion"],
            time=entry.get("time") or "",
            path=path,
        )
        for entry, fields in sorted(conflicts, key=_by_manager)
        for path in field_sets.paths(fields)
        if path not in claimed
    ]
    if found:
        raise ApplyConflict(found)


def _by_manager(conflict: tuple[Object, FieldSet]) -> tuple[str, ...]:
    """The order in which messages name them: the main resource after its subresources."""
    entry, _ = conflict
    version = entry["apiVersion"] if entry["operation"] == UPDATE else ""
    return entry["manager"], entry["operation"], version, entry.get("subresource", "~")


def _difference(old: Object, new: Object, schema: Schema, reset: FieldSet) -> _Difference:
    found = structured_merge.compare(old, new, schema)
    changed, removed = _ownable(found.changed, reset), _ownable(found.removed, reset)
    return _Difference(changed, field_sets.union(changed, removed))


def _ownable(fields: FieldSet, reset: FieldSet) -> FieldSet:
    return fields and field_sets.without(field_sets.without(fields, reset), UNOWNED)


def _writable(applied: Object, reset: FieldSet) -> Object:
    """The configuration without fields that are not written here, and without nulls for what the
    server sets, which typed clients send. Its preconditions hold wherever it is written."""
    config = _without_values(applied, reset)
    if "metadata" in applied and "metadata" not in config:
        given = meta.metadata(applied)
        config["metadata"] = {name: given[name] for name in _PRECONDITIONS if given.get(name)}
    metadata = meta.metadata(config)
    nulls = [name for name in _UNOWNED_METADATA if metadata.get(name, "") is None]
    if nulls:
        kept = {name: value for name, value in metadata.items() if name not in nulls}
        config = {**config, "metadata": kept}
    return config


def _without_values(obj: Object, fields: FieldSet) -> Object:
    """An object without these fields, which are fields of structs."""
    result = dict(obj)
    for element, node in fields.items():
        name = element.removeprefix("f:")
        value = result.get(name)
        if field_sets.has_self(node):
            result.pop(name, None)
        elif type(value) is dict:
            result[name] = _without_values(value, node)
    return result


def _without_entries(obj: Object) -> Object:
    metadata = meta.metadata(obj)
    if "managedFields" not in metadata:
        return obj
    kept = dict(metadata)
    del kept["managedFields"]
    return {**obj, "metadata": kept}


def with_entries(obj: Object, entries: list[Object]) -> Object:
    """The object with these entries; without the field if there are none."""
    if not entries:
        return _without_entries(obj)
    return {**obj, "metadata": {**meta.metadata(obj), "managedFields": entries}}
