from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.controlplane.controllers.services import endpoints
from podling.controlplane.controllers.services.endpointslice import SlicePlan, plan_slices
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests import manifests
from tests.controlplane.bench import on_bench
from tests.controlplane.controllers.objects import metadata, pod, service, uid
from tests.twin import objects as a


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


def test_a_new_slice_has_none_of_the_reserved_labels_of_its_service():
    web = a.meta(
        service(),
        labels={"service.kubernetes.io/headless": "", "kubernetes.io/service-name": "other"},
    )
    [made] = plan(web, [], []).create
    assert made["metadata"].pop("name").startswith("web-")
    labels = {
        "kubernetes.io/service-name": "web",
        "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io",
    }
    assert made == {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "generateName": "web-",
            "namespace": "default",
            "labels": labels,
            "ownerReferences": [manifests.owner_reference(web)],
        },
        "addressType": "IPv4",
        "endpoints": [],
        "ports": [],
    }


def test_the_fullest_slice_is_filled_first_and_a_duplicate_stays_in_the_first_by_name():
    web = service()
    pods = [pod(f"p{n}", address=f"10.0.0.{n}") for n in range(4)]

    def holding(name, *numbers):
        return a.meta(stored(plan(web, [pods[n] for n in numbers], []).create[0]), name=name)

    [changed] = plan(web, pods, [holding("a", 0), holding("b", 1, 2)]).update
    assert (meta.name(changed), len(changed["endpoints"])) == ("b", 3)
    for numbers in ([], [0]):
        twins = [holding(name, *numbers) for name in "ba"]
        assert plan(web, pods[: len(numbers)], twins) == SlicePlan(delete=twins[:1])


def test_only_a_slice_of_the_same_service_and_family_is_reused():
    web = service()
    first = pod()
    old = a.meta(stored(plan(web, [first], []).create[0]), name="old", annotations={"note": "x"})
    for other in (old | {"addressType": "IPv6"}, a.meta(old, ownerReferences=[])):
        found = plan(web, [first], [other])
        assert (len(found.create), found.update, found.delete) == (1, [], [other])
    for successor in (pod(), pod(uid=meta.uid(first), address="10.0.0.9")):
        [fresh] = plan(web, [successor], []).create
        reused = a.meta(fresh, name="old", uid=meta.uid(old), resourceVersion="1")
        assert plan(web, [successor], [old]) == SlicePlan(update=[reused])
    [kept] = plan(web, [first], [old | {"endpoints": [{}, *old["endpoints"]]}]).update
    assert kept == old
    assert plan(a.meta(web, labels={"team": "a"}), [first], [old]).update == [
        a.meta(old, labels=meta.labels(old) | {"team": "a"})
    ]


def test_the_ports_of_a_slice_are_read_with_their_defaults():
    assert endpoints.ports_of({"ports": [{}, {"appProtocol": "h2"}]}) == (
        ("", "TCP", 0, ""),
        ("", "TCP", 0, "h2"),
    )


def test_without_zones_a_service_that_wants_hints_is_told_so():
    found = plan_slices(service(), [pod()], [], {}, 9, Random(1), {})
    assert found.unhinted.startswith("Insufficient Node information")


@on_bench("endpointslice")
def test_only_a_pod_with_an_address_on_a_missing_node_is_reported(bench):
    etcd = {
        "labels": a.WEB | {"tier": "control-plane"},
        "annotations": {"kubernetes.io/config.mirror": "x"},
    }
    bench.create(
        a.thing("Node", "bare"),
        a.pod("plain", nodeName="bare"),
        a.pod("unbound"),
        a.pod("etcd", nodeName="replica", **etcd),
        *(a.pod(name, nodeName="gone") for name in ("new", "ended", "lost")),
    )
    for name in ("plain", "unbound", "etcd", "lost"):
        bench.become("ready", name)
    bench.become("exit:0", "ended")
    bench.create(a.service())
    assert set(bench.told) == {
        "Warning FailedToUpdateEndpointSlices: Error updating Endpoint Slices for Service "
        "default/web: skipping Pod lost for Service default/web: Node gone Not Found"
    }
    listed = bench.get("EndpointSlice/web-*")["endpoints"]
    assert {each["targetRef"]["name"]: each.get("zone") for each in listed} == dict.fromkeys(
        ("plain", "unbound", "etcd")
    )
    bench.patch("Node", metadata={"labels": {a.ZONE: "east"}})
    assert bench.told == bench.writes == []
    bench.delete("Service/web")
    assert not bench.remembers("default/web")


@on_bench("endpointslice")
def test_a_slice_that_is_being_deleted_is_replaced_but_not_an_orphan_or_a_stranger(bench):
    foreign = a.meta(
        a.thing("EndpointSlice", "foreign", addressType="IPv4"),
        labels={"kubernetes.io/service-name": "web"},
    )
    bench.create(foreign, a.service(), a.service("manual", selector=None))
    assert bench.writes == ["POST endpointslices"]
    assert not bench.remembers("default/manual")
    bench.patch("EndpointSlice/web-*", metadata={"finalizers": a.HOLD, "ownerReferences": None})
    assert not bench.writes
    bench.delete("EndpointSlice/web-*")
    assert bench.writes == ["POST endpointslices"]


@on_bench("endpointslice")
def test_an_edit_of_a_slice_is_undone(bench):
    bench.create(a.service())
    for edit in (
        {"ports": [{"port": 1}]},
        {"endpoints": [{"addresses": ["10.1.0.1"]}]},
        {"metadata": {"labels": {"stray": "yes"}}},
    ):
        bench.patch("EndpointSlice/web-*", **edit)
        assert len(bench.sent("PUT *")) == 1


def test_objects_without_a_spec_or_a_status_have_no_ports_or_addresses():
    bare = a.thing("Service", apiVersion="v1")
    addressed = a.thing("Pod", status={"podIP": "10.0.0.1"})
    assert not endpoints.is_managed(bare)
    for web in (bare, service(ports=[{"targetPort": "named"}, {}])):
        [made] = plan(web, [a.thing("Pod"), addressed], []).create
        assert (addresses(made), made["ports"]) == (["10.0.0.1"], [])
