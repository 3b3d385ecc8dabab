"""Tallies the changes of objects: which fields changed, how often, and by which manager. Pure."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Any

from podling.kube.kinds import LEASE, NODE, Kind
from podling.kube.objects import comparison
from podling.kube.objects.comparison import Path, dotted
from podling.kube.objects.meta import Object

OBJECTS_MAX = 1000
"""The most objects in a tally. Beyond them, the one that changed longest ago is dropped."""
FIELDS_MAX = 100
SHOWN_MAX = 5
_DERIVED = dict.fromkeys(("resourceVersion", "managedFields", "generation"))


@dataclass(slots=True)
class _Tally:
    verbs: Counter[str] = field(default_factory=Counter)
    fields: Counter[str] = field(default_factory=Counter)
    managers: Counter[str] = field(default_factory=Counter)


class Changes:
    """The changes of the objects in `namespace`, or everywhere, that `ignore` does not match."""

    def __init__(self, namespace: str, ignore: Sequence[str]) -> None:
        self._namespace = namespace
        self._ignore = ignore
        self._tallies: dict[tuple[str, str, str], _Tally] = {}

    def add(self, kind: Kind, old: Object | None, new: Object | None) -> bool:
        """Take one change, and return whether it counts."""
        metadata = (new or old or {})["metadata"]
        namespace, name = metadata.get("namespace", ""), metadata["name"]
        if self._namespace not in ("", namespace) or self._ignores(kind, name):
            return False
        paths = [] if old is None or new is None else list(differences(old, new))
        if paths and all(is_heartbeat(kind.api_version, kind.kind, path) for path in paths):
            return False
        # The objects of a create-and-delete loop often have a new name each time.
        if prefix := metadata.get("generateName"):
            name = name if paths else f"{prefix}*"
        key = kind.resource, namespace, name
        tally = self._tallies[key] = self._tallies.pop(key, _Tally())
        if len(self._tallies) > OBJECTS_MAX:
            del self._tallies[next(iter(self._tallies))]
        tally.verbs["created" if old is None else "deleted" if new is None else "updated"] += 1
        if len(tally.fields) < FIELDS_MAX and len(tally.managers) < FIELDS_MAX:
            tally.fields.update(dotted(path) for path in paths[:FIELDS_MAX])
            tally.managers.update(managers_of(old, new, paths[:FIELDS_MAX]))
        return True

    def busiest(self) -> list[Object]:
        """Return the objects that changed most often."""
        ranked = sorted(self._tallies.items(), key=lambda item: -item[1].verbs.total())
        return [
            {
                "resource": resource,
                "namespace": namespace,
                "name": name,
                "changes": dict(tally.verbs),
                "fields": [each for each, _ in tally.fields.most_common(SHOWN_MAX)],
                "managers": [each for each, _ in tally.managers.most_common(SHOWN_MAX)],
            }
            for (resource, namespace, name), tally in ranked[:SHOWN_MAX]
        ]

    def _ignores(self, kind: Kind, name: str) -> bool:
        for pattern in self._ignore:
            resource, _, names = pattern.partition("/")
            if resource in (kind.plural, kind.resource) and fnmatchcase(name, names or "*"):
                return True
        return False


def describe(busy: Object) -> str:
    """Return one line about an item of `Changes.busiest`."""
    where = f"{busy['namespace']}/" if busy["namespace"] else ""
    counts = ", ".join(
        f"{verb} {count} time{'s' * (count > 1)}" for verb, count in busy["changes"].items()
    )
    text = f"{busy['resource']} {where}{busy['name']}: {counts}"
    for title in ("fields", "managers"):
        if busy[title]:
            text += f"; {title}: {', '.join(busy[title])}"
    return text


def differences(old: Object, new: Object) -> Iterator[Path]:
    """Yield the fields that differ, without those that the server derives from others."""
    for change in comparison.changes(
        _without_derived(old), _without_derived(new), comparison.by_position
    ):
        yield change.path


def is_heartbeat(api_version: str, kind: str, path: Path) -> bool:
    if (api_version, kind) == (LEASE.api_version, LEASE.kind):
        return path == ("spec", "renewTime")
    return (api_version, kind) == (NODE.api_version, NODE.kind) and path[-1] == "lastHeartbeatTime"


def managers_of(old: Object | None, new: Object | None, paths: Sequence[Path]) -> set[str]:
    """Return who owns the changed fields now, or else whose entry in `managedFields` changed."""
    before, after = (
        (each or {}).get("metadata", {}).get("managedFields", ()) for each in (old, new)
    )
    owners = [each for each in after if any(_owns(each.get("fieldsV1"), path) for path in paths)]
    return {each.get("manager", "") for each in owners or after if owners or each not in before}


def _without_derived(obj: Object) -> Object:
    return obj | {"metadata": obj.get("metadata", {}) | _DERIVED}


def _owns(fields: Any, path: Path) -> bool:
    """Whether a set of managed fields has a path. In a list, any item may have the rest of it."""
    if not path or not isinstance(fields, dict) or not fields:
        return fields is not None
    if isinstance(path[0], int):
        return any(_owns(item, path[1:]) for key, item in fields.items() if key != ".")
    return _owns(fields.get(f"f:{path[0]}"), path[1:])
