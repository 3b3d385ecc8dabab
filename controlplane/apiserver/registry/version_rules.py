"""What is done in the version of the writer: who owns which field, and validation by its own rules.

The pipeline works on objects in the version that is stored. Where definitions say what each version
demands, they are checked in the version of the request. Pure but for a webhook.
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
    """What is wrong with a new object, or with an update of `old`.

    `strategy` is that of the stored version, `version` the client's, if it is another one.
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
    """What is wrong with an update through a subresource, or "" for the object itself.

    What would be wrong with an update that changes nothing does not count: an object that an
    earlier release accepted can still be labeled, finalized, given a status, and corrected.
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
    """What is wrong with a write to `/status`."""
    if version is None or version.conversion is None or not version.conversion.validates_alone:
        return strategy.validate_status(new, old)
    return version.strategy.validate_status(*_converted(version, new, old))


def manage(
    version: Resource, old: Object | None, new: Object, manager: str, now: str, subresource: str
) -> Object:
    """`managed_fields.update` of stored objects, with the fields named as `version` names them."""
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
