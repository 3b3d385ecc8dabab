"""Filters, collapses and pages the tree into the few rows that the page shows. Pure."""

from collections import Counter
from collections.abc import Container, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final, Self

from podling.diagnosis.owner_summary import UNKNOWN, State
from podling.diagnosis.pod_summary import CRASHING, OUT_OF_MEMORY, Summary
from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.tools.ui.views.workloads.tree import Item, Tree

PAGE: Final = 50
"""Top-level rows per page."""
CHILDREN: Final = 10
"""Rows shown below an owner, until more are asked for."""
ROWS_MAX: Final = 600
"""Beyond this many rows, owners stay collapsed."""
FEW: Final = 6
"""Up to this many top-level owners are expanded from the start."""
DEPTH_MAX: Final = 16
_TROUBLE: Final = ("bad", "warning")
_TOTALS: Final = {"good": "running", "busy": "changing", "warning": "held up", "bad": "failing"}
"""What the page calls the pods of each tone."""
_URGENCY: Final = {"bad": 0, "warning": 1, "busy": 2, "idle": 3, "good": 3}


@dataclass(frozen=True, slots=True)
class Selection:
    """What the user wants to see."""

    namespace: str = ""
    search: tuple[str, ...] = ()
    only_problems: bool = False
    page: int = 0
    shown: Mapping[str, int] = field(default_factory=dict)
    """How many children to show of the owners that the user has expanded or collapsed, by UID."""

    @classmethod
    def parse(cls, parameters: Mapping[str, str]) -> Self:
        """Raises ValueError."""
        pairs = (each.rpartition(":") for each in parameters.get("shown", "").split())
        return cls(
            parameters.get("namespace", ""),
            tuple(parameters.get("search", "").lower().split()[:8]),
            bool(parameters.get("problems")),
            max(0, int(parameters.get("page") or 0)),
            {uid: max(0, int(count)) for uid, _, count in pairs},
        )


@dataclass(slots=True)
class _Branch:
    item: Item
    children: list[Self]
    """Those that pass the filters."""
    cause: Item | None
    """The item at or below this one whose sentence best explains what is wrong."""
    is_kept: bool = True


