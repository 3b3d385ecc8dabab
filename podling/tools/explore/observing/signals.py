"""Extracts signals from a custom object's status: its conditions, phase and error fields. Pure."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from podling.kube.objects.comparison import dotted
from podling.tools.explore.observing.fields import Fields, Key, Path, is_built_in, words

_ERROR_FIELD = re.compile(r"\b(error|failure)s?\b")
SUMMARIES = ("phase", "state", "status", "conditions")
_ALARM = re.compile(
    r"\[((Ready|Available|Synced|\w*Success)\]False|(Failed|Degraded|Stalled)\]True)"
)
"""Matches the conditions that indicate a failure for any operator."""


class Signal(NamedTuple):
    """A status value or Warning Event. It indicates trouble if it is an alarm or is unexpected."""

    text: str
    """A description without the object's name, so that it is equal for a second object."""
    is_alarm: bool


def is_state(path: Path) -> bool:
    """Return whether a field is a phase, a state, or the status of a condition."""
    return path[:1] == ("status",) and path[-1] in SUMMARIES


def of(key: Key, values: Fields) -> Iterator[Signal]:
    for path, value in () if is_built_in(key.group) else values.items():
        if path[0] != "status" or not value or not isinstance(value, str | list):
            continue
        text = f"{key.kind} has {dotted(path)}: {value}"
        if path[-3:-2] == ("conditions",) and path[-1] == "status":
            # False stands for "not yet" as well as for "never", which only the reason tells apart.
            if value == "False" and (reason := values.get((*path[:-1], "reason"))):
                text += f" ({reason})"
            yield Signal(text, bool(_ALARM.fullmatch(f"{path[-2]}{value}")))
        elif _ERROR_FIELD.search(words(path[-1])):
            yield Signal(text, True)
        elif len(path) == 2 and path[-1] in SUMMARIES:
            yield Signal(text, str(value).lower() in ("failed", "error"))
