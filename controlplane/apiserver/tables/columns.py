"""`Column` and `Printer`, which define the Table of a kind."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

#: (object, now in seconds since the Unix epoch) -> one cell per column.
Cells = Callable[[Object, float], list[Any]]


@dataclass(frozen=True, slots=True)
class Column:
    """meta/v1 TableColumnDefinition."""

    name: str
    type: str
    """OpenAPI type of the cells, such as string or date. Upstream calls some counts strings."""
    description: str
    format: str = ""
    """`name` marks the column that identifies the row."""
    priority: int = 0
    """Columns above 0 are shown with `-o wide` only."""

    def definition(self) -> Object:
        return {
            "name": self.name,
            "type": self.type,
            "format": self.format,
            "description": self.description,
            "priority": self.priority,
        }


@dataclass(frozen=True, slots=True)
class Printer:
    """The Table columns of one kind, and the function that makes a row from an object."""

    columns: tuple[Column, ...]
    cells: Cells
    conditions: Callable[[Object], list[Object]] = lambda _: []
    """Returns the meta/v1 TableRowConditions, which mark rows that clients may hide or dim."""


NAME = Column("Name", "string", "Unique within the namespace, and never changed.", format="name")
AGE = Column("Age", "string", "Time since the object was created.")


def text(name: str, description: str) -> Column:
    return Column(name, "string", description)


def number(name: str, description: str) -> Column:
    return Column(name, "integer", description)


def wide(name: str, description: str, type_: str = "string") -> Column:
    """A column for `-o wide`."""
    return Column(name, type_, description, priority=1)


def _created_at(obj: Object, now: float) -> list[Any]:
    return [meta.name(obj), meta.metadata(obj).get("creationTimestamp", "")]


CREATED_AT = Printer(
    (NAME, Column("Created At", "date", "When the object was created.")), _created_at
)
"""The default printer, with name and creation time, for kinds without their own columns."""
