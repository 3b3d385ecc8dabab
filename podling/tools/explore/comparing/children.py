"""Analyzes the child objects that an operator creates for one custom object. Pure."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any

from podling.kube.objects.comparison import dotted
from podling.tools.explore.observing import excuses
from podling.tools.explore.observing.fields import READY, Fields, Key, Path, is_built_in
from podling.tools.explore.observing.states import CLAIM, STORES, Difference, Objects, Place

DATA = (*STORES, "PersistentVolume", "VolumeSnapshot", "Namespace")
"""The kinds that hold irreplaceable data. An operator may keep them after deleting their owner."""
_EDITED = (
    r"spec\.replicas",
    r"spec\.(.*\.)?containers\[[^]]*\]\.image",
    r"data\..*|spec\.selector\.(?!match).*|spec\.rules\[0\]\.host|subjects\[[^]]*\]\.name"
    r"|rules\[0\]\.verbs|spec\.(minAvailable|maxUnavailable|maxReplicas)",
)
"""A trial edits the first field that matches each pattern. Only `replicas` has an API default."""


def is_restorable(key: Key, values: Fields) -> bool:
    """Return whether a child can safely be recreated, unlike stored data or a finished Job."""
    is_finished = values.get(("status", "phase")) == "Succeeded"
    is_unique = key.kind in (CLAIM, "PersistentVolume", "Namespace", "Job")
    return not (is_finished or is_unique or excuses.is_revision(key, values))


def editable_paths(key: Key, values: Fields, owner: Fields) -> Iterator[Path]:
    """Yield a few fields that the operator has set, and that the API lets others change."""
    counts = [value for path, value in owner.items() if path[0] == "spec" and type(value) is int]
    for pattern in _EDITED if is_built_in(key.group) else (r"spec\.[^.\[]*",):
        path = next((each for each in values if re.fullmatch(pattern, dotted(each))), None)
        # Replicas that the object does not ask for may be left to an autoscaler.
        if path and (path[-1] != "replicas" or values[path] in counts):
            yield path


def is_made_for(owner: Key, key: Key, values: Fields) -> bool:
    """Return whether a child mentions its owner's name. If not, several owners may share it."""
    name = re.compile(rf"(?<![a-z0-9]){re.escape(owner.name)}(?![a-z0-9])")
    return any(name.search(str(each)) for each in (key.name, *values.values()))


def count_by_kind(children: Mapping[Key, Fields]) -> Counter[str]:
    """Count the children and their Ready pods by kind, regardless of their names."""
    counts: Counter[str] = Counter()
    for key, values in children.items():
        counts[key.kind] += 1
        counts[f"Ready pod of a {key.kind}"] += sum(values.get(each, 0) for each in READY)
    return counts


def takeover_differences(
    before: Mapping[Key, Fields], now: Objects, first: Key, second: Key
) -> list[Difference]:
    """Return how the children of `first` were deleted, or changed to refer to `second`."""
    found = []
    for key, values in before.items():
        after = now.get(key)
        if after is None:
            found.append(Difference(Place(key, ()), "missing", has_existed=True))
            continue
        if key.kind.endswith("RoleBinding") and set(_subjects(values)) - set(_subjects(after)):
            place = Place(key, ("subjects",))
            found.append(Difference(place, "different", _subjects(values), _subjects(after)))
            continue
        for path, old in values.items():
            new = after.get(path)
            renamed = str(old).replace(first.name, second.name)
            moved = str(old).replace(first.namespace, second.namespace)
            is_owner = path[:2] == ("metadata", "ownerReferences") and path[-1] in ("name", "uid")
            # List items with equal names are keyed by index, so the value may only have moved.
            is_replaced = old not in after.values() and (is_owner or new in (renamed, moved))
            if new != old and is_replaced:
                found.append(Difference(Place(key, path), "different", old, new))
    return found


def _subjects(binding: Fields) -> list[str]:
    items = {path[:2] for path in binding if path[0] == "subjects"}
    parts = ([binding.get((*at, each)) for each in ("kind", "namespace", "name")] for at in items)
    return sorted("/".join(filter(None, each)) for each in parts)


def selectors(children: Mapping[Key, Fields]) -> dict[tuple[str, str], Key]:
    """Return the Services by their namespaces and selectors."""
    found = {}
    for key, values in children.items():
        labels = sorted(str(each) for each in values.items() if each[0][:2] == ("spec", "selector"))
        if key.kind == "Service" and labels:
            found[key.namespace, str(labels)] = key
    return found


def with_other_names(value: Any, names: set[str]) -> Any:
    """Return a spec with `-2` appended to each string that is a child's name or name prefix."""
    if isinstance(value, dict):
        return {name: with_other_names(each, names) for name, each in value.items()}
    if isinstance(value, list):
        return [with_other_names(each, names) for each in value]
    is_name = isinstance(value, str) and any(f"{each}-".startswith(f"{value}-") for each in names)
    return f"{value}-2" if is_name else value
