"""A small cluster's topology, and the objects that policies are about."""

from functools import partial
from ipaddress import IPv4Network

from podling.firewall.address_sets import AddressSet
from podling.proxy.pods import read_pod
from podling.proxy.policy.compiler import World
from podling.proxy.policy.policies import read_policy
from podling.proxy.policy.topology import Topology
from tests import manifests

NODES = AddressSet.of_networks(IPv4Network("10.44.254.0/24"))
TOPOLOGY = Topology(
    IPv4Network("10.44.0.0/16"),
    IPv4Network("10.44.64.0/22"),
    24,
    "10.44.253.1",
    dns_servers=NODES,
    dns_ports=frozenset({53}),
    node_port_addresses=NODES,
)


pod = partial(
    manifests.pod,
    namespace="default",
    labels=lambda name: {"name": name},
    image="any",
    phase="Running",
)


def named(name):
    return {"matchLabels": {"name": name}}


def policy(name, selector, namespace="default", **rules):
    """A policy that isolates for each of `ingress` and `egress` that is given."""
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"namespace": namespace, "name": name},
        "spec": {"podSelector": selector, "policyTypes": [one.title() for one in rules], **rules},
    }


def world(policies, pods, namespaces):
    return World(TOPOLOGY, map(read_policy, policies), map(read_pod, pods), namespaces)
