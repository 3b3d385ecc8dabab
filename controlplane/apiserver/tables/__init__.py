"""Server-side Tables: the columns that `kubectl get` prints for a list, event or object.

One file for each family of kinds defines the columns and how cells are read from an object. Cells
match kube-apiserver's printers (pkg/printers/internalversion) exactly, since people and scripts
read them. Everything here is pure and synchronous, knows nothing of requests, and takes `now` as an
argument.
"""

from podling.controlplane.apiserver.tables.printers import PRINTERS
from podling.controlplane.apiserver.tables.table import (
    INCLUDE_METADATA,
    INCLUDE_NONE,
    INCLUDE_OBJECT,
    partial_object,
    table,
)

__all__ = [
    "INCLUDE_METADATA",
    "INCLUDE_NONE",
    "INCLUDE_OBJECT",
    "PRINTERS",
    "partial_object",
    "table",
]
