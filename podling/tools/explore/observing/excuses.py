"""Tells an operator's records of its work from the results of that work. Pure.

A correct operator reaches the same result in every run, but by different ways, and it may write
down which one it took. Where no structure shows that, only a field's name does. The reference lists
these names, and a report lists the fields that they have let pass.
"""

import re

from podling.tools.explore.observing.fields import Fields, Key, Path, words

_COUNTER = re.compile(
    r"\b(attempts?|(re)?tries|generation|resource version|counter|restarts|failures|errors"
    r"|reconciles|reconciliations|syncs|updates"
    r"|(retry|restart|failure|error|reconcile|sync) count)$"
)
"""A fault makes an operator try more often."""
_HISTORY = re.compile(
    r"\b(history|events|transitions|duration|elapsed|uptime)\b|^previous\b"
    r"|\blast (\w+ )?(error|failure|action|operation|event|applied|handled)\b"
)
_PASSING = re.compile(r"degraded|stalled|error|fail|progress|reconciling|updating|upgrading|scal")
"""The types of conditions for which False means that nothing is going on."""
_WORDING = re.compile(r"\b(message|msg|reason|description)$")
_ALLOCATED = ("nodePort", "healthCheckNodePort", "nodeName", "volume.kubernetes.io/selected-node")


def is_revision(key: Key, values: Fields) -> bool:
    """Return whether an object only keeps a template for a rollback."""
    is_empty = key.kind == "ReplicaSet" and values.get(("spec", "replicas")) == 0
    return is_empty or key.kind == "ControllerRevision"


def by_structure(path: Path, expected: Fields, actual: Fields) -> bool:
    """Return whether two versions of an object mean the same although this field differs."""
    if path[-1] in _ALLOCATED or path[:2] == ("status", "loadBalancer"):
        return path in expected and path in actual
    # Only one run has had a reason to note a time, or to withdraw something.
    is_new_time = path not in expected and actual[path] == "<time>"
    if path[0] != "status":
        return is_new_time and path[-3:-2] == ("metadata",)
    if is_new_time or (path not in expected and not actual[path]):
        return True
    if expected.get(path) == "<outdated>" and path in actual:
        return True  # Only this run has had a reason to look at it again.
    status = (*path[:-1], "status")
    if path[-1] in ("reason", "message") and status in expected:  # A condition's status decides.
        return bool(expected[status] == actual.get(status))
    return _is_moved(path, expected, actual)


def by_name(path: Path, expected: Fields, actual: Fields) -> bool:
    """Return whether the name of a field says that it records the way, and not the result."""
    is_metadata = path[-3:-2] == ("metadata",)
    if path[0] != "status" and not is_metadata:
        return False
    name = _name(path)
    if _COUNTER.search(name):
        return all(str(each.get(path, 0)).isdigit() for each in (expected, actual))
    if is_metadata:
        return path[-2] == "annotations" and bool(_HISTORY.search(name))
    statuses = {each.get((*path[:-1], "status")) for each in (expected, actual)}
    if statuses == {None, "False"}:
        return bool(_PASSING.search("".join(path[-2:-1]).lower()))
    if _WORDING.search(name) and statuses == {None}:
        return any(each[0] == "status" for each in actual)
    if expected.get(path) == "<time>" and name.startswith("last "):
        return True
    return any(_HISTORY.search(words(part)) for part in path if not part.startswith("["))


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
