"""Who owns whom, with only those facts about each object that the page shows. Pure."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from podling.diagnosis import owner_summary, pod_summary
from podling.diagnosis.owner_summary import State
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object


class Owner(NamedTuple):
    """An owner reference."""

    uid: str
    api: str
    kind: str
    name: str


@dataclass(frozen=True, slots=True)
class Item:
    """One object in the tree."""

    uid: str
    api: str
    kind: str
    namespace: str
    name: str
    state: State
    owner: Owner | None = None
    created: str = ""
    detail: str = ""
    words: str = ""
    """What a search looks at, in lower case."""
    is_pod: bool = False
    is_control_plane: bool = False


def item_of(obj: Object, warning: Object | None = None, now: float | None = None) -> Item:
    """Return an object's item. The other arguments are as for `owner_summary.state`."""
    api, kind, name = obj["apiVersion"], obj["kind"], meta.name(obj)
    state, is_pod = owner_summary.state(obj, warning, now), (api, kind) == ("v1", "Pod")
    revision = meta.annotations(obj).get(owner_summary.REVISION, "")[:10]
    detail = revision and f"revision {revision}"
    if is_pod:
        count = pod_state.restarts(obj)
        restarts = f"{count} restart{'s' * (count != 1)}" if count else ""
        detail = ", ".join(filter(None, (pod_state.node_name(obj), restarts)))
    labels = (f"{key}={value}" for key, value in meta.labels(obj).items())
    words = " ".join((f"{kind}/{name}", state.summary.label, detail, *labels)).lower()
    created = meta.metadata(obj).get("creationTimestamp", "")
    identity = (meta.uid(obj), api, kind, meta.namespace(obj), name)
    is_control_plane = is_pod and pod_summary.is_control_plane(obj)
    return Item(*identity, state, _owner(obj), created, detail, words, is_pod, is_control_plane)


def _owner(obj: Object) -> Owner | None:
    found = meta.controller_of(obj) or next(iter(meta.owner_references(obj)), None)
    return Owner(found["uid"], found["apiVersion"], found["kind"], found["name"]) if found else None


class Tree:
    """Items by UID. An item's owner need not be among them."""

    def __init__(self) -> None:
        self.items: dict[str, Item] = {}
        self.children: dict[str, dict[str, Item]] = {}
        """The items that name each UID as their owner."""
        self.owner_kinds: Counter[tuple[str, str]] = Counter()
        """How often each apiVersion and kind is named as an owner."""
        self.version = 0
        """Rises with every change that could be seen."""

    def put(self, item: Item) -> None:
        if self.items.get(item.uid) == item:
            return
        self.remove(item.uid)
        self.items[item.uid] = item
        self.version += 1
        if item.owner:
            self.children.setdefault(item.owner.uid, {})[item.uid] = item
            self.owner_kinds[item.owner.api, item.owner.kind] += 1

    def remove(self, uid: str) -> None:
        item = self.items.pop(uid, None)
        if item is None:
            return
        self.version += 1
        if owner := item.owner:
            del self.children[owner.uid][uid]
            if not self.children[owner.uid]:
                del self.children[owner.uid]
            self.owner_kinds[owner.api, owner.kind] -= 1
            if not self.owner_kinds[owner.api, owner.kind]:
                del self.owner_kinds[owner.api, owner.kind]

    def pods(self, uid: str) -> Iterator[Item]:
        """Yield the pod with this UID, or all pods below the owner with it."""
        waiting, seen = [uid], {uid}
        while waiting:
            each = waiting.pop()
            if (item := self.items.get(each)) and item.is_pod:
                yield item
            if below := self.children.get(each):
                waiting += below.keys() - seen
                seen.update(below)