def picture(tree: Tree, selection: Selection) -> Object:
    """Return one page of rows, with the totals of the chosen namespace."""
    found = _found(tree, selection)
    roots = sorted(
        (root for root in _BranchBuilder(tree, selection, found).roots() if root.is_kept),
        key=lambda root: (root.item.namespace, root.item.name, root.item.kind),
    )
    page = min(selection.page, max(0, len(roots) - 1) // PAGE)
    rows: list[Object] = []
    for root in roots[page * PAGE :][:PAGE]:
        is_open = len(roots) <= FEW or (found is not None and root.item.uid not in found)
        _add_rows(rows, root, 1, selection, is_open=is_open)
    items, wanted = tree.items.values(), selection.namespace
    # Without the control plane, the total is that of the view Cluster.
    pods = (
        item
        for item in items
        if item.is_pod and (item.namespace == wanted if wanted else not item.is_control_plane)
    )
    return {
        "rows": rows,
        "page": page,
        "pageSize": PAGE,
        "total": len(roots),
        "pods": Counter(pod.state.summary.tone for pod in pods),
        "namespaces": sorted({item.namespace for item in items} - {""}),
    }


class _BranchBuilder:
    """Builds the tree's branches. It visits each item once, even if ownership has a cycle."""

    def __init__(self, tree: Tree, selection: Selection, found: Container[str] | None) -> None:
        """`found` has the UIDs that match the search, if there is one."""
        self.branches: list[_Branch] = []
        self._found = found
        self._tree = tree
        self._selection = selection
        wanted = ("", selection.namespace)
        self._left = {
            uid: item
            for uid, item in tree.items.items()
            if not selection.namespace or item.namespace in wanted
        }

    def roots(self) -> Iterator[_Branch]:
        for item in list(self._left.values()):
            if item.uid not in self._left or (item.owner and item.owner.uid in self._left):
                continue
            if item.owner and item.owner.uid not in self._tree.items:
                yield self._grow(_placeholder(item), 1)
            else:
                yield self._grow(item, 1)
        while self._left:
            yield self._grow(next(iter(self._left.values())), 1)

    def _grow(self, item: Item, depth: int, *, is_found: bool = False) -> _Branch:
        self._left.pop(item.uid, None)
        is_found = is_found or self._found is None or item.uid in self._found
        summary = item.state.summary
        branch = _Branch(item, [], item if summary.sentence else None)
        is_needed = item.is_pod or kinds.find_kind(item.api, item.kind) is not None
        below = self._tree.children.get(item.uid) if depth < DEPTH_MAX else None
        for child in below.values() if below else ():
            if child.uid not in self._left:
                continue
            grown = self._grow(child, depth + 1, is_found=is_found)
            if grown.is_kept:
                branch.children.append(grown)
            if grown.cause and (not branch.cause or _rank(grown.cause) < _rank(branch.cause)):
                branch.cause = grown.cause
        if summary.label == "Completed":
            branch.cause = None  # The failed attempts of a Job that has succeeded are no problem.
        is_asked_for = self._selection.namespace or self._selection.search
        is_noise = self._selection.only_problems or (item.is_control_plane and not is_asked_for)
        is_noise = is_noise or (depth > 1 and _is_retired(item) and not self._selection.search)
        is_wanted = summary.tone in _TROUBLE or not is_noise
        branch.is_kept = bool(branch.children) or (is_needed and is_found and is_wanted)
        self.branches.append(branch)
        return branch


def _is_retired(item: Item) -> bool:
    """Whether it is a ReplicaSet that wants no pods, as a Deployment keeps for its rollbacks."""
    return item.kind == kinds.REPLICA_SET.kind and item.state.summary.tone == "idle"


def _placeholder(child: Item) -> Item:
    """Return a placeholder for an owner that is deleted or not watched."""
    assert child.owner is not None
    uid, api, kind, name = child.owner
    known = kinds.find_kind(api, kind)
    namespace = child.namespace if known is None or known.namespaced else ""
    return Item(uid, api, kind, namespace, name, State(UNKNOWN), words=f"{kind}/{name}".lower())


def _found(tree: Tree, selection: Selection) -> set[str] | None:
    """Search what the rows show. The state of an owner depends on its pods."""
    if not selection.search:
        return None
    builder, found = _BranchBuilder(tree, Selection(selection.namespace), None), set()
    for _root in builder.roots():
        while builder.branches:
            branch = builder.branches.pop()
            item, (tone, label, _) = branch.item, _shown(branch)[0]
            total = _TOTALS.get(tone, tone) if item.is_pod else ""
            text = f"{item.words} {item.namespace} {label.lower()} {total}"
            if all(word in text for word in selection.search):
                found.add(item.uid)
    return found


def _rank(cause: Item) -> tuple[int, bool, str]:
    return _URGENCY[cause.state.summary.tone], not cause.is_pod, cause.name


def _add_rows(
    rows: list[Object], branch: _Branch, level: int, selection: Selection, *, is_open: bool
) -> None:
    count = selection.shown.get(branch.item.uid, CHILDREN if is_open else 0)
    count = min(count, len(branch.children), max(0, ROWS_MAX - len(rows)))
    rows.append(_row(branch, level, count))
    if not count:
        return
    done = 0
    for child in _ordered(branch.children)[:count]:
        _add_rows(rows, child, level + 1, selection, is_open=True)
        done += 1
        if len(rows) >= ROWS_MAX:
            break
    if more := len(branch.children) - done:
        more_row = {"more": more, "shown": done, "isFull": len(rows) >= ROWS_MAX}
        rows.append({"uid": branch.item.uid, "level": level + 1, **more_row})


def _ordered(children: list[_Branch]) -> list[_Branch]:
    """Sort owners first, the newest on top, and then pods, the unhealthy ones on top."""
    owners = [each for each in children if not each.item.is_pod]
    owners.sort(key=lambda each: (bool(each.children), each.item.created, each.item.detail))
    pods = [each for each in children if each.item.is_pod]
    pods.sort(key=lambda pod: (pod.item.state.summary.tone not in _TROUBLE, pod.item.name))
    return owners[::-1] + pods


def _shown(branch: _Branch) -> tuple[Summary, str]:
    """Return the state of a row, and the name of the item below it that its sentence is about."""
    (summary, progress), cause = branch.item.state, branch.cause
    if cause is None or cause is branch.item:
        return summary, ""
    worst = cause.state.summary
    if worst.tone in _TROUBLE and (summary.tone == "busy" or not summary.label):
        is_scaling = summary.label in ("", "Scaling")
        summary = Summary("warning", "Degraded" if is_scaling else summary.label)
        if is_scaling and progress and not progress.done:
            summary = Summary("bad", "None ready")
    elif summary.tone == "good" and worst.label in (CRASHING, OUT_OF_MEMORY):
        summary = Summary("warning", "Degraded")  # Its pod is ready between two crashes.
    if worst.tone == "busy" and summary.tone == "good":
        return summary, ""
    return summary._replace(sentence=worst.sentence), cause.name


def _row(branch: _Branch, level: int, shown: int) -> Object:
    item, progress = branch.item, branch.item.state.progress
    summary, about = _shown(branch)
    return {
        "uid": item.uid,
        "api": item.api,
        "kind": item.kind,
        "ns": item.namespace,
        "name": item.name,
        "level": level,
        "children": len(branch.children),
        "shown": shown,
        "created": item.created,
        "detail": item.detail,
        "progress": progress and progress._asdict(),
        "about": about,
        **summary._asdict(),
    }
