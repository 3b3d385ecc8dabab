"""Checks that a joining machine's address and pod range fit into the cluster. No I/O."""

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv4Network

from podling.cluster.machines.roster import Machine, MachineError
from podling.cluster.state.cluster_file import Cluster
from podling.kube.objects import meta
from podling.kube.objects.meta import Object


def check(cluster: Cluster, machine: Machine, nodes: Iterable[Object]) -> None:
    """Raise MachineError if the machine's address or pod range conflicts with the cluster.

    If a Node with the machine's name already exists, it keeps its pod range.
    """
    for network in (cluster.network, cluster.load_balancer_network):
        # The machine would get a server certificate for the address of a Service.
        if IPv4Address(machine.address) in IPv4Network(network):
            raise MachineError(
                f"{machine.address} is in {network}, which the cluster uses for pods or Services: "
                "--advertise another address"
            )
    ranges = {
        meta.name(node): IPv4Network(text, strict=False)
        for node in nodes
        for text in (node.get("spec") or {}).get("podCIDRs") or ()
        if ":" not in text
    }
    if machine.has_node:
        _check_pod_range(cluster, machine.node_name, ranges)


def _check_pod_range(cluster: Cluster, node: str, ranges: dict[str, IPv4Network]) -> None:
    pods, own = IPv4Network(cluster.pod_network), ranges.get(node)
    if own is None:
        parts = pods.subnets(new_prefix=cluster.node_cidr_mask_size)
        if all(any(map(part.overlaps, ranges.values())) for part in parts):
            raise MachineError(
                f"no pod range is left in {pods}: remove a machine or delete an unused Node"
            )
        return
    found = f"the Node {node} exists already, and its pod range {own}"
    remedy = f"first run: podling kubectl delete node {node}"
    if not own.subnet_of(pods):
        raise MachineError(f"{found} is not in {pods}; {remedy}")
    for other, taken in ranges.items():
        if other != node and own.overlaps(taken):
            raise MachineError(f"{found} overlaps that of {other} ({taken}); {remedy}")
