"""Describes the machine's network to the runtime, which keeps projects' users from its servers."""

from collections.abc import Iterator

from podling.cluster.config import optional_parts, published_ports
from podling.cluster.state.cluster_file import Cluster, NodeEntry
from podling.node.network.kernel import machine_sockets
from podling.node.runtime.cri.machine_access import Machine
from podling.programs import machine_thread
from podling.proxy.ingress.names import HTTP, HTTPS
from podling.traffic.ports.low_ports import listening_port


def describe(cluster: Cluster, node: NodeEntry) -> Machine:
    has_ingress = optional_parts.INGRESS not in optional_parts.parse(cluster.disable)
    entrances = tuple(_entrances(cluster, node)) if has_ingress else ()
    return Machine(entrances, _outer_addresses if cluster.rootless_network else tuple)


def _entrances(cluster: Cluster, node: NodeEntry) -> Iterator[tuple[str, int]]:
    """Yield where a site is reached that calls its own domain, or that of another project."""
    yield from ((published_ports.LOCALHOST, port) for port in cluster.local_ingress_ports)
    for port in (HTTP, HTTPS):
        if cluster.machine:  # The firewall may redirect the usual port to the shifted one.
            yield from ((node.address, each) for each in {port, listening_port(port)})
        if cluster.load_balancer_pool:
            yield cluster.load_balancer_pool, port
        if cluster.trusted_proxy:  # That proxy may be a server of this machine.
            yield "0.0.0.0/0", port
    for each in published_ports.parse(cluster.publish):
        if each.node_port in (HTTP, HTTPS):
            yield each.address, listening_port(each.port)


def _outer_addresses() -> set[str]:
    return machine_thread.get().submit(machine_sockets.own_addresses).result()
