"""Admits a machine that runs Kubernetes' own kubelet, and none of Podling.

Its Node is created in advance, which gives it a pod range and tells Podling's nodes to route to it.
The Node owns the token and the role bindings, so deleting it removes them.
"""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from urllib.parse import urlsplit

from podling.aiokit.system import ids
from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.layout import Layout
from podling.cluster.machines import membership, roster
from podling.cluster.machines.roster import NAMESPACE, MachineError
from podling.cluster.network.addresses import DNS_PORT
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster
from podling.cluster.waiting import Deadline
from podling.controlplane.apiserver.authentication import bootstrap_tokens
from podling.kube import kinds
from podling.kube.objects import meta, timestamps
from podling.kube.objects.errors import AlreadyExists, ApiError
from podling.kube.objects.meta import Object
from podling.node.network.peers.peer_network import ROUTED_LABEL, Peer
from podling.operate.machines import kubelet_script
from podling.operate.machines.administration import check_administers

REQUESTS = "system:certificates.k8s.io:certificatesigningrequests"


@dataclass(frozen=True, slots=True)
class KubeletSpec:
    """The kubelet to admit."""

    name: str
    address: IPv4Address
    server: str
    """The URL at which it calls the API; empty for the replica on this machine."""
    expiration: float
    """The time at which its token expires, in seconds since the epoch."""


def admit(layout: Layout, spec: KubeletSpec, deadline: Deadline) -> str:
    """Prepare the cluster, and return the script for the new machine. Raises LauncherError."""
    cluster = cluster_file.load(layout.cluster_file)
    _check(layout, cluster, spec)
    api, routes = AdminClient.of(layout), {cluster.network: _gateway(layout)}
    token = f"{ids.random_word(6)}.{ids.random_word(16)}"
    try:
        nodes = api.request("GET", kinds.NODE.path())["items"]
        routes |= _routes(layout, nodes, spec)
        node = _register(api, spec, deadline)
        for kind, obj in (*_grants(node, token, spec.expiration), _dns_endpoints(cluster)):
            path = kind.path(namespace=meta.namespace(obj), name=meta.name(obj))
            api.request(
                "PATCH",
                f"{path}?fieldManager=podling&force=true",
                {"apiVersion": kind.api_version, "kind": kind.kind, **obj},
                content_type="application/apply-patch+yaml",
            )
    except ApiError as error:
        raise MachineError(f"cannot add {spec.name}: {error}") from None
    authority = layout.certificate("ca").read_text()
    server = spec.server or cluster.replicas[0].api_url
    kubeconfig = kubelet_script.bootstrap_kubeconfig(server, authority, token)
    own = Peer(spec.name, spec.address, IPv4Network(node["spec"]["podCIDR"]))
    return kubelet_script.script(cluster, own, authority, kubeconfig, routes)


def _check(layout: Layout, cluster: Cluster, spec: KubeletSpec) -> None:
    membership.entry(cluster)
    check_administers(layout, cluster)
    if not cluster.uses_vxlan:
        raise MachineError(
            "a kubelet's pods are reached by plain routes, so the cluster needs a private network, "
            "which takes root, and cannot have --pod-encryption tls"
        )
    address = spec.address
    is_special = address.is_loopback or address.is_multicast or address.is_unspecified
    if is_special or address in IPv4Network(cluster.network):
        raise MachineError(f"{address} cannot be the address of another machine")
    for machine in roster.load(layout).machines:
        if machine.address == str(address):
            raise MachineError(f"{address} belongs to {machine.name}, which runs Podling")
    with contextlib.suppress(ValueError):
        if not spec.server or ((url := urlsplit(spec.server)).scheme == "https" and url.hostname):
            return
    raise MachineError(f"--server must have the form https://HOST:PORT, unlike {spec.server!r}")


def _gateway(layout: Layout) -> str:
    """Return the machine that serves DNS, and forwards to nodes that join later.

    One without a replica is preferred, because it can outlast Podling's control plane.
    """
    machines = [each for each in roster.load(layout).machines if each.has_node]
    if not machines:
        raise MachineError("the cluster has no node to serve DNS: add one with `podling join`")
    return min(machines, key=lambda each: each.has_replica).address


