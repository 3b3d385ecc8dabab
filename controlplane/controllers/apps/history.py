"""Manages ControllerRevisions, the numbered past templates of a DaemonSet or StatefulSet.

    template A          web-5d8 revision 1
    template B          web-5d8 revision 1, web-7c4 revision 2
    template A again    web-7c4 revision 2, web-5d8 revision 3

`kubectl rollout history|undo` read them: `data` is a strategic merge patch that brings the template
back. Source: pkg/controller/history.
"""

import hashlib
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

import orjson

from podling.controlplane.controllers import adoption, indexes, ownership
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.deletion import delete_if_present
from podling.controlplane.controllers.indexes import CONTROLLER_INDEX, by_controller
from podling.kube import kinds, pod_templates
from podling.kube.kinds import Kind
from podling.kube.objects import generated_names, meta
from podling.kube.objects.errors import AlreadyExists
from podling.kube.objects.meta import Object

POD_HASH_LABEL = "controller-revision-hash"
"""The pod label that identifies the pod's ControllerRevision."""
DEFAULT_LIMIT = 10
_NEVER_RELEASED = ownership.Terms(may_move=lambda revision: not meta.controller_of(revision))


@dataclass(frozen=True, slots=True)
class HistoryPlan:
    """The write, if any, that makes the owner's current template its newest ControllerRevision."""

    create: Object | None = None
    renumber: Object | None = None
    """An older revision with its new, highest number, because its template is in use again."""
    current: Object | None = None


def plan(owner: Object, revisions: Sequence[Object], hash_label: str) -> HistoryPlan:
    """Decide, purely, how to record the owner's template in its `revisions`.

    `hash_label` is the label that holds each revision's hash.
    """
    data = template_patch(owner)
    newest = max((one["revision"] for one in revisions), default=0)
    same = [one for one in revisions if one.get("data") == data]
    same = same or [one for one in revisions if _has_template(one, owner["spec"]["template"])]
    if not same:
        return HistoryPlan(create=_new(owner, data, newest + 1, hash_label))
    current = max(same, key=lambda one: int(one["revision"]))
    if current["revision"] < newest:
        return HistoryPlan(renumber={**current, "revision": newest + 1})
    return HistoryPlan(current=current)


def _has_template(revision: Object, template: Object) -> bool:
    """Return whether a ControllerRevision holds this template, even if another release stored
    it.
    """
    match revision.get("data"):
        case {"spec": {"template": dict(own)}}:
            return pod_templates.are_equivalent(own, template)
    return False


def template_patch(owner: Object) -> Object:
    """The strategic merge patch that gives an object the template of `owner`."""
    return {"spec": {"template": {**owner["spec"]["template"], "$patch": "replace"}}}


def expired(owner: Object, revisions: Sequence[Object], live: Collection[str]) -> list[Object]:
    """Return the oldest revisions beyond the owner's history limit, except those named in `live`.

    A DaemonSet counts all but its newest revision against the limit, a StatefulSet only idle ones.
    """
    idle = sorted(
        (one for one in revisions if meta.name(one) not in live),
        key=lambda one: int(one["revision"]),
    )
    count = len(revisions) - 1 if owner["kind"] == kinds.DAEMON_SET.kind else len(idle)
    limit = owner["spec"].get("revisionHistoryLimit", DEFAULT_LIMIT)
    return [] if limit < 0 else idle[: max(0, count - limit)]


def _new(owner: Object, data: Object, revision: int, hash_label: str, salt: bytes = b"") -> Object:
    collisions = (owner.get("status") or {}).get("collisionCount") or 0
    text = orjson.dumps(data, option=orjson.OPT_SORT_KEYS)
    digest = hashlib.sha256(b"%b%d%b" % (text, collisions, salt)).digest()
    spelled = generated_names.spelled(int.from_bytes(digest[:4], "big"))
    return {
        "apiVersion": kinds.CONTROLLER_REVISION.api_version,
        "kind": kinds.CONTROLLER_REVISION.kind,
        "metadata": {
            "name": f"{meta.name(owner)}-{spelled}",
            "namespace": meta.namespace(owner),
            "labels": {**meta.labels(owner["spec"]["template"]), hash_label: spelled},
            "annotations": dict(meta.annotations(owner)),
            "ownerReferences": [meta.controller_reference(owner)],
        },
        "data": orjson.loads(text),  # sorted: kubectl compares its bytes with a template's
        "revision": revision,
    }


