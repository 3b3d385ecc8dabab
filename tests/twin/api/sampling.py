"""Chooses the recorded cases that say most about each field, for the first tier.

A value is the more unusual, the fewer fields accept it. A rule that is too strict first refuses the
most unusual value of its field, and one that is too lax first accepts the most ordinary one.
"""

import functools
import re
from collections import Counter, defaultdict
from collections.abc import Hashable, Sequence
from typing import Any

from tests.twin.api import recording
from tests.twin.api.changes import REMOVED, UNUSUAL
from tests.twin.api.recording import Case

UPDATE_DEPTH = 4
"""In an update, one case stands for all fields whose paths begin with the same so many parts."""


@functools.cache
def telling_cases() -> dict[str, list[Case]]:
    """Return, by specimen, one case for each way in which each field of a kind is answered.

    Further cases are added until each error, warning and cell has appeared once.
    """
    recorded = recording.load().cases
    everything = [case for cases in recorded.values() for case in cases]
    ordinariness = _shares_accepted(everything)
    alike: dict[Hashable, list[Case]] = defaultdict(list)
    for case in everything:
        alike[_lesson(case)].append(case)
    chosen: dict[str, list[Case]] = {specimen: [] for specimen in recorded}
    for cases in alike.values():
        if cases[0].is_accepted:
            unusual = [case for case in cases if _item(case.value) in UNUSUAL["string"]]
            case = min(unusual or cases, key=lambda case: ordinariness[repr(case.value)])
        else:
            case = max(cases, key=lambda case: ordinariness[repr(case.value)])
        chosen[case.specimen].append(case)
    shown = {rule for cases in chosen.values() for case in cases for rule in _rules(case)}
    for case in everything:
        if not shown.issuperset(rules := _rules(case)):
            shown.update(rules)
            chosen[case.specimen].append(case)
    return chosen


def _rules(case: Case) -> list[Hashable]:
    """Return the errors, warnings and cells of an answer, without the values that they quote."""
    kind = case.specimen.partition("/")[0]
    said = [_without_values(text) for text in case.texts]
    return [*said, *((kind, case.mode, _without_values(cell)[:24]) for cell in case.cells)]


@functools.cache
def _without_values(text: str) -> str:
    return re.sub(r'[\w.]*template\.|\{.*|"[^"]*"?|\[[^]]*\]?|-?\d[\w.]*', "", text)


def _shares_accepted(cases: list[Case]) -> dict[str, float]:
    tried = Counter(repr(case.value) for case in cases)
    accepted = Counter(repr(case.value) for case in cases if case.is_accepted)
    return {value: accepted[value] / count for value, count in tried.items()}


def _lesson(case: Case) -> Hashable:
    """Return what the cases have in common of which one is enough.

    All kinds share most rules for metadata, and templates share most of those for pods.
    """
    if not case.path:
        return case.mode, case.specimen
    kind = case.specimen.partition("/")[0]
    field = _field(case.path)
    if re.match(r"metadata\.(?!name$|generation|finalizers$)", field):
        kind = "any"
    if case.mode == "update":  # Formats are tried at creation. What counts here is what may change.
        return case.mode, kind, _field(case.path[:UPDATE_DEPTH]), case.is_accepted
    if in_template := re.search(r"\btemplate\.(spec\.(?!restartPolicy|activeDeadline).*)", field):
        kind = "Pod"
        field = in_template[1]
    return case.mode, kind, field, _sort_of(case.value), case.is_accepted


def _sort_of(value: Any) -> str:
    """Tell apart the values that meet different rules: defaults, each bound, and formats."""
    if value in (REMOVED, None, "", [], {}):
        return "empty"
    if isinstance(value, int):
        return "large" if value > 1 else str(value)
    return "other"


def _item(value: Any) -> Any:
    return value[0] if isinstance(value, list) and value else value


def _field(path: Sequence[str | int]) -> str:
    return ".".join(part for part in path if isinstance(part, str))
