"""Determines the isolation levels that this node offers, and the features that each lacks."""

from collections.abc import Mapping

from podling.node.isolation_levels import CONTAINER, LEVELS, PROCESS, Feature
from podling.node.runtime.cri import seccomp_profiles

_OFFERED = {"none": LEVELS[:1], "user": LEVELS[:2], "subordinate": LEVELS, "root": LEVELS}
"""The available isolation levels, by the way in which the shim can create namespaces."""


def available(capabilities: Mapping[str, str], bridged: bool) -> dict[str, list[Feature]]:
    """Return the missing features of each available level, given the shim's `capabilities`.

    `bridged` says whether the node's pod network has namespaces.
    """
    offered = _OFFERED[capabilities["mount_namespace"]]
    if capabilities["mount_namespace"] == "subordinate" and not bridged:
        offered = LEVELS[:2]
    return {level: _lacking(level, capabilities, bridged) for level in offered}


def _lacking(level: str, capabilities: Mapping[str, str], bridged: bool) -> list[Feature]:
    namespaces = level != PROCESS
    root = capabilities["uid"] == "0"
    administrator = capabilities["mount_namespace"] == "root"
    all_ids = root or (namespaces and capabilities["mount_namespace"] == "subordinate")
    own_network = level == CONTAINER and bridged
    present = {
        Feature.NAMESPACES: namespaces,
        Feature.USER_IDS: root or namespaces,
        Feature.SUPPLEMENTAL_GROUPS: all_ids,
        Feature.PRIVILEGES: administrator,
        Feature.MOUNT_PROPAGATION: administrator and capabilities["propagation"] == "shared",
        Feature.IPC_SYSCTLS: all_ids and namespaces,
        Feature.NETWORK_NAMESPACE: own_network,
        Feature.NETWORK_PRIVILEGES: administrator
        or (own_network and "joins_network_owner" in capabilities),
        Feature.OWN_PORTS: own_network or bool(capabilities.get("redirects_sockets")),
        Feature.SCTP: False,
        Feature.USER_NAMESPACE: administrator and namespaces,
        Feature.CPU_LIMITS: "cpu" in capabilities.get("cgroup_controllers", ""),
        Feature.MEMORY_LIMITS: "memory" in capabilities.get("cgroup_controllers", ""),
        Feature.SECCOMP: seccomp_profiles.is_supported(),
        Feature.SECURITY_MODULES: False,
    }
    return [feature for feature, found in present.items() if not found]
