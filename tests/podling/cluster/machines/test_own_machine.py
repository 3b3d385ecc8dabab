"""What a machine checks about itself before it starts as a member."""

import socket
from dataclasses import replace

import pytest

from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.machines import machine_reports, membership
from podling.cluster.machines.machine_messages import Report
from podling.cluster.machines.roster import Machine, MachineError
from podling.cluster.state.cluster_file import MachineEntry
from podling.kube.objects import own_volumes
from podling.node.network.firewall import PEER_NETWORK_PORT
from tests.podling.cluster.served import CLUSTER, machines

GOOD = Machine("a" * 48, "192.0.2.1", "uid")


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        *(({"name": name}, "cannot name") for name in ("a" * 49, "A", "store", "a-shim")),
        ({"address": "example.org"}, "takes an IPv4 address"),
        *(({"address": a}, "cannot reach") for a in ("127.0.0.2", "0.0.0.0", "224.0.0.1")),
        ({"role": "witness"}, "not a machine that"),
        ({"uid": "a/b"}, "not a machine that"),
    ],
)
def test_a_machine_that_others_could_not_use_is_refused(fields, reason):
    membership.validate(GOOD)
    with pytest.raises(MachineError, match=reason):
        membership.validate(replace(GOOD, **fields))


@pytest.mark.parametrize(
    ("role", "store", "ports"),
    [
        ("replica", True, {6443, 6444, 6445, 2380}),
        ("replica", False, {6443, 6444, 6445}),
        ("node", True, {6445, 10250, PEER_NETWORK_PORT}),
    ],
)
def test_each_role_needs_only_its_own_ports(role, store, ports):
    assert set(replace(GOOD, role=role).ports(store=store)) == ports


def test_a_port_that_is_taken_is_named():
    own = machines()[2]
    with socket.create_server((own.address, 6445)):
        refusal = pytest.raises(MachineError, match=f"{own.address}:6445 is in use")
        with refusal, membership.listening(own, store=False):
            pytest.fail("the port counts as free")


@pytest.mark.parametrize(
    ("role", "joined", "processes"),
    [
        ("both", True, "replica-d-store replica-d machine node-d-shim node-d"),
        ("node", True, "machine node-d-shim node-d"),
        ("replica", False, "replica-d-store replica-d machine hollow-nodes"),
    ],
)
def test_a_machine_runs_the_processes_of_its_role(role, joined, processes):
    machine = Machine("d", "192.0.2.4", "uid", role)
    cluster = membership.on_machine(replace(CLUSTER, hollow_nodes=2), machine, joined=joined)
    assert cluster.process_names == tuple(processes.split())
    assert cluster.machine == MachineEntry("d", "192.0.2.4", "uid", joined)
    assert not cluster.established, "its empty store would count as lost"
    for node in cluster.nodes:
        assert (node.address, node.kubelet_port) == ("192.0.2.4", 10250)


def test_shared_volumes_are_linked_but_never_made_on_the_local_disk(served, tmp_path):
    cluster = replace(CLUSTER, shared_volumes=str(tmp_path / "mount"))
    membership.check_shared_volumes(CLUSTER)
    for _ in range(2):
        membership.link_shared_volumes(served.layout, cluster)
    with pytest.raises(MachineError, match="mount it here"):
        membership.check_shared_volumes(cluster)
    (tmp_path / "mount" / own_volumes.SHARED).mkdir(parents=True)
    membership.check_shared_volumes(cluster)
    assert (served.layout.volumes / own_volumes.SHARED).is_dir()


def test_a_machine_learns_of_its_removal_or_a_restore_from_another_replica(served):
    served.join()
    own, other = map(served.agent, machines()[:2])
    own.answers["GET /v1/hello"] = 200, {"cluster_id": 7}
    other.answers["GET /v1/hello"] = 200, {"removed_from": 7}
    with pytest.raises(MachineError, match="a was removed"):
        membership.check_not_removed(served.layout, served.cluster.machine)
    assert not list(membership.restored_replicas(served.layout))
    other.answers["GET /v1/hello"] = 200, {"cluster_id": 8}
    assert list(membership.restored_replicas(served.layout)) == [machines()[1]]


def test_a_machine_is_served_once_its_replica_votes_or_if_it_has_none_by_any(served):
    def is_served(cluster, store, *serving):
        agent.answers["GET /v1/report"] = 200, {"store": store, "serving": serving}
        try:
            membership.check_served(session, cluster)
        except ProbeError:
            return False
        return True

    served.join()
    agent = served.agent(machines()[0])
    only_node = replace(served.cluster, replicas=())
    with ApiProbe.of(served.layout).session(60) as session:
        assert is_served(served.cluster, "follower", "a") and is_served(only_node, "", "b")
        assert not is_served(served.cluster, "learner", "a") and not is_served(only_node, "")


def test_each_machine_gives_its_report_or_at_least_its_time(served):
    served.join()
    a, b, c = map(served.agent, machines())
    a.answers["GET /v1/report"] = 200, {"version": "1.0", "from a later version": 1}
    b.answers["GET /v1/report"] = 200, {}
    c.answers["GET /v1/hello"] = 200, {"authority": "", "time": 5, "has_store": True}
    reports = machine_reports.collect(served.layout)
    assert reports == list(zip(machines(), (Report("1.0"), None, None), strict=True))
    assert "links" in a.requests[0].query
    assert [machine_reports.time_of(each) for each in machines()[1:]] == [None, 5]
