"""The comparison of two states of a cluster, as data, as text and as JSON. Pure."""

import dataclasses
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from textwrap import indent
from typing import TYPE_CHECKING, Any

from podling.kube.objects.meta import Object
from podling.tools.preview import objects, remarks
from podling.tools.preview.objects import ObjectChange
from podling.tools.preview.pods import PodChange, PodChanges
from podling.tools.preview.secrecy import Secrecy
from podling.tools.preview.state import Key, State

NAMES_MAX = 10


class Report:
    """What a change does to a cluster. It has no value of a Secret, and `str` makes it readable."""

    objects: list[ObjectChange]
    """The objects that are created, changed, recreated or deleted."""
    pods: list[PodChange]
    """The pods that are replaced, restarted, deleted or added."""
    interrupted: list[PodChange]
    """Those of `pods` that were running before: all but the added ones."""
    warnings: list[str]
    """New pods that cannot start, and old ones that stay although what they use has changed."""
    not_imitated: list[str]
    """What a copy of the cluster could not do. It is empty for a test's own cluster."""

    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> Any:
            """Reject access inside the block, where an empty report would pass any assertion."""
            if name in Report.__annotations__:
                raise AttributeError(f"the report has its {name} only after the `with` block")
            return object.__getattribute__(self, name)

    def fill(self, before: State, after: State, secrecy: Secrecy | None = None) -> None:
        """Compare two states. `secrecy` may know more Secrets than they have."""
        secrecy = secrecy or Secrecy()
        secrecy.learn(before, after)
        pods = PodChanges(before, after, secrecy)
        self.objects = list(objects.changes(before, after, secrecy))
        self.pods = list(pods)
        self.interrupted = [pod for pod in self.pods if pod.action != "added"]
        self.warnings = secrecy.hide(list(dict.fromkeys(remarks.warnings(before, after, pods))))
        self.not_imitated = []

    def to_json(self) -> Object:
        return {
            "objects": [_as_json(each, "object") for each in self.objects],
            "pods": [_as_json(each, "workload") for each in self.pods],
            "warnings": self.warnings,
            "notImitated": self.not_imitated,
        }

    def __str__(self) -> str:
        sections = {
            "Objects": [
                _item(f"{each.action} {each.object}", map(str, each.fields))
                for each in self.objects
            ],
            "Pods": list(self._pod_items()),
            "Warnings": self.warnings,
            "Not imitated": self.not_imitated,
        }
        parts = [_item(f"{title}:", items) for title, items in sections.items() if items]
        summary = f"Objects: {_tally(self.objects)}. Pods: {_tally(self.pods)}."
        return "\n\n".join([*parts, summary])

    def _pod_items(self) -> Iterator[str]:
        names: dict[tuple[Key, str, tuple[str, ...]], list[str]] = defaultdict(list)
        for pod in self.pods:
            causes = tuple(map(str, pod.fields)) or (pod.reason,)
            names[pod.workload, pod.action, causes].append(pod.name)
        for (workload, action, causes), pods in names.items():
            shown = ", ".join(pods[:NAMES_MAX]) + ", ..." * (len(pods) > NAMES_MAX)
            title = f"{workload}: {remarks.counted(len(pods), 'pod')} {action} ({shown})"
            yield _item(title, (f"because {cause}" for cause in causes))


def _item(title: str, details: Iterable[str]) -> str:
    return "\n".join([title, *(indent(each, "  ") for each in details)])


def _tally(changes: Iterable[ObjectChange | PodChange]) -> str:
    counts = Counter(each.action for each in changes)
    return ", ".join(f"{counts[action]} {action}" for action in sorted(counts)) or "no change"


def _as_json(change: ObjectChange | PodChange, key: str) -> Object:
    return dataclasses.asdict(change) | {key: getattr(change, key)._asdict()}