def _routes(layout: Layout, nodes: list[Object], spec: KubeletSpec) -> dict[str, str]:
    """Return the gateway of each other node's pods. Raises MachineError if one conflicts."""
    joined = {each.node_name: each.address for each in roster.load(layout).machines}
    routes = {}
    for node in nodes:
        name = meta.name(node)
        address = meta.labels(node).get(ROUTED_LABEL) or joined.get(name)
        if (name == spec.name) != (address == str(spec.address)):
            raise MachineError(
                f"the Node {name} already has that {'name' if name == spec.name else 'address'}; "
                f"if its machine is gone, run: podling kubectl delete node {name}"
            )
        if address and name != spec.name and (pods := node["spec"].get("podCIDR")):
            routes[pods] = address
    return routes


def _register(api: AdminClient, spec: KubeletSpec, deadline: Deadline) -> Object:
    """Create the Node unless it exists, and return it once it has a pod range."""

    def with_range() -> Object | None:
        node: Object = api.request("GET", kinds.NODE.path(name=spec.name))
        return node if node["spec"].get("podCIDR") else None

    metadata = {"name": spec.name, "labels": {ROUTED_LABEL: str(spec.address)}}
    with contextlib.suppress(AlreadyExists):
        api.request("POST", kinds.NODE.path(), {"metadata": metadata})
    return deadline.wait_for(with_range, lambda: f"a free pod range for the Node {spec.name}")


def _grants(node: Object, token: str, expiration: float) -> Iterator[tuple[kinds.Kind, Object]]:
    """Yield the token's Secret and the role bindings.

    They name single users. If all of `system:nodes` could renew certificates, a Podling machine
    could get one without the group by which it is revoked.
    """
    name, (token_id, secret) = meta.name(node), token.split(".")
    owner = {"apiVersion": "v1", "kind": "Node", "name": name, "uid": meta.uid(node)}
    owned = {"ownerReferences": [owner]}
    data = {
        "token-id": token_id,
        "token-secret": secret,
        "expiration": timestamps.format_time(expiration),
        "usage-bootstrap-authentication": "true",
    }
    metadata = {"name": bootstrap_tokens.SECRET_PREFIX + token_id, "namespace": NAMESPACE, **owned}
    stored = {"metadata": metadata, "type": bootstrap_tokens.SECRET_TYPE, "stringData": data}
    yield kinds.SECRET, stored
    users = {
        "system:node-bootstrapper": f"system:bootstrap:{token_id}",
        f"{REQUESTS}:nodeclient": f"system:bootstrap:{token_id}",
        f"{REQUESTS}:selfnodeclient": f"system:node:{name}",
        "system:node-proxier": f"system:node:{name}",  # kube-proxy shares the kubelet's identity.
    }
    for role, user in users.items():
        binding = {
            "metadata": {"name": f"podling:kubelet:{name}:{role.rpartition(':')[2]}", **owned},
            "roleRef": {"apiGroup": kinds.CLUSTER_ROLE.group, "kind": "ClusterRole", "name": role},
            "subjects": [{"kind": "User", "name": user}],
        }
        yield kinds.CLUSTER_ROLE_BINDING, binding


def _dns_endpoints(cluster: Cluster) -> tuple[kinds.Kind, Object]:
    """Tell kube-proxy what Podling's proxies know by themselves: where `kube-dns` leads."""
    labels = {
        "kubernetes.io/service-name": "kube-dns",
        "endpointslice.kubernetes.io/managed-by": "podling.io",
    }
    return kinds.ENDPOINT_SLICE, {
        "metadata": {"name": "podling-dns", "namespace": NAMESPACE, "labels": labels},
        "addressType": "IPv4",
        "endpoints": [{"addresses": [cluster.machine_dns_address]}],
        "ports": [
            {"name": "dns", "port": DNS_PORT, "protocol": "UDP"},
            {"name": "dns-tcp", "port": DNS_PORT, "protocol": "TCP"},
        ],
    }