@dataclass(frozen=True, slots=True)
class Revisions:
    """The ControllerRevisions of one owner."""

    current: Object
    """The revision of the owner's current template."""
    all: tuple[Object, ...]

    @property
    def duplicates(self) -> list[Object]:
        """The other revisions that have the same data as the current one."""
        others = (one for one in self.all if one is not self.current)
        return [one for one in others if one.get("data") == self.current.get("data")]

    def named(self, name: str) -> Object | None:
        return next((one for one in self.all if meta.name(one) == name), None)


class History:
    """Creates, renumbers and deletes the ControllerRevisions of the owners of one kind."""

    def __init__(self, context: ControllerContext, kind: Kind, hash_label: str) -> None:
        self._client = context.client
        self._kind = kind
        self._hash_label = hash_label
        self._revisions = context.informers.informer(kinds.CONTROLLER_REVISION)
        self._revisions.add_index(CONTROLLER_INDEX, by_controller)

    def has_orphans(self, owner: Object) -> bool:
        """Whether the owner selects a revision that has no controller."""
        found = indexes.candidates(self._revisions, owner, ownership.selector(owner))
        return not all(map(meta.controller_of, found))

    async def sync(self, owner: Object) -> Revisions:
        """Record the owner's template as its newest revision, and return all of its revisions.

        Raises AlreadyExists after a hash collision. The collision is counted, so a retry uses
        another name.
        """
        terms = _NEVER_RELEASED if self._kind == kinds.STATEFUL_SET else ownership.USUAL
        known = await adoption.claim_children(
            self._client, self._kind, owner, self._revisions, terms
        )
        planned = plan(owner, known, self._hash_label)
        current = planned.current
        if planned.create is not None:
            current = await self._create(owner, planned.create)
        elif planned.renumber is not None:
            current = await self._client.update(kinds.CONTROLLER_REVISION, planned.renumber)
        assert current is not None
        others = (one for one in known if meta.uid(one) != meta.uid(current))
        return Revisions(current, (*others, current))

    async def truncate(self, owner: Object, revisions: Revisions, live: Iterable[str]) -> None:
        """Delete the oldest revisions beyond the owner's history limit, except those in `live`."""
        for one in expired(owner, revisions.all, {meta.name(revisions.current), *live}):
            await delete_if_present(self._client, kinds.CONTROLLER_REVISION, one)

    async def _create(self, owner: Object, revision: Object) -> Object:
        try:
            return await self._client.create(kinds.CONTROLLER_REVISION, revision)
        except AlreadyExists:
            # The existing revision has this template if the cache is only behind, or if it
            # belongs to a deleted namesake. Otherwise the hashes collide.
            name, namespace = meta.name(revision), meta.namespace(revision)
            found = await self._client.get(kinds.CONTROLLER_REVISION, name, namespace)
            if self._hash_label in meta.labels(found) and found.get("data") == revision["data"]:
                return found
            # Upstream hashes the two kinds differently, so namesakes of them do not collide.
            salt = self._kind.kind.encode()
            other = _new(owner, revision["data"], revision["revision"], self._hash_label, salt)
            if self._hash_label not in meta.labels(found) and meta.name(other) != name:
                return await self._create(owner, other)
            status = dict(owner.get("status") or {})
            status["collisionCount"] = (status.get("collisionCount") or 0) + 1
            await self._client.update(self._kind, {**owner, "status": status}, "status")
            raise
