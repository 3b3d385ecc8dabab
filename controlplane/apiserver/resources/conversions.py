"""Conversions between the two versions of the built-in kinds that have a second one. Pure.

Each function consumes the object that it is given.
"""

from collections.abc import Callable

from podling.controlplane.apiserver.resources.autoscaler_conversion import (
    autoscaler_v1,
    autoscaler_v2,
)
from podling.kube import kinds
from podling.kube.objects.meta import Object

#: Consumes an object of one version and returns it in another.
Convert = Callable[[Object], Object]

_EVENT_FIELDS = {
    "involvedObject": "regarding",
    "message": "note",
    "reportingComponent": "reportingController",
    "source": "deprecatedSource",
    "firstTimestamp": "deprecatedFirstTimestamp",
    "lastTimestamp": "deprecatedLastTimestamp",
    "count": "deprecatedCount",
}
"""Event field names in core/v1 and in events.k8s.io/v1, where they differ."""
_CORE_FIELDS = {new: old for old, new in _EVENT_FIELDS.items()}


def core_event(event: Object) -> Object:
    """Convert an events.k8s.io Event to the core Event that is stored."""
    return _named(event, _CORE_FIELDS, kinds.EVENT.api_version)


def events_event(event: Object) -> Object:
    """Convert a stored core Event to events.k8s.io."""
    return _named(event, _EVENT_FIELDS, kinds.EVENTS_EVENT.api_version)


def _named(obj: Object, names: dict[str, str], api_version: str) -> Object:
    renamed = {names.get(field, field): value for field, value in obj.items()}
    return {**renamed, "apiVersion": api_version}


SECOND_VERSIONS: dict[str, tuple[str, Convert, Convert]] = {
    "events.k8s.io/v1 Event": ("v1 Event", core_event, events_event),
    "autoscaling/v1 HorizontalPodAutoscaler": (
        "autoscaling/v2 HorizontalPodAutoscaler", autoscaler_v2, autoscaler_v1
    ),
}  # fmt: skip
"""For each second version: the storage version, and the conversions to and from it."""
