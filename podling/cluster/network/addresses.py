"""Chooses a cluster's addresses and ports on this machine, and proves them free by binding.

On Linux all of 127.0.0.0/8 is the machine's own, so each cluster gets a /16 of it:

    127.x.0.1          the API server, one listener that all replicas share; its port is the lock
                       that keeps two clusters from taking the same network
    127.x.0.10         cluster DNS; the rest of 127.x.0.0/18 are Services
    127.x.64.0/18      pods, a /24 for each node
    127.x.128.0/22     load balancers, unless a pool is configured
    127.x.132.0 ...    up to 127.x.252.255: spare, for ServiceCIDRs
    127.x.253.1        host.podling.internal
    127.x.253.2        the source of relayed calls from the machine's own programs
    127.x.254.n        node n
    127.x.255.n        replica n

A private network (`cluster_network`) is divided in the same way. The API server's shared listener
stays in 127.0.0.0/8 even then, where kubectl uses no HTTP proxy. Without root, the rest of that
127.x.0.0/16 is forwarded to the private network.

Where only 127.0.0.1 exists, no pod runs, and the network only numbers pods and Services. All
servers then listen on that address, and x selects a block of ports instead.
"""

import random
import socket
from collections.abc import Callable
from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path

from podling.aiokit.system.portable import LOCALHOST, has_whole_loopback
from podling.cluster.errors import LauncherError
from podling.cluster.network import network_claims, recent_networks
from podling.cluster.state.cluster_file import (
    REPLICA_NAMES,
    VERSION,
    Cluster,
    NodeEntry,
    ReplicaEntry,
)
from podling.node import rootless
from podling.traffic.ports.low_ports import HIGH_PORT_OFFSET

API_PORT = 6443
PEER_PORT = 2380
GRPC_PORT = 6444
AGENT_PORT = 6445
KUBELET_PORT = 10250
DNS_PORT = 53
DNS_PORT_UNPRIVILEGED = DNS_PORT + HIGH_PORT_OFFSET
BACKLOG = 1024
BLOCKS_START, BLOCK = 11_000, 32
"""The blocks of ports: two for all replicas together, and then three for each."""
MOVE_BY_BACKUP = (
    "run `podling down` on each of its machines, and then, on the one whose replica ran last, "
    "`podling backup FILE`, `podling down --purge --keep-volumes` and "
    "`podling up --restore FILE --relocate`, with --advertise and --etcd-servers if it had them"
)


class AddressError(LauncherError):
    """An address that the cluster needs is taken; the text says which, and what to do."""


def design(
    replicas: int,
    nodes: int,
    timings: str,
    rng: random.Random,
    new_id: Callable[[], int],
    former: Cluster | None = None,
    network: str = "",
) -> tuple[Cluster, socket.socket]:
    """Choose the addresses of a new cluster, and return it with its bound API listener.

    `network` is a private /16, or empty for loopback. A restored cluster keeps the network of the
    `former` one, because its Services have addresses there.
    """
    if former and (former.api_address == LOCALHOST or has_whole_loopback()):
        listener = listen(former, "add --relocate")
    else:
        listener = _listen_anywhere(rng, is_whole=has_whole_loopback())
    host, port = listener.getsockname()
    prefix = network.removesuffix(".0.0/16") or host.removesuffix(".0.1")
    if host == LOCALHOST:
        kept = former.network.removesuffix(".0.0/16") if former else ""
        prefix = kept or f"127.{_number(host, port)}"
    cluster = Cluster(
        version=VERSION,
        cluster_id=new_id(),
        network=f"{prefix}.0.0/16",
        api_address=host,
        api_port=port,
        dns_address=f"{prefix}.0.10",
        timings=timings,
        replicas=(),
        nodes=(),
        rootless_network=not prefix.startswith("127.") and not rootless.is_real_root(),
        default_ingress_class=former is None or former.default_ingress_class,
    )
    cluster = replace(
        cluster,
        replicas=tuple(
            _replica(cluster, n, f"{prefix}.255.{n}", new_id()) for n in range(1, replicas + 1)
        ),
        nodes=tuple(_node(cluster, f"node-{n}", f"{prefix}.254.{n}") for n in range(1, nodes + 1)),
    )
    return cluster, listener


def another_node(cluster: Cluster) -> NodeEntry:
    """Return the entry for an additional, autoscaled node."""
    taken = {each for node in cluster.nodes for each in (node.name, node.address)}
    places = ((f"node-{n}", f"{_prefix(cluster)}.254.{n}") for n in range(1, 255))
    return replace(_node(cluster, *next(filter(taken.isdisjoint, places))), autoscaled=True)


def another_replica(cluster: Cluster, member_id: int) -> ReplicaEntry:
    """Return the entry for an additional replica of a cluster on one machine."""
    taken = {replica.name for replica in cluster.replicas}
    number = next(n for n, name in enumerate(REPLICA_NAMES, 1) if name not in taken)
    return _replica(cluster, number, f"{_prefix(cluster)}.255.{number}", member_id)


def _prefix(cluster: Cluster) -> str:
    return cluster.network.rpartition(".0.0/")[0]


def machine_node(cluster: Cluster, name: str, address: str) -> NodeEntry:
    """Return the entry for a machine's only node, at the address that the machine advertises."""
    return replace(
        _node(cluster, name, cluster.api_address), address=address, kubelet_port=KUBELET_PORT
    )


def grpc_target(cluster: Cluster) -> str:
    """Return the address at which gRPC clients on this machine reach any running replica."""
    port = cluster.api_port + 1 if cluster.api_address == LOCALHOST else GRPC_PORT
    return f"{cluster.api_address}:{port}"


