"""Which settings an in-memory cluster can have. Pure."""

from dataclasses import replace
from typing import Any

from podling.cluster.config import settings
from podling.cluster.errors import LauncherError

UNSUPPORTED = (
    "advertise", "etcd_servers", "max_nodes", "encryption_provider_config", "audit_policy_file",
    "audit_webhook_config_file", "shared_volumes", "ingress_ports", "image_policy",
    "registry_mirror", "insecure_registry",
)  # fmt: skip
"""The settings that need a disk, other machines or real pods."""
LOSES_OBJECTS = (
    "an in-memory cluster would lose its objects; to start over, run `podling down` first"
)


def check(spec: Any) -> None:
    """Raise LauncherError if a `ClusterSpec` asks for what an in-memory cluster does not have."""
    for name in UNSUPPORTED:
        if getattr(spec, name):
            raise LauncherError(f"--in-memory excludes --{settings.ALL[name].flags[0].key}")
    if spec.network not in (settings.AUTO_NETWORK, "loopback"):
        raise LauncherError("--in-memory excludes a private --network, because its pods have none")


def shape(spec: Any) -> Any:
    """Return the `ClusterSpec` of the one process that stands for all replicas and nodes."""
    return replace(spec, replicas=1, nodes=0, network="loopback")
