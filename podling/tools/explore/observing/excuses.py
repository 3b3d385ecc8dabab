"""Recognizes the fields that may differ between runs of a correct operator. Pure.

A correct operator always reaches the same result, but it may also record how it got there, in retry
counters, histories and messages. Some of these fields can be recognized by their structure, and the
others only by their names. The reference lists those names, and a report lists the fields that were
accepted because of them.
"""

import re

from podling.tools.explore.observing.fields import Fields, Key, Path, words

_COUNTER = re.compile(
    r"\b(attempts?|(re)?tries|generation|resource version|counter|restarts|failures|errors"
    r"|reconciles|reconciliations|syncs|updates"
    r"|(retry|restart|failure|error|reconcile|sync) count)$"
)
"""Matches the names of counters, which a fault increases by causing retries."""
_HISTORY = re.compile(
    r"\b(history|events|transitions|duration|elapsed|uptime)\b|^previous\b"
    r"|\blast (\w+ )?(error|failure|action|operation|event|applied|handled)\b"
)
_TRANSIENT_CONDITION = re.compile(
    r"degraded|stalled|error|fail|progress|reconciling|updating|upgrading|scal"
)
"""Matches the condition types for which False means the same as an absent condition."""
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
    # Accept a timestamp, or a cleared status field, that only this run has written.
    is_new_time = path not in expected and actual[path] == "<time>"
    if path[0] != "status":
        return is_new_time and path[-3:-2] == ("metadata",)
    if is_new_time or (path not in expected and not actual[path]):
        return True
    if expected.get(path) == "<outdated>" and path in actual:
        # The fault may have caused an extra reconcile, which updates observedGeneration.
        return True
    status = (*path[:-1], "status")
    if path[-1] in ("reason", "message") and status in expected:  # A condition's status decides.
        return bool(expected[status] == actual.get(status))
    return _is_reordered(path, expected, actual)


def by_name(path: Path, expected: Fields, actual: Fields) -> bool:
    """Return whether a field's name marks it as a counter, history or message that may differ."""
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
        return bool(_TRANSIENT_CONDITION.search("".join(path[-2:-1]).lower()))
    if _WORDING.search(name) and statuses == {None}:
        return any(each[0] == "status" for each in actual)
    if expected.get(path) == "<time>" and name.startswith("last "):
        return True
    return any(_HISTORY.search(words(part)) for part in path if not part.startswith("["))


def _is_reordered(path: Path, expected: Fields, actual: Fields) -> bool:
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
