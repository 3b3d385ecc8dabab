"""Validation of Events, which are stored in their core/v1 form.

An Event with an `eventTime` is new-style and must say more about its reporter; events.k8s.io/v1
accepts only those. Source: kube-apiserver's `ValidateEventCreate`.
"""

from podling.controlplane.apiserver.strategies.base import BaseStrategy
from podling.controlplane.apiserver.strategies.validation.metadata_validation import (
    finalizer_domain_errors,
)
from podling.controlplane.apiserver.strategies.validation.rules import (
    check,
    immutable,
    required,
    same,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    required_value,
    text,
    value,
    values,
)
from podling.kube.objects import meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

TYPES = ("Normal", "Warning")
LONGEST = {"reportingInstance": 128, "action": 128, "reason": 128, "message": 1024}
"""The maximum length, in characters, of each field of a new-style Event."""
OLDER = ("firstTimestamp", "lastTimestamp", "count", "source")
"""The deprecated fields that a new-style Event must not set."""
FIXED = (
    "involvedObject", "reason", "message", *OLDER, "type", "eventTime", "action", "related",
    "reportingComponent", "reportingInstance",
)  # fmt: skip


class EventStrategy(BaseStrategy):
    allow_create_on_update = True

    def name_errors(self, name: str) -> list[str]:
        return names.path_segment_errors(name)

    def validate(self, obj: Object) -> list[FieldError]:
        about = (obj.get("involvedObject") or {}).get("namespace") or ""
        is_newer = bool(obj.get("eventTime"))
        errors = super().validate(obj)
        if not _is_allowed_namespace(about, meta.namespace(obj), is_newer=is_newer):
            detail = "does not match event.namespace"
            errors.append(FieldError.invalid("involvedObject.namespace", about, detail))
        return errors + (_validate_reporter(obj) if is_newer else [])


def _is_allowed_namespace(about: str, namespace: str, *, is_newer: bool) -> bool:
    """Return whether an Event may be in `namespace`, given that its object is in `about`.

    Events about cluster-scoped objects belong in `default`; new-style ones may use `kube-system`.
    """
    if about:
        return is_newer or about == namespace
    return namespace == "default" or (is_newer and namespace == "kube-system")


_FINALIZERS = values("metadata.finalizers", text(finalizer_domain_errors))
_NEWER = (
    _FINALIZERS,
    value("metadata.name", text(names.dns_subdomain_errors)),
    required("eventTime"),
)
_REPORTER = (
    required_value("reportingComponent", text(names.qualified_name_errors)),
    *map(required, ("reportingInstance", "action", "reason")),
)


def _validate_reporter(event: Object) -> list[FieldError]:
    return check(_REPORTER, event, "") + [
        FieldError.invalid(field, "", f"can have at most {most} characters")
        for field, most in LONGEST.items()
        if len(event.get(field) or "") > most
    ]


def validate_new_event(new: Object, old: Object | None) -> list[FieldError]:
    """Apply the additional rules of events.k8s.io/v1, where an update may change only `series`."""
    if old is not None:
        errors = [] if same(new.get("series"), old.get("series")) else _validate_series(new)
        return errors + _FINALIZERS(new, "") + immutable(new, old, FIXED)
    errors = _validate_series(new) + check(_NEWER, new, "")
    if new.get("type") not in TYPES:
        detail = f"has invalid value: {new.get('type') or ''}"
        errors.append(FieldError.invalid("type", "", detail))
    return errors + [
        FieldError.invalid(field, "", "needs to be unset") for field in OLDER if new.get(field)
    ]


def _validate_series(event: Object) -> list[FieldError]:
    series = event.get("series")
    if series is None:
        return []
    few = (series.get("count") or 0) < 2
    errors = [FieldError.invalid("series.count", "", "should be at least 2")] if few else []
    return errors + check((required("lastObservedTime"),), series, "series")
