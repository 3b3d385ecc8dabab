"""Field management: server-side apply, and the effect of other writes on field ownership.

This is upstream's documented behavior, and pure but for conversions. The steps of a write are: the
new state is decoded and defaulted; `apply` produces it, or `update` records its ownership; the
server sets its own fields and runs admission and validation, whose changes have no owner; then
comes `settled`, and then the store.

Each entry of `metadata.managedFields` has the set of fields that one manager owns:

                                       update                   apply
    the writer's entry                 gains what it changed    becomes what it sent
    changing another manager's field   takes the field over     conflicts, unless forced
    sending that field's same value    has no effect            shares the field
    omitting a field of its own        removes it, in a PUT     removes it, unless it is shared

An entry names its fields as they are in its own apiVersion, so a write may have to be compared in
several versions (`_Write`). An entry whose version no longer exists is dropped.
"""

from msgspec import Struct

from podling.kube.encoding import strict_json
from podling.kube.objects import meta
from podling.kube.objects.errors import BadRequest, InternalError
from podling.kube.objects.meta import Object
from podling.kube.patches import (
    applied_check,
    field_sets,
    last_applied,
    manager_entries,
    other_versions,
    structured_merge,
)
from podling.kube.patches.apply_conflicts import ApplyConflict, FieldConflict
from podling.kube.patches.field_sets import EMPTY, SELF, FieldSet
from podling.kube.patches.granular import Schema
from podling.kube.patches.manager_entries import APPLY, UPDATE, Writer
from podling.kube.patches.other_versions import Untrackable

BEFORE_FIRST_APPLY = "before-first-apply"
"""The manager that owns the existing fields when an object without managers is first applied to."""
UNKNOWN = "unknown"
"""The manager name used when a client gives none."""

_UNOWNED_METADATA = (
    "name", "namespace", "creationTimestamp", "selfLink", "uid", "clusterName", "generation",
    "managedFields", "resourceVersion",
)  # fmt: skip
UNOWNED: FieldSet = {
    "f:apiVersion": EMPTY,
    "f:kind": EMPTY,
    "f:metadata": {SELF: EMPTY, **{f"f:{name}": EMPTY for name in _UNOWNED_METADATA}},
}
"""The fields that no manager ever owns."""


class _Difference(Struct, frozen=True):
    """The fields that a write changed, excluding those it may not write and those that nobody
    owns.
    """

    changed: FieldSet
    taken: FieldSet
    """The changed and removed fields, which other managers no longer own."""


class _Write:
    """The old and new state of a write, compared in each apiVersion that a manager has used."""

    def __init__(
        self, old: Object, new: Object, schema: Schema, reset: FieldSet, subresource: str
    ) -> None:
        self._old = old
        self._new = new
        self._schema = schema
        self.here = _difference(old, new, schema, reset)
        """The difference in the request's own apiVersion."""
        self._elsewhere: dict[str, _Difference | None] = {}
        """The differences in other versions, computed once each: a conversion may call a webhook.
        """
        # Upstream ignores the status in a write to a custom resource only in the request's version.
        self._reset = EMPTY if schema.is_custom and not subresource else reset

    def is_local(self, entry: Object) -> bool:
        """Whether an entry names fields as the request does."""
        return self._schema.convert is None or entry["apiVersion"] == self._new["apiVersion"]

    def seen_by(self, entry: Object) -> _Difference | None:
        """Return the difference in an entry's apiVersion, or None if there is no such version."""
        if self.is_local(entry):
            return self.here
        version = entry["apiVersion"]
        if version not in self._elsewhere:
            self._elsewhere[version] = self._difference_in(version)
        return self._elsewhere[version]

    def _difference_in(self, version: str) -> _Difference | None:
        old = other_versions.converted(self._old, version, self._schema)
        failure = "failed to convert new object: "
        new = other_versions.converted(self._new, version, self._schema, failure)
        if old is None or new is None:
            return None
        old_object, _ = old
        new_object, schema = new
        return _difference(old_object, new_object, schema, self._reset)


