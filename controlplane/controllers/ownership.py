"""Decides which objects an owner keeps, adopts and releases, by selector and controller reference.

    controlled by the owner, and selected              kept
    controlled by the owner, no longer selected        released (its reference is removed)
    no controller, and selected                        adopted (a reference is added)
    controlled by another owner                        left alone

An owner that is being deleted adopts and releases nothing, and an object that is being deleted is
not adopted. Pure. Source: kube-controller-manager's ControllerRefManager.
"""

from collections.abc import Callable, Iterable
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


@dataclass(frozen=True, slots=True)
class Terms:
    """What one kind of owner adds to the rules."""

    is_member: Callable[[Object, Object], bool] = lambda _owner, _obj: True
    """A further condition for an object to count as selected."""
    may_move: Callable[[Object], bool] = lambda _obj: True
    """Whether an object is still worth adopting or releasing."""
    finalizer: str = ""
    """The finalizer that an adopted object gets."""


USUAL = Terms()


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


def claim(
    owner: Object, selecting: LabelSelector, objects: Iterable[Object], terms: Terms = USUAL
) -> Claims:
    claims = Claims()
    for obj in objects:
        controller = meta.controller_of(obj)
        selected = selecting.matches(meta.labels(obj)) and terms.is_member(owner, obj)
        if controller is not None and controller.get("uid") != meta.uid(owner):
            continue
        if controller is not None and selected:
            claims.mine.append(obj)
        elif meta.is_deleting(owner) or not terms.may_move(obj):
            continue
        elif controller is not None:
            claims.release.append(obj)
        elif selected and not meta.is_deleting(obj):
            claims.adopt.append(obj)
    return claims


def adoption_patch(obj: Object, owner: Object, finalizer: str = "") -> Object:
    """A merge patch that makes `owner` the controller of `obj`.

    The uid and the resourceVersion make it fail if the object is not what was seen.
    """
    patch = _patch(obj, [meta.controller_reference(owner), *_other_owners(obj, owner)])
    if finalizer and finalizer not in meta.finalizers(obj):
        patch["metadata"]["finalizers"] = [finalizer, *meta.finalizers(obj)]
    return patch


def release_patch(obj: Object, owner: Object) -> Object:
    """A merge patch that takes the reference to `owner` away."""
    return _patch(obj, _other_owners(obj, owner))


def _other_owners(obj: Object, owner: Object) -> list[Object]:
    return [one for one in meta.owner_references(obj) if one.get("uid") != meta.uid(owner)]


def _patch(obj: Object, owners: list[Object]) -> Object:
    return {
        "metadata": {
            "uid": meta.uid(obj),
            "resourceVersion": meta.resource_version(obj),
            "ownerReferences": owners or None,
        }
    }
