"""The fields in which two objects differ, with their old and new values. Pure."""

import difflib
import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from podling.kube.objects import comparison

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
            return f"{self.path}: {_format_value(self.old)} -> {_format_value(self.new)}"
        patch = list(difflib.unified_diff(self.old.split("\n"), self.new.split("\n"), n=0))[2:]
        lines = [
            f"{line[0]} {_format_value(line[1:])}" for line in patch if not line.startswith("@@")
        ]
        lines = lines or ["(only in hidden values)"]
        more = ["..."] if len(lines) > LINES_MAX else []
        return "\n  ".join([f"{self.path}:", *lines[:LINES_MAX], *more])


def compare(old: Any, new: Any, path: str = "") -> Iterator[Field]:
    """Yield the differences. Items that have names, such as containers, are matched by name."""
    for at, before, after in comparison.changes(
        old, new, comparison.by_name, (path,) if path else ()
    ):
        yield Field(comparison.dotted(at), before, after)


def _format_value(value: Any) -> str:
    text = "(none)" if value is None else json.dumps(value, ensure_ascii=False)
    return text if len(text) <= VALUE_MAX else f"{text[:VALUE_MAX]}..."
