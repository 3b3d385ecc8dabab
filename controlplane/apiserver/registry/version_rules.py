"""Runs validation and field management in the API version of the request.

The pipeline works on objects in the storage version, but a CRD's rules are checked in the version
that the client used. Pure, except that conversion may call a webhook.
"""

import copy

from podling.controlplane.apiserver.registry.object_meta import finalizer_errors
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.strategies.strategy import Strategy
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object
from podling.kube.patches import managed_fields, manager_entries
from podling.kube.patches.field_sets import EMPTY


def validate(
    strategy: Strategy, new: Object, old: Object | None, version: Resource | None
) -> list[FieldError]:
    """Return the validation errors of a new object, or of an update of `old`.

    `strategy` belongs to the storage version; `version` is the client's, if it differs.
    """
    if version is None or version.conversion is None:
        return strategy.validate(new) if old is None else strategy.validate_update(new, old)
    if not version.conversion.validates_alone:
        return validate(strategy, new, old, None) + version.conversion.validate(new, old)
    if old is None:
        return version.strategy.validate(*_converted(version, new))
    return version.strategy.validate_update(*_converted(version, new, old))


def update_errors(
    strategy: Strategy, new: Object, old: Object, version: Resource | None, subresource: str
) -> list[FieldError]:
    """Return the validation errors of an update; `subresource` is "" for the object itself.

    Errors that the stored object already has are ignored, so that an object accepted by an earlier
    release can still be labeled, finalized, given a status, and corrected.
    """
    errors = _update_errors(strategy, new, old, version, subresource)
    if not errors or not strategy.tolerates_stored_errors or subresource in strategy.parts:
        return errors
    known = _update_errors(strategy, old, old, version, subresource)
    return [error for error in errors if error not in known]


def _update_errors(
    strategy: Strategy, new: Object, old: Object, version: Resource | None, subresource: str
) -> list[FieldError]:
    if subresource == "status":
        return finalizer_errors(new, old) + _validate_status(strategy, new, old, version)
    if subresource in ("", "scale"):
        return finalizer_errors(new, old) + validate(strategy, new, old, version)
    part = strategy.parts.get(subresource)
    return part.validate(new, old) if part else []


def _validate_status(
    strategy: Strategy, new: Object, old: Object, version: Resource | None
) -> list[FieldError]:
    """Return the validation errors of a write to `/status`."""
    if version is None or version.conversion is None or not version.conversion.validates_alone:
        return strategy.validate_status(new, old)
    return version.strategy.validate_status(*_converted(version, new, old))


def manage(
    version: Resource, old: Object | None, new: Object, manager: str, now: str, subresource: str
) -> Object:
    """Update the `managedFields` of a stored object, using the field names of `version`."""
    before, after = (
        (None, *_converted(version, new)) if old is None else _converted(version, old, new)
    )
    assert after is not None
    reset = version.reset.get(subresource, EMPTY)
    schema, empty = version.schema, version.structure.empty()
    managed = managed_fields.update(before, after, schema, manager, now, subresource, reset, empty)
    return managed_fields.with_entries(new, manager_entries.of(managed))


def _converted(version: Resource, *stored: Object) -> list[Object]:
    return version.all_from_stored(copy.deepcopy(list(stored)))
