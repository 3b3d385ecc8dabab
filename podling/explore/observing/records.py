"""Tells an operator's records of its work from the results of that work. Pure.

A correct operator reaches the same result in every run, but by different ways, and it may write
down which one it took. Only conventions of naming show that, since no schema does.
"""

import re

from podling.explore.observing.fields import Fields, Key, Path, words

FAILURE = re.compile(
    r"(?<!no )(?<!no)(fail|error)|invalid|unsupported|immutable|forbidden|refus|reject|cannot"
    r"|not ?(supported|allowed|found)|unable",
    re.IGNORECASE,
)
_COUNTER = re.compile(
    r"\b(attempts?|(re)?tries|generation|revision|resource version|epoch|serial|sequence|counter"
    r"|restarts|failures|errors|reconciles|reconciliations|syncs|updates|runs|passes|times)\b"
    r"|\b(retry|restart|failure|error|reconcil\w+|sync|update|change|run|collision) count\b"
)
_HISTORY = re.compile(
    r"\b(history|events|log|transitions|attempts|revisions|previous|initial|original)\b"
    r"|\b(duration|elapsed|uptime)\b|\blast (\w+ )?(error|failure|action|operation|event)\b"
)
_APPLIED = re.compile(r"\blast (applied|handled)\b|\b(touch dummy|kopf managed)$")
_LATER_HANDLER = re.compile(r"(\w+_)?(update|resume|change)d?(_\w+)?|\w+/spec\b.*")
_FIRST_HANDLER = re.compile(r"(\w+_)?created?(_\w+)?")
_PASSING = re.compile(r"degraded|stalled|error|fail|progress|reconciling|updating|upgrading|scal")
"""The types of conditions for which False means that nothing is going on."""
_WORDING = re.compile(r"\b(message|msg|reason|description)$")
_ALLOCATED = ("nodePort", "healthCheckNodePort", "nodeName", "volume.kubernetes.io/selected-node")


def is_revision(key: Key, values: Fields) -> bool:
    """Return whether an object only keeps a template for a rollback."""
    is_empty = key.kind == "ReplicaSet" and values.get(("spec", "replicas")) == 0
    return is_empty or key.kind == "ControllerRevision"


def explain(path: Path, expected: Fields, actual: Fields) -> bool:
    """Return whether two versions of an object may differ in this field, and both be right."""
    if path[-1] in _ALLOCATED or path[:2] == ("status", "loadBalancer"):
        return path in expected and path in actual
    if path[0] == "status":
        rules = _is_tally, _is_history, _is_handler_result, _is_wording, _is_all_clear, _is_moved
        return any(rule(path, expected, actual) for rule in rules)
    if path[-3:-1] == ("metadata", "annotations"):
        name = _name(path)
        if _HISTORY.search(name) or _APPLIED.search(name):
            return True
    return path[-3:-2] == ("metadata",) and _is_tally(path, expected, actual)


def _is_tally(path: Path, expected: Fields, actual: Fields) -> bool:
    """Return whether the field says how often something has happened, or when it did once more."""
    if path not in expected and actual[path] == "<time>":
        return True
    is_number = all(str(each.get(path, 0)).isdigit() for each in (expected, actual))
    return is_number and bool(_COUNTER.search(_name(path)))


def _is_history(path: Path, expected: Fields, actual: Fields) -> bool:
    if expected.get(path) == "<outdated>" and path in actual:
        return True  # Only this run has had a reason to look at it again.
    if expected.get(path) == "<time>" and path[-1].startswith("last"):
        return True
    return any(_HISTORY.search(words(part)) for part in path if not part.startswith("["))


def _is_handler_result(path: Path, expected: Fields, actual: Fields) -> bool:
    """kopf stores a result under its handler's name, and which handlers run depends on timing."""
    name = "".join(path[1:2])
    if _FIRST_HANDLER.fullmatch(name):
        return path in actual
    return bool(_LATER_HANDLER.fullmatch(name))


def _is_wording(path: Path, expected: Fields, actual: Fields) -> bool:
    """A text counts only if it tells of a failure, and has no condition that speaks for it."""
    if not _WORDING.search(_name(path)):
        return False
    status = (*path[:-1], "status")
    if status in expected and expected[status] == actual.get(status):
        return True
    had_failed, has_failed = (
        path in each and bool(FAILURE.search(f"{path[-1]} {each[path]}"))
        for each in (expected, actual)
    )
    return had_failed == has_failed and any(at[0] == "status" for at in actual)


def _is_all_clear(path: Path, expected: Fields, actual: Fields) -> bool:
    """Return whether one run has withdrawn something that the other has never had to say."""
    if path not in expected and not actual[path]:
        return True
    statuses = {each.get((*path[:-1], "status")) for each in (expected, actual)}
    return statuses == {None, "False"} and bool(_PASSING.search("".join(path[-2:-1]).lower()))


def _is_moved(path: Path, expected: Fields, actual: Fields) -> bool:
    """Return whether the field is in a list that has the same items in another order."""
    lists = (path[:depth] for depth, part in enumerate(path) if re.fullmatch(r"\[\d+\]", part))
    return any(_items(expected, each) == _items(actual, each) for each in lists)


def _items(values: Fields, parent: Path) -> list[list[str]]:
    items: dict[Path, list[str]] = {}
    depth = len(parent) + 1
    for path, value in values.items():
        if path[: len(parent)] == parent:
            items.setdefault(path[:depth], []).append(f"{path[depth:]}={value}")
    return sorted(map(sorted, items.values()))


def _name(path: Path) -> str:
    return words(path[-1].rpartition("/")[2])
