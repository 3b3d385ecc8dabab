"""Prints one object as the row of a table."""

from typing import Any

from podling.controlplane.apiserver import tables
from podling.kube.kinds import Kind
from tests.controlplane.apiserver.catalogue import CATALOGUE

BORN = "1970-01-01T00:00:00Z"
NOW = 90.0
TEMPLATE = {"spec": {"containers": [{"name": "a", "image": "i"}, {"name": "b", "image": "j"}]}}
SELECTOR = {"matchLabels": {"app": "web"}}


def show(kind: Kind, **fields: Any) -> dict[str, Any]:
    """The row of one object: column name -> cell."""
    obj = {"metadata": {"name": "x", "creationTimestamp": BORN}, **fields}
    made = tables.table(CATALOGUE.of(kind).printer, [obj], now=NOW)
    names = [column["name"] for column in made["columnDefinitions"]]
    [row] = made["rows"]
    return dict(zip(names, row["cells"], strict=True))
