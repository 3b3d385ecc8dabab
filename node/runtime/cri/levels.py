"""Determines the isolation levels that this node offers, and the features that each lacks."""

from collections.abc import Mapping

from podling.node import isolation_levels
from podling.node.isolation_levels import Feature
from podling.node.runtime.cri import seccomp_profiles


def available(capabilities: Mapping[str, str], bridged: bool) -> dict[str, list[Feature]]:
    """Return the missing features of each available level, given the shim's `capabilities`.

    `bridged` says whether the node's pod network has namespaces.
    """
    profiles = [] if seccomp_profiles.is_supported() else [Feature.SECCOMP]
    return {
        level: isolation_levels.lacking(level, capabilities, bridged) + profiles
        for level in isolation_levels.offered(capabilities, bridged)
    }
