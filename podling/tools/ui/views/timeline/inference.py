"""Finds the write that led to another one: among recorded causes, or else from owners. Pure."""

from collections import OrderedDict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from podling.kube.objects.comparison import Path
from podling.kube.objects.meta import Object
from podling.tools.ui.views.timeline.summaries import at

_TOOLS: Final = ("kubectl", "helm", "k9s")
_OWN_TOOLS: Final = ("podling", "podling-test")


def is_person(manager: str) -> bool:
    """Whether a field manager is a tool that acts on somebody's command, and so begins a chain."""
    return manager.startswith(_TOOLS) or manager in _OWN_TOOLS


def owner_of(obj: Object) -> str:
    """Return the UID of the object's controller, or else of its first owner."""
    owners = obj["metadata"].get("ownerReferences") or [{}]
    return str(next((each for each in owners if each.get("controller")), owners[0]).get("uid", ""))


def changes_intent(old: Object | None, new: Object | None, paths: Sequence[Path]) -> bool:
    """Return whether a write changes the desired state, as opposed to the status."""
    return not old or not new or any(_is_intent(path) for path in paths)


@dataclass(slots=True)
class _Latest:
    """The revisions of the latest writes that concern one object."""

    write: int = 0
    intent: int = 0
    of_dependent: int = 0
    loss_of_dependent: int = 0

    @property
    def last(self) -> int:
        return max(self.write, self.of_dependent)


_NOTHING: Final = _Latest()


class Inference:
    """Processes writes in order, and infers the revision that probably caused each."""

    def __init__(self) -> None:
        self._objects: OrderedDict[str, _Latest] = OrderedDict()
        self._names: OrderedDict[tuple[str, str], int] = OrderedDict()
        """The latest write of each Service, by namespace and name: Endpoints have no owner."""

    def add(
        self, revision: int, old: Object | None, new: Object | None, paths: Sequence[Path]
    ) -> int:
        """Take a write, and return the revision of its probable cause, or 0."""
        obj = new or old or {}
        cause, metadata = self._cause(old, new, paths), obj["metadata"]
        if obj["kind"] == "Event":
            return cause
        own = self._touch(metadata.get("uid", ""))
        own.write = revision
        if changes_intent(old, new, paths):
            own.intent = revision
        if uid := owner_of(obj):
            owner = self._touch(uid)
            owner.of_dependent = revision
            if old and not _is_leaving(old) and (new is None or _is_leaving(new)):
                owner.loss_of_dependent = revision
        if obj["kind"] == "Service":
            name = metadata.get("namespace", ""), metadata["name"]
            self._names[name] = revision
            self._names.move_to_end(name)
        return cause

    def forget_before(self, revision: int) -> None:
        """Forget the objects that no write has concerned since `revision`."""
        while self._objects and next(iter(self._objects.values())).last < revision:
            self._objects.popitem(last=False)
        while self._names and next(iter(self._names.values())) < revision:
            self._names.popitem(last=False)

    def _cause(self, old: Object | None, new: Object | None, paths: Sequence[Path]) -> int:
        obj = new or old or {}
        kind, metadata = obj["kind"], obj["metadata"]
        own, owner = self._of(metadata.get("uid")), self._of(owner_of(obj))
        if kind == "Event":
            return self._of(at(obj, ("involvedObject", "uid"))).write
        if kind in ("EndpointSlice", "Endpoints"):
            service = self._names.get((metadata.get("namespace", ""), metadata["name"]), 0)
            pods = {uid for uid, _ in _endpoints(old) ^ _endpoints(new)}
            return max([owner.intent, service, *(self._of(uid).write for uid in pods)])
        if old is None:
            return max(owner.intent, owner.loss_of_dependent)
        if _is_leaving(old) or list(paths) == [("metadata", "finalizers")]:
            return own.write
        if new is None or _is_leaving(new) or (kind != "Pod" and changes_intent(old, new, paths)):
            return owner.intent
        if not any(path[0] == "status" or path == ("spec", "nodeName") for path in paths):
            return 0  # Anybody may set a label or an annotation, for any reason.
        if kind == "Pod":
            return own.write
        is_answer = ("status", "observedGeneration") in paths
        return own.intent if is_answer else max(own.intent, own.of_dependent)

    def _of(self, uid: str | None) -> _Latest:
        return self._objects.get(uid, _NOTHING) if uid else _NOTHING

    def _touch(self, uid: str) -> _Latest:
        latest = self._objects[uid] = self._objects.pop(uid, _Latest())
        return latest


def _is_intent(path: Path) -> bool:
    return path[0] not in ("status", "metadata") or path == ("metadata", "deletionTimestamp")


def _is_leaving(obj: Object) -> bool:
    return bool(obj["metadata"].get("deletionTimestamp"))


def _endpoints(obj: Object | None) -> set[tuple[str, str]]:
    """Return the UID and the state of each pod in an EndpointSlice or in Endpoints."""
    listed = [(each, str(each.get("conditions"))) for each in at(obj, ("endpoints",)) or ()]
    for subset in at(obj, ("subsets",)) or ():
        for state in ("addresses", "notReadyAddresses"):
            listed += [(each, state) for each in subset.get(state) or ()]
    return {(at(each, ("targetRef", "uid")), state) for each, state in listed}
