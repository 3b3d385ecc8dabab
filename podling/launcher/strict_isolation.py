"""Gives the real pods of a strict cluster network namespaces and all user IDs, or refuses.

Without root, a private network needs subordinate IDs, so asking for that network asks for both.
"""

import subprocess
import sys
from dataclasses import replace

from podling.cluster import cluster_spec
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.config.settings import PRIVATE_NETWORK
from podling.cluster.errors import LauncherError
from podling.cluster.network.cluster_network import AUTO, LOOPBACK
from podling.cluster.state.cluster_file import MAKE_ROOM, Cluster
from podling.node import rootless

_PROBE = """
from podling.node.runtime.shim.isolation.capabilities import probe
found = probe()
print(found.mount_namespace, found.mount_namespace_reason)
"""


def for_new(spec: ClusterSpec) -> ClusterSpec:
    """Return the spec of a new cluster with the network that it needs. Raises LauncherError."""
    has_real_pods = spec.nodes or spec.node_names or spec.max_nodes or spec.advertise
    if not spec.strict or spec.in_memory or not has_real_pods:
        return spec
    if spec.network == LOOPBACK:
        raise _refusal(f"leave out --network {LOOPBACK}, or --strict")
    spec = replace(spec, network=PRIVATE_NETWORK) if spec.network == AUTO else spec
    try:
        cluster_spec.check_network(spec)
    except LauncherError as error:
        raise _refusal(str(error)) from None
    _check_namespaces()
    return spec


def check(cluster: Cluster) -> None:
    """Raise LauncherError if an existing cluster is to be strict, but cannot isolate its pods."""
    if not cluster.strict or not (cluster.nodes or cluster.max_nodes):
        return
    if not cluster.has_private_network:
        raise _refusal(
            "the existing cluster has the loopback network; make a new one with another --dir, or "
            f"{MAKE_ROOM}"
        )
    _check_namespaces()


def _check_namespaces() -> None:
    # The probe forks, which is not safe in a caller with threads, such as a test run.
    command = [sys.executable, "-P", "-c", _PROBE]
    way, _, reason = subprocess.check_output(command, text=True).strip().partition(" ")
    if way == "none" or (way == "user" and rootless.is_real_root()):
        why = reason or "root lacks the privilege"
        raise _refusal(f"this machine allows no such namespaces ({why}); see: podling doctor")


def _refusal(text: str) -> LauncherError:
    return LauncherError(f"--strict gives pods network namespaces and all user IDs: {text}")
