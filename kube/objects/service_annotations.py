"""The annotations with which Services and NetworkPolicies get the network of a compose file."""

from typing import Final

ALL_PORTS: Final = "podling.io/all-ports"
PLACEHOLDER_PORT: Final = {"name": "unused", "port": 9, "protocol": "TCP"}
"""The port of a Service with ALL_PORTS that knows none, since a cluster IP needs one."""
ALIASES: Final = "podling.io/aliases"
HOST_PORTS: Final = "podling.io/host-ports"
FALLBACK: Final = "podling.io/fallback"
FENCED: Final = "podling.io/fenced"
"""The address of a pod that a failover has replaced, a space, and a number that makes it new."""
