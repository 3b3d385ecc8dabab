"""The fields in which two objects differ. Pure."""

from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

#: The keys that lead to a field. An item of a list is its position, or its name in brackets.
Path = tuple[str | int, ...]
Items = dict[Any, Any]
#: Returns the items of two lists by keys that match them, or None if the lists differ as a whole.
Pairing = Callable[[Any, Any], tuple[Items, Items] | None]


class Change(NamedTuple):
    """A value is None on the side that lacks the field."""

    path: Path
    old: Any
    new: Any


def changes(old: Any, new: Any, pairing: Pairing | None = None, at: Path = ()) -> Iterator[Change]:
    if old == new:
        return
    if isinstance(old, dict | None) and isinstance(new, dict | None) and (old or new):
        old = old or {}
        new = new or {}
        for key in {**old, **new}:
            yield from changes(old.get(key), new.get(key), pairing, (*at, key))
    elif pairing and (paired := pairing(old, new)):
        before, after = paired
        for key in {**before, **after}:
            if key in before and key in after:
                yield from changes(before[key], after[key], pairing, (*at, key))
            else:
                yield Change((*at, key), before.get(key), after.get(key))
        # Another order of the same variables is enough to replace a pod.
        if [key for key in before if key in after] != [key for key in after if key in before]:
            orders = ([key[1:-1] for key in each] for each in paired)
            yield Change((*at, "[*]", "name"), *orders)
    else:
        yield Change(at, old, new)


def by_position(old: Any, new: Any) -> tuple[Items, Items] | None:
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return dict(enumerate(old)), dict(enumerate(new))
    return None


def by_name(old: Any, new: Any) -> tuple[Items, Items] | None:
    before = named(old)
    after = named(new)
    return None if before is None or after is None else (before, after)


def named(items: Any, field: str = "name") -> Items | None:
    """Return the items of a list by a field, or None unless each has a value of its own there."""
    if not isinstance(items, list):
        return {} if items is None else None
    found = {f"[{each[field]}]": each for each in items if isinstance(each, dict) and field in each}
    return found if len(found) == len(items) else None


def dotted(path: Path) -> str:
    """Return a path as in `spec.containers[web].ports[0].name`."""
    parts = (f"[{part}]" if isinstance(part, int) else part for part in path)
    return "".join(part if part.startswith("[") else f".{part}" for part in parts).removeprefix(".")
