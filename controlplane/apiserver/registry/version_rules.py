"""In which version an object is validated: in that of its writer, if it has rules of its own.

The pipeline works on objects in the version that is stored. Where definitions say what each version
demands, they are checked in the version of the request. Pure but for a webhook.
"""

import copy

from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.strategies.strategy import Strategy
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object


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


def validate_status(
    strategy: Strategy, new: Object, old: Object, version: Resource | None
) -> list[FieldError]:
    """What is wrong with a write to `/status`."""
    if version is None or version.conversion is None or not version.conversion.validates_alone:
        return strategy.validate_status(new, old)
    return version.strategy.validate_status(*_converted(version, new, old))


def _converted(version: Resource, *stored: Object) -> list[Object]:
    return version.all_from_stored(copy.deepcopy(list(stored)))
