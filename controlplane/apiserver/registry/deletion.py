"""Decides what a delete does to an object: remove it, mark it, or nothing. Pure.

    no finalizers and no grace period        it is removed; a pod is marked first, for its watchers
    finalizers, or a grace period (pods)     it is marked with deletionTimestamp
    a Namespace or a CRD                     it is marked without a grace period, to be emptied
    already marked                           its grace period may be shortened

A marked object is removed by the request that releases it: an update that empties its finalizers,
or the kubelet's delete with a grace period of 0. Sources: the Kubernetes documents "Finalizers" and
"Garbage collection", and k8s.io/apiserver's registry/rest/delete.go.
"""

from dataclasses import dataclass, replace

from msgspec import structs

from podling.controlplane.apiserver.request.options import FOREGROUND, ORPHAN, DeleteOptions
from podling.kube.kinds import CUSTOM_RESOURCE_DEFINITION, EVENT, NAMESPACE, POD, Kind
from podling.kube.objects import errors, meta, timestamps
from podling.kube.objects.meta import Object

FOREGROUND_FINALIZER = "foregroundDeletion"
ORPHAN_FINALIZER = "orphan"


@dataclass(frozen=True, slots=True)
class Remove:
    """The decision to remove the object from the store."""


@dataclass(frozen=True, slots=True)
class Mark:
    """The decision to store the object with a `deletionTimestamp`, and remove it later."""

    marked: Object
    is_final: bool = False
    """Whether nothing holds the object, so that the same request goes on to remove it."""


@dataclass(frozen=True, slots=True)
class Keep:
    """The decision to write nothing, because the object is already marked for deletion."""


Deletion = Remove | Mark | Keep


def check_preconditions(kind: Kind, obj: Object, options: DeleteOptions) -> None:
    """Raise errors.Conflict if the UID or resourceVersion precondition of a delete fails."""
    for what, wanted, found, became in (
        ("UID", options.uid, meta.uid(obj), "deleted and then recreated"),
        (
            "ResourceVersion",
            options.resource_version,
            meta.resource_version(obj),
            "modified",
        ),
    ):
        if wanted and wanted != found:
            raise errors.Conflict(
                kind=structs.replace(kind, plural=kind.kind),  # upstream's text has the kind here
                name=meta.name(obj),
                message=(
                    f"the {what} in the precondition ({wanted}) does not match the {what} in "
                    f"record ({found}). The object might have been {became}"
                ),
            )


def orphaning(obj: Object, options: DeleteOptions) -> DeleteOptions:
    """Return options that orphan dependents, unless a foreground deletion is already under way."""
    if FOREGROUND_FINALIZER in meta.finalizers(obj):
        return options
    return replace(options, propagation_policy=ORPHAN)


def holders(kind: Kind, obj: Object) -> list[str]:
    """The finalizers that keep a deleted object from being removed."""
    held = meta.finalizers(obj)
    if kind == NAMESPACE:
        held += (obj.get("spec") or {}).get("finalizers") or []
    return held


def is_finished(kind: Kind, obj: Object) -> bool:
    """Return whether an object is marked for deletion and has no finalizer or grace period left."""
    return (
        meta.is_deleting(obj)
        and not holders(kind, obj)
        and not obj["metadata"].get("deletionGracePeriodSeconds")
    )


def plan_deletion(
    kind: Kind, obj: Object, options: DeleteOptions, *, grace: int, now: float
) -> Deletion:
    """Decide whether a delete removes, marks or keeps the object. May modify `obj`.

    `grace` is the grace period in seconds that the kind's strategy chose for a first delete.
    """
    if meta.is_deleting(obj):
        return _plan_again(kind, obj, options, now)
    metadata = obj["metadata"]
    metadata["deletionTimestamp"] = timestamps.format_time(now + grace)
    if kind == CUSTOM_RESOURCE_DEFINITION:
        return Mark(obj)
    _propagate(kind, obj, options.propagation_policy)
    if kind == NAMESPACE:
        obj.setdefault("status", {})["phase"] = "Terminating"
        return Mark(obj)
    if kind != POD and not meta.finalizers(obj):
        return Remove()
    metadata["deletionGracePeriodSeconds"] = grace
    # Controllers that react only to a new generation must notice the deletion too.
    if metadata.get("generation"):
        metadata["generation"] += 1
    return Mark(obj, is_finished(kind, obj))


def _plan_again(kind: Kind, obj: Object, options: DeleteOptions, now: float) -> Deletion:
    """Decide what a delete does to an object that is already marked."""
    metadata = obj["metadata"]
    # The namespace controller removes its finalizer from the spec once the namespace is empty.
    if kind == NAMESPACE and (obj.get("spec") or {}).get("finalizers"):
        return Keep()
    if period := metadata.get("deletionGracePeriodSeconds"):
        wanted = options.grace_period_seconds
        if wanted is None:
            return Keep()
        # A negative period counts as one second; only an explicit 0 forces the deletion.
        grace = 1 if wanted < 0 else wanted
        if grace >= period:
            return Keep()
        _shorten(metadata, grace, now)
        _propagate(kind, obj, options.propagation_policy)
        return Mark(obj, is_finished(kind, obj))
    # Only finalizers can hold the object now, and a new propagation policy may change those.
    before = dict(metadata)
    _propagate(kind, obj, options.propagation_policy)
    if not meta.finalizers(obj):
        return Remove()
    metadata["deletionGracePeriodSeconds"] = 0
    return Keep() if metadata == before else Mark(obj)


def _shorten(metadata: Object, grace: int, now: float) -> None:
    """Shorten the grace period. It counts from the first delete, but never ends in the past."""
    end = timestamps.parse_time(metadata["deletionTimestamp"])
    end += grace - metadata["deletionGracePeriodSeconds"]
    if end < now:
        end = now
        # Unless the client asked for 0, the pod must stay until its node has stopped it.
        grace = min(grace, 1)
    metadata["deletionTimestamp"] = timestamps.format_time(end)
    metadata["deletionGracePeriodSeconds"] = grace


def _propagate(kind: Kind, obj: Object, policy: str) -> None:
    """Set the finalizers that make the garbage collector treat dependents as `policy` says."""
    # The garbage collector does not watch events, so it would never take its finalizer away.
    if not policy or kind == EVENT:
        return
    before = meta.finalizers(obj)
    after = [name for name in before if name not in (FOREGROUND_FINALIZER, ORPHAN_FINALIZER)]
    if policy == FOREGROUND:
        after.append(FOREGROUND_FINALIZER)
    elif policy == ORPHAN:
        after.append(ORPHAN_FINALIZER)
    if not after:
        obj["metadata"].pop("finalizers", None)
    elif set(after) != set(before):  # A new order alone is not worth a write.
        obj["metadata"]["finalizers"] = after
