"""The files of a new cluster, and the warnings for flags that an existing one ignores."""

from dataclasses import replace
from random import Random

import pytest

from podling.cluster import cluster_spec, etcd_access, reconfiguration
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.identity import secret_keys
from podling.cluster.machines import membership, roster
from podling.cluster.machines.roster import Machine
from podling.cluster.network.cluster_network import ClusterNetwork
from podling.cluster.state import cluster_file
from podling.kube.objects import own_volumes

ETCD = "https://etcd.example:2379"


def ignored(served, **given):
    return list(reconfiguration.ignored(served.layout, served.cluster, given))


def test_a_restored_cluster_has_the_named_nodes_and_the_ports_of_its_objects(served):
    served.front.close()
    former = replace(served.cluster, service_node_port_range="20000-20100")
    network = ClusterNetwork(served.layout, Random(), print)
    cluster, listener = cluster_spec.design(
        ClusterSpec(node_names="a-worker,b-worker"), Random(), network, former
    )
    listener.close()
    assert [node.name for node in cluster.nodes] == ["a-worker", "b-worker"]
    assert (cluster.service_node_port_range, cluster.dns_address) == ("20000-20100", "127.1.0.10")


@pytest.mark.parametrize(("nodes", "role"), [(1, "both"), (0, "replica")])
def test_the_first_machine_is_in_the_roster_and_has_the_shared_volumes(
    served, tmp_path, nodes, role
):
    machine = Machine("a", "192.0.2.1", "uid", role, 5)
    cluster = membership.on_machine(served.cluster, machine, joined=False)
    spec = ClusterSpec(advertise="192.0.2.1", name="a", nodes=nodes, shared_volumes=str(tmp_path))
    cluster_spec.create(served.layout, cluster, spec)
    assert roster.load(served.layout) == roster.Roster(cluster.cluster_id, (machine,))
    assert cluster_file.load(served.layout.cluster_file) == cluster
    assert (tmp_path / own_volumes.SHARED).is_dir()


def test_a_cluster_on_etcd_keeps_private_copies_of_its_certificates_and_makes_no_key(served):
    layout = served.layout
    files = {
        "etcd_cafile": layout.certificate("ca"),
        "etcd_certfile": layout.certificate("admin"),
        "etcd_keyfile": layout.key("admin"),
    }
    assert len(ignored(served, **files)) == 3
    served.change(etcd_servers=ETCD)
    cluster_spec.create(layout, served.cluster, ClusterSpec(etcd_servers=ETCD, **files))
    assert not layout.encryption.exists() and not ignored(served, **files)
    config = etcd_access.stored_config(layout, ETCD)
    assert (
        config == etcd_access.config(ETCD, files.values()) != etcd_access.config(ETCD, [None] * 3)
    )
    assert not (layout.pki / "etcd-client.key").stat().st_mode & 0o077
    (warning,) = ignored(served, etcd_cafile=layout.certificate("admin"))
    assert warning.endswith("etcd-ca.crt when it starts")
    assert "restore a `podling backup`" in ignored(served, etcd_servers="http://other:1")[1]


def test_given_keys_are_taken_at_creation_and_later_only_by_a_rotation(served, tmp_path):
    keys = tmp_path / "keys.yaml"
    keys.write_text(secret_keys.first_file())
    assert ignored(served, encrypt_secrets=True) and ignored(
        served, encryption_provider_config=keys
    )
    cluster_spec.create(served.layout, served.cluster, ClusterSpec(encryption_provider_config=keys))
    assert not ignored(served, encrypt_secrets=True, encryption_provider_config=keys)
    keys.write_text(secret_keys.first_file())
    warnings = ignored(served, encrypt_secrets=False, encryption_provider_config=keys)
    assert [each.endswith("podling encryption rotate") for each in warnings] == [True, True]
