"""Builds printers whose cells are plain fields, each with a placeholder for an absent field.

fields(NAME, (text("Provisioner", "…"), "provisioner"), AGE)
"""

from collections.abc import Callable
from typing import Any

from podling.controlplane.apiserver.tables import ages
from podling.controlplane.apiserver.tables.columns import AGE, NAME, Column, Printer
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

NONE = "<none>"
UNSET = "<unset>"

#: The content of a cell, made from the object.
Cell = Callable[[Object], Any]
#: A column with a dotted field path or a cell function; or NAME or AGE.
Shown = Column | tuple[Column, str | Cell]


def field(path: str, absent: Any = "") -> Cell:
    """Return a cell that shows a field, or `absent` if it is missing or an empty string."""

    def cell(obj: Object) -> Any:
        found: Any = obj
        for name in path.split("."):
            found = (found or {}).get(name)
        return absent if found in (None, "") else found

    return cell


def count(path: str) -> Cell:
    """Return a cell that shows the length of a list field."""
    return lambda obj: len(field(path, ())(obj))


def joined(path: str, absent: str = "") -> Cell:
    """Return a cell that shows a list of strings joined by commas, or `absent`."""
    return lambda obj: ",".join(field(path, ())(obj)) or absent


def fields(*shown: Shown) -> Printer:
    """A printer with these columns."""
    makers = [_cell_function(each) for each in shown]
    return Printer(
        columns=tuple(each if isinstance(each, Column) else each[0] for each in shown),
        cells=lambda obj, now: [make(obj, now) for make in makers],
    )


def _cell_function(shown: Shown) -> Callable[[Object, float], Any]:
    if shown == NAME:
        return lambda obj, now: meta.name(obj)
    if shown == AGE:
        return ages.age
    assert isinstance(shown, tuple), shown
    cell = field(shown[1]) if isinstance(shown[1], str) else shown[1]
    return lambda obj, now: cell(obj)
