"""Decides which objects an owner keeps, adopts and releases, by selector and controller reference.

    controlled by the owner, and selected              kept
    controlled by the owner, no longer selected        released (its reference is removed)
    no controller, and selected                        adopted (a reference is added)
    controlled by another owner                        left alone

An owner that is being deleted adopts nothing, and an object that is being deleted is neither
adopted nor released. Pure. Source: kube-controller-manager's ControllerRefManager.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from podling.kube import kinds
from podling.kube.objects import label_selectors, meta
from podling.kube.objects.label_selectors import LabelSelector, SelectorError
from podling.kube.objects.meta import Object


@dataclass(slots=True)
class Claims:
    """The objects that an owner keeps, should adopt and should release."""

    mine: list[Object] = field(default_factory=list)
    adopt: list[Object] = field(default_factory=list)
    release: list[Object] = field(default_factory=list)


def selector(owner: Object) -> LabelSelector:
    """Return an owner's label selector. Raises SelectorError if it is invalid.

    An empty selector is invalid, because it would claim all pods of the namespace.
    """
    written = (owner.get("spec") or {}).get("selector") or {}
    if owner.get("kind") == kinds.REPLICATION_CONTROLLER.kind:  # older than LabelSelector
        written = {"matchLabels": written}
    found = label_selectors.from_object(written)
    if found.matches_everything:
        raise SelectorError("an empty selector is invalid: it selects everything")
    return found


def selects(owner: Object, obj: Object) -> bool:
    """Whether the selector of `owner` matches `obj`; an invalid selector matches nothing."""
    try:
        return selector(owner).matches(meta.labels(obj))
    except SelectorError:
        return False


def claim(owner: Object, selecting: LabelSelector, objects: Iterable[Object]) -> Claims:
    claims = Claims()
    for obj in objects:
        controller = meta.controller_of(obj)
        selected = selecting.matches(meta.labels(obj))
        if controller is not None:
            if controller.get("uid") != meta.uid(owner):
                continue
            if selected:
                claims.mine.append(obj)
            elif not meta.is_deleting(obj) and not meta.is_deleting(owner):
                claims.release.append(obj)
        elif selected and not meta.is_deleting(obj) and not meta.is_deleting(owner):
            claims.adopt.append(obj)
    return claims


def adoption_patch(obj: Object, owner: Object) -> Object:
    """A merge patch that makes `owner` the controller of `obj`.

    The uid and the resourceVersion make it fail if the object is not what was seen.
    """
    owners = [*meta.owner_references(obj), meta.controller_reference(owner)]
    return _patch(obj, owners)


def release_patch(obj: Object, owner: Object) -> Object:
    """A merge patch that takes the reference to `owner` away."""
    owners = [
        reference
        for reference in meta.owner_references(obj)
        if reference.get("uid") != meta.uid(owner)
    ]
    return _patch(obj, owners)


def _patch(obj: Object, owners: list[Object]) -> Object:
    return {
        "metadata": {
            "uid": meta.uid(obj),
            "resourceVersion": meta.resource_version(obj),
            "ownerReferences": owners or None,
        }
    }