def update(
    old: Object | None,
    new: Object,
    schema: Schema,
    manager: str,
    now: str,
    subresource: str = "",
    reset: FieldSet = EMPTY,
) -> Object:
    """Return the new state with updated `managedFields`, for any write that is not an apply.

    `old` is None for a create. `now` is formatted as a `metav1.Time`. `reset` holds the fields that
    this resource or subresource does not write, even if the request has them. An object that lost
    all its entries is not tracked again until the next apply.

    The write never fails here. If the object cannot be shown in the version of one of its managers,
    it loses its entries; if only a conversion webhook fails, it keeps those that it had.
    """
    entries = manager_entries.distinct(manager_entries.given(old, new, subresource))
    new = _without_entries(new)
    if not entries and old is not None:
        return new
    writer = Writer(manager or UNKNOWN, UPDATE, new["apiVersion"], subresource)
    write = _Write(_without_entries(old or schema.empty()), new, schema, reset, subresource)
    try:
        if schema.is_custom:
            entries = other_versions.reconciled(entries, schema)
        return with_entries(new, _after_update(entries, write, writer, now))
    except Untrackable:
        return new
    except InternalError:
        return with_entries(new, manager_entries.of(old))


def settled(old: Object, new: Object) -> Object:
    """Return `old` if the write changed only timestamps in `managedFields`, or else `new`.

    That happens when the write's changes were undone after `update` or `apply`.
    """
    if not strict_json.equal(_without_entries(old), _without_entries(new)):
        return new
    if manager_entries.equal_but_for_times(manager_entries.of(old), manager_entries.of(new)):
        return old
    return new


def _after_update(entries: list[Object], write: _Write, writer: Writer, now: str) -> list[Object]:
    """Return the entries after an update; the same list if it changed nothing that can be owned."""
    if not write.here.taken and all(map(write.is_local, entries)):
        return entries
    # A write that only removes fields gains none, so its writer needs no new entry.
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
    """Return the fields that a writer owns after a write: plus those changed, minus those
    removed.
    """
    fields = field_sets.union(owned, difference.changed)
    # `union` returns its first argument if the second adds nothing. So this says that the writer
    # owned all that it changed, and removed nothing.
    if fields is owned and difference.taken is difference.changed:
        return owned  # as nearly always: a controller writes the same fields again
    return field_sets.union(field_sets.without(owned, difference.taken), difference.changed)


def _left_of(entries: list[Object], write: _Write) -> list[Object]:
    """Return the entries without the fields that a write took over, dropping those left empty."""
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
    """Server-side apply: merge a manager's configuration into `live`, or create it if that is None.

    Fields that the manager applied before and now leaves out are removed unless another manager
    owns them. If nothing changed, the result equals `live`, including timestamps. `applied` may be
    canonicalized beforehand, so that `1000m` is not a change from `1`.

    Raises BadRequest if `applied` does not match its type, ApplyConflict if it changes fields that
    other managers own and `force` is not set, and Untrackable if the object cannot be shown in the
    version of one of its managers.
    """
    if meta.metadata(applied).get("managedFields") is not None:
        raise BadRequest("metadata.managedFields must be nil")
    applied_check.check(applied, schema)
    writer = Writer(manager, APPLY, applied["apiVersion"], subresource)
    config = _without_null_metadata(applied)
    entries = manager_entries.distinct(manager_entries.of(live))
    live = _without_entries(live or {})
    if live and not entries:
        entries = _before_first_apply(_difference(schema.empty(), live, schema, reset), writer, now)
    if schema.is_custom:
        entries = other_versions.reconciled(entries, schema)
    last = next((entry for entry in entries if writer.owns(entry)), None)
    others = [entry for entry in entries if entry is not last]

    configured = field_sets.without(structured_merge.configured(config, schema), reset)
    merged = structured_merge.merge(live, config, schema)
    if last is not None:
        if schema.is_custom:
            # As upstream, the live object must fit every manager's version, even the applier's.
            other_versions.converted(live, last["apiVersion"], schema)
        merged = _pruned(merged, last, configured, others, schema)
    # Conflicts come from what really changes, so applying a field's current value is never one.
    write = _Write(live, merged, schema, reset, subresource)
    if not force:
        _refuse_conflicts(others, write, live, schema, manager)

    left = _left_of(others, write)
    if fields := field_sets.without(configured, UNOWNED):
        # The time is that of the manager's last change to the object, not to its entry.
        time = now if merged != live else (last or {}).get("time") or ""
        left.append(writer.entry(fields, time))
    result = with_entries(merged, manager_entries.ordered(left))
    return last_applied.renewed(result, applied) if manager == last_applied.MANAGER else result


