"""Nodes come when pods fit nowhere, and go when they have nothing to do."""

import asyncio
from typing import Any

import pytest

from podling.controlplane.controllers.nodes.node_fit import (
    HOST_NAME,
    Host,
    holds_volume,
    is_unneeded,
    needs_node,
    waits_for_node,
)
from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import User
from tests.controlplane.controllers.objects import node, pod
from tests.controlplane.controllers.simulated import events, simulated
from tests.manifests import an_owner
from tests.twin.objects import beside, required, taint


def sized(name: str, cpu: str = "2", **labels: str) -> Object:
    made = node(name)
    made["metadata"]["labels"] = labels
    made["status"]["allocatable"] = {"cpu": cpu, "memory": "4Gi", "pods": "110"}
    return made


def wanting(cpu: str, **spec: Any) -> Object:
    return pod(image="x", requests={"cpu": cpu}, **{"nodeName": "", **spec})


@pytest.mark.parametrize(
    ("wanted", "fits"),
    [
        (wanting("2"), True),
        (wanting("2001m"), False),
        (wanting("1", nodeSelector={"disk": "ssd"}), True),
        (wanting("1", nodeSelector={"disk": "tape"}), False),
        (wanting("1", nodeSelector={"kubernetes.io/hostname": "node-1"}), False),
    ],
)
def test_another_node_helps_only_pods_that_fit_an_empty_one(wanted: Object, fits: bool) -> None:
    like = sized("node-1", disk="ssd", **{"kubernetes.io/hostname": "node-1"})
    assert Host(like, ()).twin().takes(wanted) is fits


