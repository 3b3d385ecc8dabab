from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.controlplane.controllers.services import endpoints
from podling.controlplane.controllers.services.endpointslice import SlicePlan, plan_slices
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.simulate.cluster.scenarios import specs
from podling.simulate.cluster.user import User
from tests.controlplane.controllers.objects import metadata, pod, service, uid
from tests.controlplane.controllers.simulated import simulated


def plan(obj: Object, pods: list[Object], slices: list[Object], capacity: int = 100) -> SlicePlan:
    return plan_slices(obj, pods, slices, {"node-1": "zone-a"}, capacity, Random(1))


def stored(made: Object) -> Object:
    """As the API server gives a created slice back."""
    return {
        **made,
        "metadata": {
            **metadata(meta.name(made)),
            **made["metadata"],
            "uid": uid(),
            "resourceVersion": "1",
        },
    }


def addresses(obj: Object) -> list[str]:
    return [endpoint["addresses"][0] for endpoint in obj["endpoints"]]


@pytest.mark.parametrize(
    ("fields", "spec", "expected"),
    [
        ({}, {}, (True, True, False)),
        ({"ready": False}, {}, (False, False, False)),
        ({"deleting": True}, {}, (False, True, True)),
        ({"ready": False}, {"publishNotReadyAddresses": True}, (True, False, False)),
    ],
)
def test_an_endpoint_says_in_what_state_it_is(
    fields: dict[str, Any], spec: Object, expected: tuple[bool, bool, bool]
) -> None:
    [made] = plan(service(**spec), [pod(**fields)], []).create
    [endpoint] = made["endpoints"]
    state = endpoint["conditions"]
    assert (state["ready"], state["serving"], state["terminating"]) == expected
    assert (endpoint["nodeName"], endpoint["zone"]) == ("node-1", "zone-a")
    assert endpoint["targetRef"]["kind"] == "Pod"


FOR_ZONE, FOR_NODE = {"forZones": [{"name": "zone-a"}]}, {"forNodes": [{"name": "node-1"}]}


@pytest.mark.parametrize(
    ("distribution", "ready", "hints"),
    [
        (None, True, None),
        ("PreferClose", True, FOR_ZONE),
        ("PreferSameZone", True, FOR_ZONE),
        ("PreferSameNode", True, FOR_ZONE | FOR_NODE),
        ("PreferSameNode", False, None),
    ],
)
def test_ready_endpoints_get_the_hints_of_the_traffic_distribution(
    distribution: str | None, ready: bool, hints: Object | None
) -> None:
    [made] = plan(service(trafficDistribution=distribution), [pod(ready=ready)], []).create
    assert made["endpoints"][0].get("hints") == hints


@simulated()
async def test_hints_follow_the_zone_of_a_node_and_the_service(user: User) -> None:
    def hints() -> list[Object | None]:
        slices = user.state.of(kinds.ENDPOINT_SLICE, "web")
        found = [each for one in slices for each in one.get("endpoints") or ()]
        return [each.get("hints") for each in found if each["conditions"]["ready"]]

    await user.create(kinds.DEPLOYMENT, "web", specs.workload("web", replicas=1))
    spec = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
    await user.create(kinds.SERVICE, "web", spec | {"trafficDistribution": "PreferSameZone"})
    await user.until("a node without a zone gives no hint", lambda: hints() == [None])
    [node] = user.state.of(kinds.NODE, "")
    labels = {"metadata": {"labels": {endpoints.TOPOLOGY_ZONE: "zone-a"}}}
    await user.client.patch(kinds.NODE, meta.name(node), labels)
    await user.change(kinds.SERVICE, "web", trafficDistribution="PreferClose")
    await user.until("the zone is hinted", lambda: hints() == [FOR_ZONE])
    await user.change(kinds.SERVICE, "web", trafficDistribution=None)
    await user.until("the hint is removed", lambda: hints() == [None])


def test_a_slice_is_found_by_its_labels_and_owner() -> None:
    web = service()
    web["metadata"]["labels"] = {"team": "a"}
    [made] = plan(web, [pod()], []).create
    assert meta.labels(made) == {
        "team": "a",
        "kubernetes.io/service-name": "web",
        "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io",
    }
    assert meta.is_controlled_by(made, web)
    assert made["addressType"] == "IPv4"
    assert made["ports"] == [{"name": "http", "protocol": "TCP", "port": 8080}]


@pytest.mark.parametrize(
    "unwanted", [pod(address=""), pod(phase="Succeeded"), pod(phase="Failed"), pod(address="::1")]
)
def test_who_cannot_be_reached_is_no_endpoint(unwanted: Object) -> None:
    [made] = plan(service(), [unwanted], []).create
    assert made["endpoints"] == []


def test_nothing_to_do_is_nothing_done() -> None:
    web, pods = service(), [pod("a", address="10.0.0.1"), pod("b", address="10.0.0.2")]
    existing = [stored(made) for made in plan(web, pods, []).create]
    assert plan(web, pods, existing) == SlicePlan()