def unproxied(cluster: Cluster) -> list[str]:
    """Return the addresses and ranges that clients on this machine must not send to a proxy."""
    whole = IPv4Network(cluster.network)
    parts = cluster.service_network, cluster.pod_network, cluster.load_balancer_network
    apart = [each for each in parts if not IPv4Network(each).subnet_of(whole)]
    ranges = [cluster.reachable_address(cluster.network), *apart]
    return ["localhost", LOCALHOST, cluster.api_address, *([] if cluster.in_memory else ranges)]


def listen(cluster: Cluster, remedy: str = "") -> socket.socket:
    """Bind the API listener of an existing cluster. Raises AddressError."""
    listener = _try_listen(cluster.api_address, cluster.api_port)
    if listener is None:
        raise AddressError(
            f"{cluster.api_address}:{cluster.api_port}, where this cluster's API server listens, "
            "is in use by another program or cluster. End that one, or move this cluster to free "
            "addresses, with its objects and volumes: "
            + (remedy or ("podling up --relocate" if can_move(cluster) else MOVE_BY_BACKUP))
        )
    return listener


def is_taken(cluster: Cluster) -> bool:
    """Return whether this machine has the address of the cluster's API, and it is in use."""
    exists = cluster.api_address == LOCALHOST or has_whole_loopback()
    return exists and not is_free(cluster.api_address, cluster.api_port)


def can_move(cluster: Cluster) -> bool:
    """Return whether all that has the cluster's addresses is in its directory."""
    return not cluster.machine and (cluster.has_private_network or not cluster.etcd_servers)


def elsewhere(cluster: Cluster, rng: random.Random) -> tuple[Cluster, socket.socket]:
    """Return the cluster in a free part of the loopback network, with its bound API listener.

    A private network stays as it is. Raises AddressError.
    """
    listener = _listen_anywhere(rng, is_whole=cluster.api_address != LOCALHOST)
    host, port = listener.getsockname()
    old, new = cluster.api_address.removesuffix("0.1"), host.removesuffix("0.1")
    step = port - cluster.api_port

    def at(address: str) -> str:
        return new + address.removeprefix(old) if address.startswith(old) else address

    replicas = tuple(
        replace(
            each,
            address=at(each.address),
            api_port=each.api_port + step,
            peer_port=each.peer_port + step,
            grpc_port=each.grpc_port + step,
        )
        for each in cluster.replicas
    )
    moved = replace(
        cluster,
        network=at(cluster.network),
        api_address=host,
        api_port=port,
        dns_address=at(cluster.dns_address),
        replicas=replicas,
        nodes=tuple(replace(each, address=at(each.address)) for each in cluster.nodes),
    )
    return moved, listener


def claim(cluster: Cluster, cluster_file: Path) -> None:
    """Ask the new clusters of all users to leave this one's addresses alone while it is down."""
    network_claims.claim(_number(cluster.api_address, cluster.api_port), cluster_file)


def _number(address: str, port: int) -> int:
    """Return the x of an API server."""
    return (port - BLOCKS_START) // BLOCK if address == LOCALHOST else int(address.split(".")[1])


def _listen_anywhere(rng: random.Random, *, is_whole: bool) -> socket.socket:
    networks = {n: IPv4Network((127 << 24 | n << 16, 16)) for n in range(2, 255)}
    claimed = {networks[n]: at for n, at in network_claims.times().items() if n in networks}
    for network in recent_networks.in_turn(list(networks.values()), rng, claimed):
        address, port = str(network[1]), API_PORT
        if not is_whole:
            address, port = LOCALHOST, BLOCKS_START + BLOCK * network[0].packed[1]
        if (is_whole or is_free(address, port + 1)) and (listener := _try_listen(address, port)):
            return listener
    if not is_whole:
        raise AddressError(f"no block of ports from {BLOCKS_START} on is free at {LOCALHOST}")
    raise AddressError(
        f"no free network: port {API_PORT} is taken in every 127.x.0.0/16; "
        "a server that listens on all addresses of this machine blocks it"
    )


def _replica(cluster: Cluster, number: int, address: str, member_id: int) -> ReplicaEntry:
    api, peer, grpc = API_PORT, PEER_PORT, GRPC_PORT
    if cluster.api_address == LOCALHOST:
        address, last = LOCALHOST, cluster.api_port + 1 + 3 * number
        api, peer, grpc = last - 2, last - 1, last
    on_machine = cluster.forwarded_address(address)
    return ReplicaEntry(
        name=f"replica-{number}",
        member_id=member_id,
        address=address,
        api_port=_free_port(on_machine, api),
        peer_port=_free_port(on_machine, peer),
        grpc_port=_free_port(on_machine, grpc),
    )


def _node(cluster: Cluster, name: str, address: str) -> NodeEntry:
    has_dns_port = cluster.rootless_network or is_free(address, DNS_PORT)
    return NodeEntry(
        name=name,
        address=address,
        kubelet_port=_free_port(cluster.forwarded_address(address), KUBELET_PORT),
        dns_port=DNS_PORT if has_dns_port else DNS_PORT_UNPRIVILEGED,
    )


def _try_listen(address: str, port: int) -> socket.socket | None:
    listener = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((address, port))
        listener.listen(BACKLOG)
    except OSError:
        listener.close()
        return None
    listener.setblocking(False)
    return listener


def is_free(address: str, port: int) -> bool:
    """Return whether a TCP server could listen there. The test does not block such a server."""
    with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
        try:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((address, port))
        except OSError:
            return False
    return True


def _free_port(address: str, preferred: int) -> int:
    if is_free(address, preferred):
        return preferred
    with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
        probe.bind((address, 0))
        port: int = probe.getsockname()[1]
    return port
