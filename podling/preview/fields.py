"""The fields in which two objects differ, with their old and new values. Pure."""

import difflib
import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from podling.kube.objects.meta import Object

VALUE_MAX = 200
LINES_MAX = 20


@dataclass(frozen=True, slots=True)
class Field:
    """One difference. A value is None on the side that lacks the field."""

    path: str
    """Such as `spec.template.spec.containers[web].image`."""
    old: Any
    new: Any

    def __str__(self) -> str:
        if not all(isinstance(each, str) and "\n" in each for each in (self.old, self.new)):
            return f"{self.path}: {_shown(self.old)} -> {_shown(self.new)}"
        patch = list(difflib.unified_diff(self.old.split("\n"), self.new.split("\n"), n=0))[2:]
        lines = [f"{line[0]} {_shown(line[1:])}" for line in patch if not line.startswith("@@")]
        lines = lines or ["(only in hidden values)"]
        more = ["..."] if len(lines) > LINES_MAX else []
        return "\n  ".join([f"{self.path}:", *lines[:LINES_MAX], *more])


def compare(old: Any, new: Any, path: str = "") -> Iterator[Field]:
    """Yield the differences. Items that have names, such as containers, are matched by name."""
    if old == new:
        return
    before, after = _by_name(old), _by_name(new)
    if isinstance(old, dict | None) and isinstance(new, dict | None) and (old or new):
        old, new = old or {}, new or {}
        for key in {**old, **new}:
            yield from compare(old.get(key), new.get(key), f"{path}.{key}" if path else key)
    elif before is not None and after is not None:
        for name in {**before, **after}:
            if name in before and name in after:
                yield from compare(before[name], after[name], f"{path}[{name}]")
            else:
                yield Field(f"{path}[{name}]", before.get(name), after.get(name))
        # Another order of the same variables is enough to replace a pod.
        if [name for name in before if name in after] != [name for name in after if name in before]:
            yield Field(f"{path}[*].name", list(before), list(after))
    else:
        yield Field(path, old, new)


def _by_name(items: Any) -> dict[str, Object] | None:
    """Return the items of a list by their names, or None unless each has a name of its own."""
    if not isinstance(items, list):
        return {} if items is None else None
    named = {str(each["name"]): each for each in items if isinstance(each, dict) and "name" in each}
    return named if len(named) == len(items) else None


def _shown(value: Any) -> str:
    text = "(none)" if value is None else json.dumps(value, ensure_ascii=False)
    return text if len(text) <= VALUE_MAX else f"{text[:VALUE_MAX]}..."
