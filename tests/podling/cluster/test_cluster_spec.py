"""Which settings make a cluster, and what the user is told about the others."""

import random
from pathlib import Path

import pytest

from podling.cluster import cluster_spec
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.network.cluster_network import ClusterNetwork

LIMITS = [
    # The setting, a value just within its limits, and one just beyond.
    ("service_node_port_range", "1-65535", "1-65536"),
    ("service_node_port_range", "80-80", "81-80"),
    ("service_node_port_range", "0-1", "0-0"),
    ("service_account_max_token_expiration", "1h", "59m59s"),
    ("cluster_domain", "1.example", "Example"),
    ("pod_subnet", "10.0.0.0/8", "10.0.0.0/7"),
    ("pod_subnet", "192.168.255.0/24", "192.168.255.0/25"),
    ("pod_subnet", "100.127.0.0/16", "100.128.0.0/16"),
    ("service_subnet", "172.16.0.0/12", "10.0.0.0/11"),
    ("service_subnet", "198.19.0.1/28", "198.19.0.0/29"),
    ("extra_mount", "node-1:/a=/b:ro,", "node-1:/a=b"),
    ("system_reserved", "node-1:pid=5", "node-1:pods=5"),
    ("node_names", "a" * 45 + "-worker", "a" * 46 + "-worker"),
    ("node_names", "a-worker,a-worker2", "a-worker,a-worker"),
    ("node_names", "a-control-plane", "replica-control-plane"),
    ("tls_san", "*.Example.org,2001:db8::1", "a.*.example.org"),
    ("publish", "65535=api", "65536=api"),
    ("publish", "1=node-1:1", "1=node-1:0"),
    ("publish", "127.0.0.2:80=api", "0.0.0.0:80=api"),
    ("publish", "53=node-1:53,53=node-1:53/udp", "53=node-1:53,53=node-2:53"),
    ("ingress_default_certificate", "shop/a.b", "a.b/shop"),
    ("ingress_default_certificate", "", "wildcard"),
    ("disable", "ingress, gateway,network-policy,mesh,", "ingress,dns"),
    ("service_account_algorithm", "RS256", "HS256"),
    ("pod_encryption", "tls", "ipsec"),
    ("stand_ins", "never", "always"),
    ("user_ids", "subordinate", "all"),
    ("trusted_proxy", "192.0.2.0/24", "proxy.example"),
    ("allow_from", "192.0.2.0/24", "client.example"),
    ("ingress_ports", "8080,8443", "8080"),
    ("controllers", "*,-deployment", "*,-deployments"),
    ("strict", True, "false"),
    ("oom_kill", True, "false"),
]
MACHINE = {"advertise": "127.0.0.1", "replicas": 1, "nodes": 1}
HTTPS = {"etcd_servers": "https://etcd.invalid:2379"}
CONFLICTS = [
    (MACHINE | {"replicas": 2}, "one replica"),
    (MACHINE | {"nodes": 2}, "one node at most"),
    (MACHINE | {"max_nodes": 2}, "one node at most"),
    (MACHINE | {"node_names": "a-worker"}, "--node-names excludes"),
    ({"max_nodes": 5, "node_names": "a-worker"}, "--node-names excludes"),
    ({"name": "second"}, "add --advertise"),
    ({"nodes": 2, "extra_mount": "node-2:/a=/b,node-3:/a=/b"}, "no node node-3"),
    ({"node_names": "a-worker", "system_reserved": "node-1:cpu=1"}, "no node node-1"),
    ({"pod_subnet": "10.1.0.0/16", "network": "auto"}, "need a private --network"),
    ({"service_subnet": "10.1.0.0/16", "network": "loopback"}, "need a private --network"),
    ({"in_memory": True, "network": "10.44.0.0/16"}, "excludes a private --network"),
    ({"in_memory": True, "extra_mount": "node-1:/a=/b"}, "--in-memory excludes --extra-mount"),
    ({"etcd_servers": "https://a.invalid:1,http://b.invalid:1"}, "all be https"),
    ({"etcd_certfile": Path(__file__), "etcd_keyfile": Path(__file__)}, "https:// URLs"),
    ({"encrypt_secrets": False, "encryption_provider_config": Path(__file__)}, "excludes"),
    ({"encryption_provider_config": Path(__file__)}, "test_cluster_spec.py"),
    ({"in_memory": True, "max_nodes": 2}, "--in-memory excludes --max-nodes"),
    ({"in_memory": True, "publish": "80=api"}, "--in-memory excludes --publish"),
    (HTTPS | {"in_memory": True}, "--in-memory excludes --etcd-servers"),
    (HTTPS | {"etcd_certfile": Path(__file__)}, "given together"),
    (HTTPS | {"etcd_cafile": Path(__file__)}, "cannot use --etcd-cafile"),
    ({"etcd_servers": "http://a.invalid:1", "etcd_cafile": Path(__file__)}, "https:// URLs"),
]


def design(directory, **settings):
    settings.setdefault("network", "loopback")
    network = ClusterNetwork(Layout.at(directory), random.Random(), print)
    cluster, listener = cluster_spec.design(ClusterSpec(**settings), random.Random(), network)
    listener.close()
    return cluster


@pytest.mark.parametrize(("setting", "within", "beyond"), LIMITS)
def test_a_value_beyond_the_limits_is_refused_with_the_name_of_its_flag(setting, within, beyond):
    assert getattr(ClusterSpec(**{setting: within}), setting) == within
    with pytest.raises(LauncherError, match=f"^--{setting.replace('_', '-')}: "):
        ClusterSpec(**{setting: beyond})


@pytest.mark.parametrize(("settings", "reason"), CONFLICTS)
def test_conflicting_settings_are_refused_before_anything_is_made(tmp_path, settings, reason):
    with pytest.raises(LauncherError, match=reason):
        design(tmp_path, **settings)
    assert list(tmp_path.iterdir()) == []


def test_an_in_memory_cluster_is_one_process_that_simulates_its_nodes(tmp_path):
    cluster = design(tmp_path, in_memory=True, replicas=3, nodes=5)
    assert len(cluster.replicas) == 1
    assert cluster.nodes == ()
    assert cluster.hollow_nodes == 5
