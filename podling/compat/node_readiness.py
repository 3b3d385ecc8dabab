"""The Ready conditions of the nodes. `podling status` reads whole Nodes instead."""

from podling.cluster.clients.api_client import ApiProbe
from podling.cluster.state.cluster_file import Cluster
from podling.kube.objects import conditions
from podling.launcher.status import list_nodes


def readiness(cluster: Cluster, probe: ApiProbe, timeout: float) -> dict[str, str]:
    """Return each node's Ready condition, or {} if no API server responds."""
    nodes = list_nodes(cluster, probe, timeout) or {}
    return {name: conditions.status_of(node, "Ready") for name, node in nodes.items()}
