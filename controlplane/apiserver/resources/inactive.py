"""The kinds that are stored and validated but have no effect yet, each with the reason.

Creating one returns a warning. `docs/reference/kinds.md` has the same list.
"""

from collections.abc import Mapping
from typing import Final

from podling.kube import kinds
from podling.kube.kinds import Kind

_NO_DRIVERS = "no CSI driver is called; volumes come from the node's disk or a shared folder"

REASONS: Final[Mapping[Kind, str]] = {
    kinds.CSI_DRIVER: _NO_DRIVERS,
    kinds.CSI_STORAGE_CAPACITY: _NO_DRIVERS,
    kinds.VOLUME_ATTACHMENT: _NO_DRIVERS,
    kinds.VOLUME_ATTRIBUTES_CLASS: _NO_DRIVERS,
}


def warning(kind: Kind) -> str:
    """Return the warning for creating an object of `kind`, or "" if the kind is implemented."""
    reason = REASONS.get(kind)
    return f"nothing acts on this {kind.kind} yet: {reason}" if reason else ""
