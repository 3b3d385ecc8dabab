"""Computes a CRD's status: its accepted names and whether it is established.

Two CRDs of a group may not share a plural, singular or short name, nor a kind or list kind. The
first to be accepted keeps them; the other is not established until they are free.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from podling.kube.custom import api_approval, definition, structural_rules, webhook_config
from podling.kube.objects import conditions, meta
from podling.kube.objects.meta import Object

NAMES_ACCEPTED: Final = "NamesAccepted"
ESTABLISHED: Final = "Established"
TERMINATING: Final = "Terminating"
NON_STRUCTURAL: Final = "NonStructuralSchema"
FINALIZER: Final = "customresourcecleanup.apiextensions.k8s.io"
"""The finalizer that keeps a CRD until all of its custom resources are deleted."""
PENDING: Final = "InstanceDeletionPending"
IN_PROGRESS: Final = "InstanceDeletionInProgress"
COMPLETED: Final = "InstanceDeletionCompleted"

_DELETION: Final = {
    PENDING: (
        "CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon"
    ),
    IN_PROGRESS: "CustomResource deletion is in progress",
    COMPLETED: "removed all instances",
}
_RESOURCE_NAMES: Final = ("plural", "singular")
_KIND_NAMES: Final = ("kind", "listKind")


@dataclass(frozen=True, slots=True)
class TakenNames:
    """The names in an API group that other CRDs already use."""

    resources: frozenset[str] = frozenset()
    """Plurals, singulars and short names."""
    kinds: frozenset[str] = frozenset()


def taken_names(crd: Mapping[str, Any], definitions: Iterable[Mapping[str, Any]]) -> TakenNames:
    """Return the accepted names of the other CRDs in the same group."""
    resources: set[str] = set()
    kinds: set[str] = set()
    for other in definitions:
        if other["spec"]["group"] != crd["spec"]["group"] or meta.name(other) == meta.name(crd):
            continue
        names = (other.get("status") or {}).get("acceptedNames") or {}
        resources.update(names.get(name) or "" for name in _RESOURCE_NAMES)
        resources.update(names.get("shortNames") or ())
        kinds.update(names.get(name) or "" for name in _KIND_NAMES)
    return TakenNames(frozenset(resources - {""}), frozenset(kinds - {""}))


@dataclass(slots=True)
class _Names:
    """The names accepted for a CRD so far, and the last conflict found."""

    accepted: Object
    conflict: tuple[str, str] | None = field(default=None)


def status(crd: Object, taken: TakenNames, now: float) -> Object:
    """Return the status that a CRD should have. `taken` has the names in use; `now` is Unix time.

    If the CRD already has that status, nothing changes, including `lastTransitionTime`. An
    established CRD stays established even if its names conflict later. As upstream, a new CRD takes
    two steps: its names are accepted, and then it is established.
    """
    result = dict(crd.get("status") or {})
    names = _accept(crd, taken)
    reason, message = names.conflict or ("NoConflicts", "no conflicts found")
    accepted = conditions.FALSE if names.conflict else conditions.TRUE
    found = conditions.set_condition(
        result.get("conditions"), NAMES_ACCEPTED, accepted, reason, message, now
    )
    if not conditions.is_true(found, ESTABLISHED):
        found = conditions.set_condition(found, ESTABLISHED, *_established(crd, names), now)
    found = _report_schemas(crd, found, now)
    if api_approval.is_protected(crd["spec"]["group"]):
        approval = api_approval.approval(crd)
        found = conditions.set_condition(found, api_approval.CONDITION, *approval, now)
    return {**result, "acceptedNames": names.accepted, "conditions": found}


def is_established(crd: Mapping[str, Any]) -> bool:
    return conditions.is_true((crd.get("status") or {}).get("conditions"), ESTABLISHED)


def _accept(crd: Object, taken: TakenNames) -> _Names:
    wanted = crd["spec"]["names"]
    names = _Names(dict((crd.get("status") or {}).get("acceptedNames") or {}))
    had_short_names = names.accepted.get("shortNames") or []
    _take(names, wanted, "plural", taken.resources)
    _take(names, wanted, "singular", taken.resources)
    refused = [
        f'"{name}" is already in use'
        for name in wanted.get("shortNames") or ()
        if name in taken.resources and name not in had_short_names
    ]
    if refused:
        text = refused[0] if len(refused) == 1 else f"[{', '.join(refused)}]"
        names.conflict = "ShortNamesConflict", text
    else:
        _copy(names, wanted, "shortNames")
    _take(names, wanted, "kind", taken.kinds)
    _take(names, wanted, "listKind", taken.kinds)
    _copy(names, wanted, "categories")
    return names


def _take(names: _Names, wanted: Object, field_name: str, taken: frozenset[str]) -> None:
    name = wanted.get(field_name) or ""
    if name in taken and name != names.accepted.get(field_name):
        reason = f"{field_name[0].upper()}{field_name[1:]}Conflict"
        names.conflict = reason, f'"{name}" is already in use'
    else:
        names.accepted[field_name] = name


def _copy(names: _Names, wanted: Object, field_name: str) -> None:
    if wanted.get(field_name):
        names.accepted[field_name] = wanted[field_name]
    else:
        names.accepted.pop(field_name, None)


def _established(crd: Object, names: _Names) -> tuple[str, str, str]:
    if names.conflict:
        return conditions.FALSE, "NotAccepted", "not all names are accepted"
    if conditions.status_of(crd, NAMES_ACCEPTED) != conditions.TRUE:
        return conditions.FALSE, "Installing", "the initial names have been accepted"
    if webhook_config.ca_bundle_error(crd["spec"]):
        text = "The conversion webhook CABundle is invalid"
        return conditions.FALSE, "InvalidCABundle", text
    return conditions.TRUE, "InitialNamesAccepted", "the initial names have been accepted"


def _report_schemas(crd: Object, found: list[Object], now: float) -> list[Object]:
    """Set or clear the NonStructuralSchema condition, which only CRDs predating that check can
    need.
    """
    texts = []
    if crd["spec"].get("preserveUnknownFields"):
        texts.append("spec.preserveUnknownFields: Invalid value: true: must be false")
    for index, version in enumerate(definition.versions(crd)):
        schema = definition.schema_of(version)
        path = f"spec.versions[{index}].schema.openAPIV3Schema"
        texts += map(str, structural_rules.violations(schema, path) if schema else ())
    if not texts:
        return [one for one in found if one.get("type") != NON_STRUCTURAL]
    message = texts[0] if len(texts) == 1 else f"[{', '.join(texts)}]"
    return conditions.set_condition(
        found, NON_STRUCTURAL, conditions.TRUE, "Violations", message, now
    )


def terminating(crd: Object, reason: str, now: float) -> Object:
    """Return the status of a CRD whose deletion is PENDING, IN_PROGRESS or COMPLETED."""
    result = dict(crd.get("status") or {})
    state = conditions.FALSE if reason == COMPLETED else conditions.TRUE
    found = conditions.set_condition(
        result.get("conditions"), TERMINATING, state, reason, _DELETION[reason], now
    )
    return {**result, "conditions": found}
