"""The synchronous steps of a write, which run in a thread for large objects."""

from podling.controlplane.apiserver.registry import object_meta, version_rules
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.storage.interface import (
    KeyValue,
)
from podling.controlplane.apiserver.strategies.strategy import Strategy
from podling.kube.encoding import strict_json
from podling.kube.kinds import Kind
from podling.kube.objects import errors, meta, timestamps
from podling.kube.objects.errors import FieldError
from podling.kube.objects.field_errors import TOLERATED
from podling.kube.objects.meta import Object
from podling.kube.patches import managed_fields, manager_entries
from podling.kube.patches.field_sets import EMPTY

STATUS_WRITES = ("status", "binding")
"""Subresources that leave the author's part of an object alone."""


def finish_create(resource: Resource, obj: Object, call: Call) -> None:
    """What follows admission. Raises errors.Invalid."""
    kind, strategy = resource.kind, resource.strategy
    strategy.default(obj)
    strategy.prepare_create(obj, call.context())
    resource.structure.fill_zeros(obj, ("status",))
    _reject_or_warn(
        kind, meta.name(obj), version_rules.validate(strategy, obj, None, call.version), call
    )
    call.warn(strategy.warnings(obj))


def finish_update(
    kind: Kind, strategy: Strategy, new: Object, old: Object, call: Call, subresource: str
) -> None:
    """What follows admission. Raises errors.Invalid."""
    entries = manager_entries.of(new)
    if subresource == "status":
        strategy.prepare_status(new, old, call.context())
    elif subresource in ("", "scale"):
        strategy.prepare_update(new, old, call.context())
    elif part := strategy.parts.get(subresource):
        part.prepare(new, old)
    wrong = version_rules.update_errors(strategy, new, old, call.version, subresource)
    object_meta.keep_managers(new, entries)
    _reject_or_warn(kind, meta.name(old), wrong, call)
    if subresource not in STATUS_WRITES:  # warnings are for the author of the spec
        call.warn(strategy.warnings(new))


def _reject_or_warn(kind: Kind, name: str, found: list[FieldError], call: Call) -> None:
    """Warn of what is tolerated. Raises errors.Invalid for the rest."""
    if found:
        _raise_invalid(kind, name, [error for error in found if error.reason != TOLERATED])
        call.warn([error.message for error in found])


def manage(
    resource: Resource, new: Object, old: Object | None, call: Call, subresource: str
) -> Object:
    """The new state with its defaults and its `managedFields`.

    What admission and the strategy change after this has no manager, nor has a binding.
    """
    call.warn(object_meta.deduplicate_owners(new))
    resource.strategy.default(new)
    resource.structure.fill_zeros(new, ("status",) if subresource in STATUS_WRITES else None)
    if old is not None and subresource != "binding":
        resource.upgrade(old, new)
    if call.applies or subresource == "binding":
        return new
    now, reset = timestamps.format_time(call.now), resource.reset.get(subresource, EMPTY)
    if call.version is not None:
        return version_rules.manage(call.version, old, new, call.manager, now, subresource)
    schema, empty = resource.schema, resource.structure.empty()
    return managed_fields.update(old, new, schema, call.manager, now, subresource, reset, empty)


def _raise_invalid(kind: Kind, name: str, wrong: list[FieldError]) -> None:
    if wrong:
        raise errors.Invalid(kind=kind, name=name, errors=wrong)


def dump(kind: Kind, obj: Object, kv: KeyValue | None, values_max: int) -> bytes:
    """What is stored in the place of `kv`. Raises errors.BadRequest or errors.Invalid."""
    try:
        value = encoded.dump(obj)
    except (TypeError, ValueError) as error:
        raise errors.BadRequest(
            f"{kind.resource} {meta.name(obj)!r} cannot be stored: {error}"
        ) from error
    grows = kv is None or len(value) > len(kv.value)
    if grows and strict_json.has_more_values(value, values_max):
        text = f"must not have more than {values_max} values, defaults included"
        _raise_invalid(kind, meta.name(obj), [FieldError.forbidden("", text)])
    return value
