"""Which settings an in-memory cluster can have. Pure."""

from dataclasses import replace
from typing import Any

from podling.cluster.config import settings
from podling.cluster.errors import LauncherError

LOSES_OBJECTS = (
    "an in-memory cluster would lose its objects; to start over, run `podling down` first"
)


def check(spec: Any) -> None:
    """Raise LauncherError if a `ClusterSpec` asks for what an in-memory cluster does not have."""
    for row in settings.ALL.values():
        if not row.works_in_memory and getattr(spec, row.name):
            raise LauncherError(f"--in-memory excludes --{row.flags[0].key}")
    if spec.network not in (settings.AUTO_NETWORK, "loopback"):
        raise LauncherError(
            "--in-memory excludes a private --network, because simulated pods have no network"
        )


def shape(spec: Any) -> Any:
    """Return the `ClusterSpec` of the one process that stands for all replicas and nodes."""
    return replace(spec, replicas=1, nodes=0, network="loopback")