def _pruned(
    merged: Object, last: Object, configured: FieldSet, others: list[Object], schema: Schema
) -> Object:
    """Remove the fields of the applier's `last` entry that nobody owns any more."""
    here = merged["apiVersion"]
    owned = {here: configured}
    for entry in others:
        version = here if schema.convert is None else entry["apiVersion"]
        owned[version] = field_sets.union(owned.get(version, EMPTY), entry["fieldsV1"])
    if schema.convert is None or {last["apiVersion"], *owned} == {here}:
        return structured_merge.prune(merged, last["fieldsV1"], owned[here], schema)
    return other_versions.prune(merged, last, owned, schema)


def _before_first_apply(existing: _Difference, writer: Writer, now: str) -> list[Object]:
    """Return one entry that owns all existing fields of an object without managers."""
    before = Writer(BEFORE_FIRST_APPLY, UPDATE, writer.api_version, writer.subresource)
    return [before.entry(existing.changed, now)] if existing.changed else []


def _refuse_conflicts(
    others: list[Object], write: _Write, live: Object, schema: Schema, manager: str
) -> None:
    """Raise ApplyConflict if the write changes fields that other managers own."""
    conflicts = [
        (entry, field_sets.overlap(entry["fieldsV1"], difference.changed))
        for entry in others
        if (difference := write.seen_by(entry)) is not None
    ]
    # kubectl may take over what its client-side apply set, so that users can switch without force.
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
    """Return the sort key for conflict messages, which list the main resource after its
    subresources.
    """
    entry, _ = conflict
    version = entry["apiVersion"] if entry["operation"] == UPDATE else ""
    # "~" sorts after every letter.
    return entry["manager"], entry["operation"], version, entry.get("subresource", "~")


def _difference(old: Object, new: Object, schema: Schema, reset: FieldSet) -> _Difference:
    found = structured_merge.compare(old, new, schema)
    changed = _ownable(found.changed, reset)
    removed = _ownable(found.removed, reset)
    return _Difference(changed, field_sets.union(changed, removed))


def _ownable(fields: FieldSet, reset: FieldSet) -> FieldSet:
    if not fields:
        return fields
    return field_sets.without(field_sets.without(fields, reset), UNOWNED)


def _without_null_metadata(applied: Object) -> Object:
    """Return the configuration without the nulls that typed clients send for server-set
    metadata.
    """
    metadata = meta.metadata(applied)
    nulls = [name for name in _UNOWNED_METADATA if metadata.get(name, "") is None]
    if not nulls:
        return applied
    kept = {name: value for name, value in metadata.items() if name not in nulls}
    return {**applied, "metadata": kept}


def _without_entries(obj: Object) -> Object:
    metadata = meta.metadata(obj)
    if "managedFields" not in metadata:
        return obj
    kept = dict(metadata)
    del kept["managedFields"]
    return {**obj, "metadata": kept}


def with_entries(obj: Object, entries: list[Object]) -> Object:
    """Return the object with these `managedFields` entries, or without the field if there are
    none.
    """
    if not entries:
        return _without_entries(obj)
    return {**obj, "metadata": {**meta.metadata(obj), "managedFields": entries}}
