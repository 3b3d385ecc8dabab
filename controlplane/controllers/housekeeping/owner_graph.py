"""The garbage collector's graph of owners and dependents, as the caches show it. Pure.

    deployment d (uid 1)  <-  replica set r (uid 2)  <-  pods p, q (uid 3, 4)

    r is deleted     p and q must be checked, because their owner is absent
    d is deleted     r must be checked; when r is deleted, p and q follow

Only UIDs matter here. `owner_lookup` decides whether a reference points to an existing owner.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from msgspec import Struct

from podling.kube.kinds import Kind
from podling.kube.objects import meta

ORPHAN = "orphan"
FOREGROUND = "foregroundDeletion"
_NONE: frozenset[str] = frozenset()
"""One empty set shared by all nodes, because each would take 216 bytes."""


class Node(Struct, frozen=True):
    """One object in the owner graph, with only the metadata that garbage collection needs."""

    kind: Kind
    key: str
    uid: str
    owners: tuple[str, ...]
    """The UIDs of the object's owners."""
    blocks: frozenset[str]
    """Uids of owners whose foreground deletion the object blocks (`blockOwnerDeletion`)."""
    deleting: bool
    finalizers: frozenset[str]

    @property
    def is_deleting_dependents(self) -> bool:
        return self.deleting and FOREGROUND in self.finalizers


class OwnerGraph:
    """Objects by uid, and the dependents of each uid, whether the owner was seen or not."""

    def __init__(self) -> None:
        self._nodes: dict[str, Node] = {}
        self._uids: dict[tuple[Kind, str], str] = {}
        self._dependents: dict[str, set[str]] = {}
        self.revision = 0
        """The highest revision of all objects that were observed."""

    def __len__(self) -> int:
        return len(self._nodes)

    def get(self, uid: str) -> Node | None:
        return self._nodes.get(uid)

    def dependents(self, uid: str) -> Iterator[Node]:
        """Yield the objects that name this UID as an owner, ordered by UID."""
        for dependent in sorted(self._dependents.get(uid, ())):
            yield self._nodes[dependent]

    def blocking(self, uid: str) -> list[Node]:
        """Return the dependents that block an object's foreground deletion.

        A dependent in another namespace than its owner does not count.
        """
        namespace = meta.split_key(self._nodes[uid].key)[0]
        return [
            dependent
            for dependent in self.dependents(uid)
            if uid in dependent.blocks
            and (not namespace or meta.split_key(dependent.key)[0] in ("", namespace))
        ]

    def observe(self, kind: Kind, key: str, obj: Mapping[str, Any] | None) -> set[str]:
        """Update the graph for an object (None if it is gone), and return the UIDs that must be
        checked.
        """
        before = self._nodes.get(self._uids.get((kind, key), ""))
        affected: set[str] = set()
        if before is not None and (obj is None or meta.uid(obj) != before.uid):
            self._drop(before)
            affected |= self._dependents.get(before.uid, set())
            # An owner in foreground deletion now has one dependent less to wait for.
            affected |= set(before.owners)
            before = None
        if obj is not None:
            self.revision = max(self.revision, revision_of(obj))
            node = _node(kind, key, obj)
            if node != before:
                self._put(node, before)
                affected |= self._concerned(node, before)
        return affected and {uid for uid in affected if uid in self._nodes}

    def _concerned(self, node: Node, before: Node | None) -> set[str]:
        concerned = set()
        # As upstream, a new dependent of an owner in foreground deletion waits for the owner's next
        # check. A StatefulSet would otherwise create its ControllerRevision again at every sync.
        waits = before is None and all(
            uid in self._nodes and self._nodes[uid].is_deleting_dependents for uid in node.owners
        )
        if (node.owners and not waits) or (
            node.deleting and {ORPHAN, FOREGROUND} & node.finalizers
        ):
            concerned.add(node.uid)
        if before is not None and (before.owners, before.blocks) != (node.owners, node.blocks):
            concerned |= set(before.owners)
        if node.is_deleting_dependents:
            concerned |= self._dependents.get(node.uid, set())
        return concerned

    def _put(self, node: Node, before: Node | None) -> None:
        if before is not None:
            self._unlink(before)
        self._nodes[node.uid] = node
        self._uids[node.kind, node.key] = node.uid
        for owner in node.owners:
            self._dependents.setdefault(owner, set()).add(node.uid)

    def _drop(self, node: Node) -> None:
        self._unlink(node)
        del self._nodes[node.uid]
        del self._uids[node.kind, node.key]

    def _unlink(self, node: Node) -> None:
        for owner in node.owners:
            siblings = self._dependents.get(owner)
            if siblings is not None:
                siblings.discard(node.uid)
                if not siblings:
                    del self._dependents[owner]


def _node(kind: Kind, key: str, obj: Mapping[str, Any]) -> Node:
    owners, blocks = [], []
    for reference in meta.owner_references(obj):
        owners.append(reference.get("uid", ""))
        if reference.get("blockOwnerDeletion"):
            blocks.append(owners[-1])
    finalizers = meta.finalizers(obj)
    return Node(
        kind=kind,
        key=key,
        uid=meta.uid(obj),
        owners=tuple(owners),
        blocks=frozenset(blocks) or _NONE,
        deleting=meta.is_deleting(obj),
        finalizers=frozenset(finalizers) or _NONE,
    )


def revision_of(obj: Mapping[str, Any]) -> int:
    """Return an object's resourceVersion, or 0 if an aggregated server's is not a number."""
    text = meta.resource_version(obj)
    return int(text) if text.isdecimal() else 0