def near(app: str, key: str, kind: str = "podAffinity") -> Object:
    term = {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": key}
    return {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


def spread(key: str) -> Object:
    constraint = {"topologyKey": key, "whenUnsatisfiable": "DoNotSchedule"}
    return {"topologySpreadConstraints": [constraint]}


@pytest.mark.parametrize(
    ("spec", "helps"),
    [
        (near("db", HOST_NAME), False),
        (near("db", "zone"), True),
        (near("db", "rack"), False),
        (near("absent", "zone"), False),
        (near("web", HOST_NAME), True),  # the first of pods that want each other
        (near("db", HOST_NAME, "podAntiAffinity"), True),
        (near("db", "zone", "podAntiAffinity"), False),
        (spread(HOST_NAME), True),
        (spread("rack"), False),
    ],
)
def test_another_node_is_in_the_same_zone_and_has_no_workload(spec: Object, helps: bool) -> None:
    like = sized("node-1", zone="a", **{HOST_NAME: "node-1"})
    full = Host(like, (wanting("2", labels={"app": "db"}),))
    assert needs_node(wanting("1", **spec), [full], full.twin()) is helps


@pytest.mark.parametrize(
    ("controller", "there", "elsewhere", "unneeded"),
    [
        ("ReplicaSet", wanting("500m"), "1", True),
        ("ReplicaSet", wanting("500m"), "1600m", False),
        ("ReplicaSet", wanting("1"), "0", False),
        ("ReplicaSet", wanting("500m", volumes=[{"name": "v", "emptyDir": {}}]), "1", False),
        ("ReplicaSet", wanting("500m", nodeSelector={"disk": "ssd"}), "1", False),
        ("DaemonSet", wanting("2"), "2", True),
        ("Job", wanting("500m"), "1", False),
        ("", wanting("500m"), "1", False),
    ],
)
def test_a_node_is_unneeded_if_its_pods_can_move_without_loss(
    controller: str, there: Object, elsewhere: str, unneeded: bool
) -> None:
    there["metadata"]["ownerReferences"] = [{"kind": controller, "controller": bool(controller)}]
    other = Host(sized("node-1"), (wanting(elsewhere),))
    assert is_unneeded(Host(sized("node-2", disk="ssd"), (there,)), [other]) is unneeded


@pytest.mark.release
@simulated(max_nodes=3)
async def test_no_node_comes_for_a_missing_claim_and_none_goes_with_a_volume(user: User) -> None:
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    await user.create(kinds.POD, "full", specs.pod(cpu="4"))
    await user.create(kinds.POD, "db", specs.pod(volumes=volumes))
    await asyncio.sleep(30)
    assert len(user.state.of(kinds.NODE)) == 1
    await user.create(kinds.PERSISTENT_VOLUME_CLAIM, "data", specs.claim())
    await user.until_condition(kinds.POD, "db", "Ready")
    await user.delete(kinds.POD, "db")
    await asyncio.sleep(300)
    assert len(user.state.of(kinds.NODE)) == 2
    await user.delete(kinds.PERSISTENT_VOLUME_CLAIM, "data")
    await user.until_count(kinds.NODE, "", 1)


@pytest.mark.release
@simulated(max_nodes=2)
async def test_an_instance_that_never_registers_is_replaced(user: User) -> None:
    await user.create(kinds.POD, "full", specs.pod(cpu="4"))
    user.machines.broken.add("node-2")
    await user.create(kinds.POD, "web", specs.pod())
    await user.until_condition(kinds.POD, "web", "Ready")
    assert list(await user.machines.instances()) == ["node-1", "node-3"]
    assert events(user, "web", "ScaleUpTimedOut")


def test_a_node_holds_only_the_volumes_that_are_tied_to_it() -> None:
    term = {"matchExpressions": [{"key": HOST_NAME, "operator": "In", "values": ["a"]}]}
    local = {"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}}
    assert holds_volume("a", local)
    assert not holds_volume("b", local)
    assert not holds_volume("a", {"spec": {}})


SAFE = "cluster-autoscaler.kubernetes.io/safe-to-evict"


@pytest.mark.parametrize(
    ("fields", "neighbor", "unneeded"),
    [
        ({}, {}, True),
        ({"annotations": {SAFE: "false"}}, {}, False),
        ({"annotations": {SAFE: "true"}, "owner": None}, {}, True),
        ({"owner": an_owner("Node"), "host_port": 80}, {}, True),
        ({"host_port": 80}, None, False),
        ({"annotations": {SAFE: "true"}, "host_port": 80}, None, True),
        ({"annotations": {SAFE: "true"}, "host_port": 80}, {}, False),
        ({"volumes": [{"hostPath": {}}]}, {}, False),
        ({"requests": {"memory": "1Gi"}}, {}, False),
        ({"requests": {"cpu": "400m"}}, {"requests": {"cpu": "1500m"}}, False),
        (near("db", "zone"), {}, False),
        (near("db", "zone", "podAntiAffinity"), {}, False),
        (spread("zone"), {}, False),
        (near("db", "zone"), None, False),
        (near("db", "zone", "podAntiAffinity"), None, False),
        ({"topologySpreadConstraints": [{"whenUnsatisfiable": "ScheduleAnyway"}]}, {}, True),
        ({}, near("web", "zone", "podAntiAffinity"), False),
    ],
)
def test_what_keeps_two_pods_on_their_node(fields, neighbor, unneeded) -> None:
    pods = tuple(pod(name, **{"owner": an_owner("ReplicaSet")} | fields) for name in "ab")
    others = (
        [Host(sized("x"), ())] * 2 if neighbor is None else [Host(sized("x"), (pod(**neighbor),))]
    )
    assert is_unneeded(Host(sized("node-2"), pods), others) is unneeded


@pytest.mark.parametrize(
    ("condition", "fields", "waits"),
    [
        ({}, {}, True),
        ({"reason": "SchedulingGated"}, {}, False),
        ({"message": "unbound PersistentVolumeClaims"}, {}, False),
        ({}, {"nominatedNodeName": "x"}, False),
        ({}, {"phase": "Failed"}, False),
    ],
)
def test_which_pods_wait_for_a_node(condition, fields, waits) -> None:
    refused = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"} | condition
    assert waits_for_node(pod(status={"conditions": [refused], **fields})) is waits


@pytest.mark.parametrize(
    ("more", "helps"),
    [({}, False), ({"namespaces": ["other"]}, True), ({"namespaceSelector": {}}, True)],
)
def test_a_partner_in_another_namespace_counts_if_the_term_says_so(more, helps) -> None:
    full = Host(sized("node-1", zone="a"), (wanting("2", labels={"app": "db"}, namespace="other"),))
    affinity = required("podAffinity", [beside("zone", {"app": "db"}, **more)])
    assert needs_node(wanting("1", affinity=affinity), [full], full.twin()) is helps


def test_no_node_is_needed_while_one_has_room_and_no_taint() -> None:
    free, tainted = sized("node-1"), sized("node-1") | {"spec": {"taints": [taint("NoSchedule")]}}
    twin = Host(free, ()).twin()
    assert [needs_node(wanting("1"), [Host(each, ())], twin) for each in (free, tainted)] == [
        False,
        True,
    ]


def test_a_new_node_has_the_daemons_of_its_model_and_limited_room():
    daemon = wanting("1500m", owner=an_owner("DaemonSet"))
    twin = Host(sized("node-1"), (daemon, wanting("500m"))).twin()
    assert [twin.takes(wanting(cpu)) for cpu in ("500m", "501m")] == [True, False]
    assert not twin.takes(pod(requests={"example.com/gpu": "1"}))
    small = sized("small") | {"status": {"allocatable": {"pods": "2"}}}
    assert [Host(small, (pod(),) * count).takes(pod()) for count in (1, 2)] == [True, False]
    assert not Host({"metadata": {}}, ()).takes(pod())
    assert not waits_for_node(pod())


def test_what_a_new_node_is_near_to():
    def helps(hosts, **spec):
        return needs_node(wanting("1", **spec), hosts, hosts[0].twin())

    here = Host(sized("here", zone="a"), (wanting("2", labels={}),))
    there = Host(sized("there", zone="b"), (wanting("2"),))
    assert not helps([here, there], **near("web", "zone"))
    assert helps([there, here], **near("web", "zone"))
    assert helps([there], **near("web", "rack", "podAntiAffinity"))
    assert helps([there], affinity=required("podAntiAffinity", [{"topologyKey": "zone"}]))
    assert not helps([here, Host(sized("free"), ())])


def test_pods_that_are_stopping_and_other_resources_do_not_keep_a_node():
    owned = {"owner": an_owner("ReplicaSet")}
    small = sized("small") | {"status": {"allocatable": {"pods": "1", "cpu": "2"}}}
    pods = (
        wanting("2", deleting=True),
        wanting("999m", volumes=[{"secret": {}}], ports=[{"containerPort": 80}], **owned),
    )
    assert is_unneeded(Host(small, pods), [Host(sized("other"), ())])
