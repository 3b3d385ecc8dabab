"""Computes the conditions of a terminating namespace that waits for its contents to go. Pure.

Source: pkg/controller/namespace/deletion, including its reasons and messages. Group versions
are never parsed here, so that never fails.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import conditions, meta, timestamps
from podling.kube.objects.meta import Object

#: The objects of a namespace that are still there.
Remaining = Mapping[Kind, Sequence[Object]]


class Verdict(NamedTuple):
    """A namespace deletion condition: its type, its success reason and message, and its failure
    reason.
    """

    type: str
    well: str
    message: str
    trouble: str


DISCOVERY: Final = Verdict(
    "NamespaceDeletionDiscoveryFailure",
    "ResourcesDiscovered",
    "All resources successfully discovered",
    "DiscoveryFailed",
)
PARSING: Final = Verdict(
    "NamespaceDeletionGroupVersionParsingFailure",
    "ParsedGroupVersions",
    "All legacy kube types successfully parsed",
    "GroupVersionParsingFailed",
)
DELETION: Final = Verdict(
    "NamespaceDeletionContentFailure",
    "ContentDeleted",
    "All content successfully deleted, may be waiting on finalization",
    "ContentDeletionFailed",
)
CONTENT: Final = Verdict(
    "NamespaceContentRemaining",
    "ContentRemoved",
    "All content successfully removed",
    "SomeResourcesRemain",
)
FINALIZERS: Final = Verdict(
    "NamespaceFinalizersRemaining",
    "ContentHasNoFinalizers",
    "All content-preserving finalizers finished",
    "SomeFinalizersRemain",
)


def plan_conditions(
    namespace: Object,
    remaining: Remaining,
    failures: Iterable[str],
    now: float,
    stale: Sequence[str] = (),
) -> list[Object]:
    """Return the namespace's conditions. `failures` are deletion errors, and `now` is Unix time.

    `stale` are the group versions whose aggregated servers are unavailable.
    """
    # Upstream counts the contents only once the pods are gone.
    counted = {} if remaining.get(kinds.POD) else remaining
    troubles = {
        DISCOVERY: _describe_stale(stale),
        PARSING: "",
        DELETION: _describe_failures([*failures, *_overdue(namespace, remaining, now)]),
        CONTENT: _describe_content(counted),
        FINALIZERS: _describe_finalizers(counted),
    }
    listed = (namespace.get("status") or {}).get("conditions") or []
    for verdict, trouble in troubles.items():
        status = conditions.TRUE if trouble else conditions.FALSE
        reason = verdict.trouble if trouble else verdict.well
        message = trouble or verdict.message
        listed = conditions.set_condition(listed, verdict.type, status, reason, message, now)
    return listed


def _describe_stale(stale: Sequence[str]) -> str:
    if not stale:
        return ""
    listed = ", ".join(f"{each}: stale GroupVersion discovery: {each}" for each in sorted(stale))
    return (
        f"Discovery failed for some groups, {len(stale)} failing: "
        f"unable to retrieve the complete list of server APIs: {listed}"
    )


def _describe_failures(failures: Sequence[str]) -> str:
    if not failures:
        return ""
    listed = ", ".join(sorted(failures))
    return f"Failed to delete all resource types, {len(failures)} remaining: {listed}"


def _describe_content(remaining: Remaining) -> str:
    counted = sorted(
        f"{kind.plural}.{kind.group} has {len(objects)} resource instances"
        for kind, objects in remaining.items()
        if objects
    )
    return f"Some resources are remaining: {', '.join(counted)}" if counted else ""


def _describe_finalizers(remaining: Remaining) -> str:
    held = Counter(
        finalizer
        for objects in remaining.values()
        for obj in objects
        for finalizer in meta.finalizers(obj)
    )
    listed = ", ".join(f"{name} in {held[name]} resource instances" for name in sorted(held))
    return f"Some content in the namespace has finalizers remaining: {listed}" if listed else ""


def _overdue(namespace: Object, remaining: Remaining, now: float) -> list[str]:
    """Return errors for objects that remain although nothing holds them, such as pods of a lost
    node.
    """
    deleted = timestamps.parse_time(namespace["metadata"]["deletionTimestamp"])
    return [
        f"unexpected items still remain in namespace: {meta.name(namespace)} "
        f"for gvr: {kind.group}/{kind.version}, Resource={kind.plural}"
        for kind, objects in remaining.items()
        if objects
        and not any(map(meta.finalizers, objects))
        and now >= deleted + (_longest_grace(objects) if kind == kinds.POD else 0)
    ]


def _longest_grace(pods: Iterable[Object]) -> int:
    """Return the longest termination grace period of the pods, in seconds."""
    return max((pod["spec"].get("terminationGracePeriodSeconds") or 0 for pod in pods), default=0)