def test_changes_stay_in_the_slice_where_they_are() -> None:
    web = service()
    pods = [pod(f"p{n}", address=f"10.0.0.{n}") for n in range(5)]
    first = [stored(made) for made in plan(web, pods, [], capacity=3).create]
    assert [len(made["endpoints"]) for made in first] == [3, 2]
    gone = plan(web, pods[1:], first, capacity=3)
    assert [addresses(one) for one in gone.update] == [["10.0.0.1", "10.0.0.2"]]
    assert (gone.create, gone.delete) == ([], [])
    more = plan(web, [*pods, pod("new", address="10.0.0.9")], first, capacity=3)
    assert [addresses(one) for one in more.update] == [["10.0.0.3", "10.0.0.4", "10.0.0.9"]]
    assert more.create == []


def test_the_last_slice_stays_when_it_is_empty_and_others_go() -> None:
    web = service()
    pods = [pod(f"p{n}", address=f"10.0.0.{n}") for n in range(4)]
    existing = [stored(made) for made in plan(web, pods, [], capacity=2).create]
    emptied = plan(web, [], existing, capacity=2)
    assert [addresses(one) for one in emptied.update] == [[]]
    assert emptied.update[0]["ports"] == []
    assert len(emptied.delete) == 1
    assert emptied.create == []


def serving(name: str, address: str, number: int, **fields: Any) -> Object:
    """A pod that calls its port `web`, whatever number it has."""
    ports = [{"name": "web", "containerPort": number, "protocol": "TCP"}]
    container = {"name": "main", "image": "i", "ports": ports}
    return pod(name, address=address, containers=[container], **fields)


def test_a_port_by_name_is_each_pods_own() -> None:
    web = service(ports=[{"name": "http", "port": 80, "targetPort": "web"}])
    pods = [serving("a", "10.0.0.1", 8080), serving("b", "10.0.0.2", 9090)]
    made = plan(web, pods, []).create
    assert {one["ports"][0]["port"]: addresses(one) for one in made} == {
        8080: ["10.0.0.1"],
        9090: ["10.0.0.2"],
    }


def test_several_ports_share_a_slice() -> None:
    ports = [
        {"name": "a", "port": 80, "targetPort": 8080},
        {"name": "b", "port": 53, "protocol": "UDP"},
    ]
    [made] = plan(service(ports=ports), [pod()], []).create
    assert made["ports"] == [
        {"name": "a", "protocol": "TCP", "port": 8080},
        {"name": "b", "protocol": "UDP", "port": 53},
    ]
    assert endpoints.ports_of(made) == (("a", "TCP", 8080, ""), ("b", "UDP", 53, ""))


def test_a_headless_service_is_marked_and_knows_host_names() -> None:
    web = service(clusterIP="None", ports=[])
    [made] = plan(web, [pod(hostname="first", subdomain="web")], []).create
    assert meta.labels(made)["service.kubernetes.io/headless"] == ""
    assert made["endpoints"][0]["hostname"] == "first"
    assert made["ports"] == []


def test_a_service_that_is_being_deleted_keeps_its_slices_but_gets_none() -> None:
    web = service()
    existing = [stored(made) for made in plan(web, [pod()], []).create]
    web["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert plan(web, [pod(ready=False)], existing).update
    assert plan(web, [pod()], []) == SlicePlan()


@pytest.mark.parametrize(("count", "hinted"), [(1, ""), (3, ""), (4, "aabb"), (5, "")])
def test_topology_aware_hints_share_endpoints_among_zones(count: int, hinted: str) -> None:
    pods = [pod(f"p{n}", address=f"10.0.0.{n}") for n in range(count)]
    found = plan_slices(service(), pods, [], {"node-1": "a"}, 9, Random(1), {"a": 0.5, "b": 0.5})
    hints = [each["hints"] for each in found.create[0]["endpoints"] if "hints" in each]
    assert sorted(each["forZones"][0]["name"] for each in hints) == list(hinted)
    assert bool(found.unhinted) != bool(hinted)


def carried_out(found: SlicePlan, slices: list[Object]) -> list[Object]:
    """The slices after a plan."""
    gone = {meta.uid(one) for one in (*found.delete, *found.update)}
    kept = [one for one in slices if meta.uid(one) not in gone]
    return kept + found.update + [stored(made) for made in found.create]


POD_STATES = st.fixed_dictionaries(
    {
        "number": st.sampled_from([3000, 3001]),
        "ready": st.booleans(),
        "phase": st.sampled_from(["Running", "Running", "Succeeded"]),
    }
)


@given(st.lists(st.lists(st.none() | POD_STATES, min_size=5, max_size=5), max_size=6))
def test_whatever_becomes_of_pods_their_slices_say_it(history: list[list[Any]]) -> None:
    """Each step gives the state of five pods, or that one is not there."""
    web = service(ports=[{"name": "http", "port": 80, "targetPort": "web"}])
    slices: list[Object] = []
    for states in history:
        pods = [serving(f"p{n}", f"10.0.0.{n}", **state) for n, state in enumerate(states) if state]
        slices = carried_out(plan(web, pods, slices, capacity=2), slices)
        found = sorted(
            (endpoint["addresses"][0], port["port"], endpoint["conditions"]["ready"])
            for one in slices
            for port in one["ports"]
            for endpoint in one["endpoints"]
        )
        assert found == [
            (f"10.0.0.{n}", state["number"], state["ready"])
            for n, state in enumerate(states)
            if state and state["phase"] == "Running"
        ]
        assert plan(web, pods, slices, capacity=2) == SlicePlan()
        assert slices
