"""The synchronous steps of a write, which run in a thread for large objects.

`registry` calls them in this order, and awaits admission between them:

    manage                         defaults, and the client's field ownership
      (mutating admission)
    finish_create, finish_update   the fields that the server sets, and validation
      (validating admission)
    dump                           the bytes to store

Ownership is recorded first, so that the client does not own what admission adds. Validation follows
mutation, so that a webhook cannot make an invalid object. The steps modify the new object in place
and store nothing, so a write that loses a race can run them again on a fresh one. If the
rules of a custom resource take long, the second step is repeated on the same object.
"""

from podling.controlplane.apiserver.heavy_work import CODING
from podling.controlplane.apiserver.registry import empty_collections, object_meta, version_rules
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.storage.interface import (
    KeyValue,
)
from podling.controlplane.apiserver.strategies.strategy import Strategy
from podling.controlplane.apiserver.users import CONTROLLER_MANAGER
from podling.kube.encoding import strict_json
from podling.kube.kinds import STATEFUL_SET, Kind
from podling.kube.objects import errors, meta, timestamps
from podling.kube.objects.errors import FieldError
from podling.kube.objects.field_errors import TOLERATED
from podling.kube.objects.meta import Object
from podling.kube.patches import managed_fields, manager_entries
from podling.kube.patches.field_sets import EMPTY

STATUS_WRITES = ("status", "binding")
"""The subresources whose writes do not change the user-authored part of an object."""


def has_random_name(obj: Object, call: Call) -> bool:
    """Whether a controller has generated this name, where upstream's leaves that to the server.

    Ours do so to repeat a create safely. Mutating webhooks must not come to rely on the name.
    """
    if call.user.name != CONTROLLER_MANAGER or "generateName" not in obj["metadata"]:
        return False
    return (meta.controller_of(obj) or {}).get("kind") != STATEFUL_SET.kind


def finish_create(resource: Resource, obj: Object, call: Call) -> None:
    """Default, prepare and validate a new object after mutating admission. Raises
    errors.Invalid.
    """
    kind = resource.kind
    strategy = resource.strategy
    strategy.default(obj)
    strategy.prepare_create(obj, call.context())
    resource.structure.fill_zeros(obj, ("status",))
    wrong = version_rules.validate(strategy, obj, None, call.version)
    if call.emptied:
        wrong += empty_collections.errors(kind, call.emptied, obj, None)
    _reject_or_warn(kind, meta.name(obj), wrong, call)
    call.warn(strategy.warnings(obj))


def finish_update(
    kind: Kind, strategy: Strategy, new: Object, old: Object, call: Call, subresource: str
) -> None:
    """Prepare and validate an update after mutating admission. Raises errors.Invalid."""
    # A strategy may take the metadata from the old object, which would undo `manage`.
    entries = manager_entries.of(new)
    if subresource == "status":
        strategy.prepare_status(new, old, call.context())
    elif subresource in ("", "scale"):
        strategy.prepare_update(new, old, call.context())
    elif part := strategy.parts.get(subresource):
        part.prepare(new, old)
    wrong = version_rules.update_errors(strategy, new, old, call.version, subresource)
    if call.emptied and subresource in ("", "ephemeralcontainers"):
        wrong += empty_collections.errors(kind, call.emptied, new, old)
        empty_collections.count_generation(kind, call.emptied, new, old)
    object_meta.keep_managers(new, entries)
    _reject_or_warn(kind, meta.name(old), wrong, call)
    if subresource not in STATUS_WRITES:  # warnings are for the author of the spec
        call.warn(strategy.update_warnings(new, old))


def _reject_or_warn(kind: Kind, name: str, found: list[FieldError], call: Call) -> None:
    """Raise errors.Invalid for the errors in `found`; tolerated ones only become warnings."""
    if found and call.user.name == CONTROLLER_MANAGER:
        # What controllers copy from a stored object must stay in force after an upgrade.
        found = [error for error in found if not error.is_recent]
    if found:
        call.warn([error.message for error in found if error.reason == TOLERATED])
        _raise_invalid(kind, name, [error for error in found if error.reason != TOLERATED])


def manage(
    resource: Resource, new: Object, old: Object | None, call: Call, subresource: str
) -> Object:
    """Apply defaults to the new state, and update its `managedFields`.

    Later changes by admission or the strategy have no field manager, and neither has a binding.
    """
    # Upstream looks at the owners of a patched object only after admission, and says so.
    is_patch = call.origin is not None and call.origin[1].verb == "patch"
    call.warn(object_meta.deduplicate_owners(new, is_mutated=is_patch))
    resource.strategy.default(new)
    resource.structure.fill_zeros(new, ("status",) if subresource in STATUS_WRITES else None)
    if old is not None and subresource != "binding":
        resource.upgrade(old, new)
    # An apply and a write to /scale have worked out their ownership already.
    if call.has_managers or subresource == "binding":
        return new
    if "metadata.managedFields" in call.emptied:  # Unlike an absent list, this clears the entries.
        new["metadata"]["managedFields"] = []
    now = timestamps.format_time(call.now)
    reset = resource.reset().get(subresource, EMPTY)
    if call.version is not None:
        return version_rules.manage(call.version, old, new, call.manager, now, subresource)
    return managed_fields.update(old, new, resource.schema, call.manager, now, subresource, reset)


def _raise_invalid(kind: Kind, name: str, wrong: list[FieldError]) -> None:
    if wrong:
        raise errors.Invalid(kind=kind, name=name, errors=wrong)


def coding_weight(resource: Resource, weight: int, stored: bytes = b"") -> int:
    """Return the weight of only decoding or encoding an object that has `weight`.

    For a built-in kind that is one call of orjson, which usually costs less than going to a thread.
    A custom kind, or a value that kube-apiserver has `stored` as protobuf, is walked in Python.
    """
    is_plain = resource.versions is None and not stored.startswith(encoded.PROTOBUF_MAGIC)
    return weight // CODING if is_plain else weight


def is_stored_as(kv: KeyValue, obj: Object) -> bool:
    """Return whether a stored value has exactly this object, in today's encoding."""
    return encoded.dump(obj) == kv.value


def dump(resource: Resource, obj: Object, kv: KeyValue | None, values_max: int = 0) -> bytes | None:
    """Encode the object that replaces `kv`; None if conversion leaves nothing of the change.

    A custom `obj` becomes what a later read returns, which has been pruned and defaulted again.
    Raises errors.BadRequest, or errors.Invalid if the object grows beyond `values_max` JSON values.
    """
    kind = resource.kind
    try:
        value = resource.dump(obj)
    except (TypeError, ValueError) as error:
        raise errors.BadRequest(
            f"{kind.resource} {meta.name(obj)!r} cannot be stored: {error}"
        ) from error
    # An object that is over the limit already can still shrink, and lose its finalizers.
    grows = kv is None or len(value) > len(kv.value)
    if grows and values_max and strict_json.has_more_values(value, values_max):
        text = f"must not have more than {values_max} values, defaults included"
        _raise_invalid(kind, meta.name(obj), [FieldError.forbidden("", text)])
    if resource.versions is None:  # A built-in kind.
        return value
    version = meta.resource_version(obj)
    shown = resource.load(KeyValue(b"", value, 0, 0, 0, 0))
    # The caller responds with `obj`, so its content is replaced in place.
    obj.clear()
    obj.update(shown)
    obj["metadata"]["resourceVersion"] = version
    if not version:
        del obj["metadata"]["resourceVersion"]
    if kv and resource.converts and encoded.holds(kv, value):
        return None
    return value
