"""Endpoints from pods, and EndpointSlices from the Endpoints that people write."""

import pytest

from podling.controlplane.controllers.services import endpoints_mirroring
from podling.controlplane.controllers.services.endpoints_mirroring import plan_mirror
from podling.controlplane.controllers.services.endpoints_objects import plan_endpoints
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests import manifests
from tests.controlplane.bench import on_bench
from tests.controlplane.controllers.objects import metadata, pod, service
from tests.twin import objects as a


def made(obj: Object, *pods: Object) -> Object:
    """The Endpoints of a Service with these pods."""
    return plan_endpoints(obj, pods, None)


def test_endpoints_list_ready_and_unready_pods() -> None:
    found = made(service(), pod("a"), pod("b", ready=False), pod("c", deleting=True))
    (subset,) = found["subsets"]
    assert [one["targetRef"]["name"] for one in subset["addresses"]] == ["a"]
    assert [one["targetRef"]["name"] for one in subset["notReadyAddresses"]] == ["b"]
    assert subset["ports"] == [{"name": "http", "port": 8080, "protocol": "TCP"}]
    assert meta.labels(found) == {"endpoints.kubernetes.io/managed-by": "endpoint-controller"}


def test_endpoints_that_are_right_stay_and_others_are_put_right() -> None:
    web, pods = service(), [pod("a")]
    right = plan_endpoints(web, pods, None)
    assert plan_endpoints(web, pods, right) == right
    assert plan_endpoints(web, pods, {**right, "subsets": []}) == right


def test_each_port_is_in_one_subset() -> None:
    web = service(ports=[{"port": 1, "targetPort": "named"}, {"port": 2}])
    both = pod("a", containers=[{"ports": [{"name": "named", "containerPort": 1}]}])
    subsets = made(web, both, pod("b"))["subsets"]
    assert [(len(each["ports"]), len(each["addresses"])) for each in subsets] == [(1, 1), (1, 2)]


def written(*subsets: Object) -> Object:
    header = {"apiVersion": "v1", "kind": "Endpoints", "metadata": metadata("web")}
    return {**header, "subsets": list(subsets)}


def test_each_family_and_set_of_ports_has_a_slice() -> None:
    ports = [{"name": "http", "port": 80, "protocol": "TCP"}]
    addresses = [{"ip": "10.0.0.1"}, {"ip": "fd00::1"}]
    unready = [{"ip": "10.0.0.2"}]
    found = written({"addresses": addresses, "notReadyAddresses": unready, "ports": ports})
    slices, events = plan_mirror(found)
    assert [
        (one["addressType"], [(x["addresses"][0], x["conditions"]) for x in one["endpoints"]])
        for one in slices
    ] == [
        ("IPv4", [("10.0.0.1", {"ready": True}), ("10.0.0.2", {"ready": False})]),
        ("IPv6", [("fd00::1", {"ready": True})]),
    ]
    assert not events
    assert slices[0]["metadata"]["generateName"] == "web-"
    assert plan_mirror(found) == (slices, events)


def test_what_is_not_mirrored_is_said() -> None:
    many = [{"ip": f"10.0.{n // 250}.{n % 250}"} for n in range(endpoints_mirroring.CAPACITY + 2)]
    slices, events = plan_mirror(written({"addresses": [{"ip": "010.0.0.1"}, *many, {"ip": "x"}]}))
    assert len(slices[0]["endpoints"]) == endpoints_mirroring.CAPACITY
    assert dict(events) == {
        "InvalidIPAddress": "Skipped 2 invalid IP addresses when mirroring to EndpointSlices",
        "TooManyAddressesToMirror": "A max of 1000 addresses can be mirrored to EndpointSlices "
        "per Endpoints subset. 2 addresses were skipped",
    }


@pytest.mark.parametrize(
    ("ready", "unready", "shown"), [(999, 1, [999, 1]), (999, 2, [999, 1]), (1001, 0, [1000])]
)
def test_endpoints_have_a_thousand_addresses_at_most_and_prefer_ready_ones(ready, unready, shown):
    found = made(service(ports=[]), *[pod(ready=False)] * unready, *[pod()] * ready)
    [subset] = found["subsets"]
    assert list(map(len, subset.values())) == shown
    truncated = {"endpoints.kubernetes.io/over-capacity": "truncated"}
    assert meta.annotations(found) == (truncated if ready + unready > 1000 else {})


def test_endpoints_have_the_labels_of_their_service_and_sorted_addresses():
    web = a.meta(service(), labels={"team": "a", "service.kubernetes.io/headless": ""})
    labels = {"team": "a", "endpoints.kubernetes.io/managed-by": "endpoint-controller"}
    assert made(web) == a.meta(
        a.thing("Endpoints", apiVersion="v1"), namespace="default", labels=labels
    )
    [subset] = made(web, pod(address="10.0.0.2"), pod(address="10.0.0.1"))["subsets"]
    assert [each["ip"] for each in subset["addresses"]] == ["10.0.0.1", "10.0.0.2"]


def test_a_pod_that_is_not_shown_does_not_split_the_ports():
    web = service(ports=[{"port": 1, "targetPort": "named"}, {"port": 2}])
    both = pod("a", containers=[{"ports": [{"name": "named", "containerPort": 1}]}])
    [subset] = made(web, both, pod("b", deleting=True))["subsets"]
    assert [each["port"] for each in subset["ports"]] == [1, 2]


def test_subsets_with_the_same_ports_are_mirrored_into_one_slice():
    subsets = [
        {"addresses": [{"ip": ip}], "ports": [{"port": 80}]} for ip in ("fd00::01", "fd00::2")
    ]
    found = a.meta(
        written(*subsets),
        labels={"team": "a"},
        annotations={"endpoints.kubernetes.io/last-change-trigger-time": "x"},
    )
    [mirror], _ = plan_mirror(found)
    assert mirror["metadata"].pop("name").startswith("web-")
    labels = {
        "team": "a",
        "kubernetes.io/service-name": "web",
        "endpointslice.kubernetes.io/managed-by": "endpointslicemirroring-controller.k8s.io",
    }
    assert mirror == {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "generateName": "web-",
            "namespace": "default",
            "labels": labels,
            "ownerReferences": [manifests.owner_reference(found)],
        },
        "addressType": "IPv6",
        "endpoints": [
            {"addresses": [ip], "conditions": {"ready": True}} for ip in ("fd00::1", "fd00::2")
        ],
        "ports": [{"name": "", "protocol": "TCP", "port": 80}],
    }
    assert plan_mirror({}) == ([], [])


def by_hand(*addresses):
    return [{"addresses": [{"ip": each} for each in addresses], "ports": [{"port": 80}]}]


@on_bench("endpointslicemirroring")
def test_a_mirror_follows_its_endpoints_to_their_end_and_leaves_other_slices(bench):
    foreign = a.meta(
        a.thing("EndpointSlice", "foreign", addressType="IPv4"),
        labels={"kubernetes.io/service-name": "web"},
    )
    held = a.meta(a.thing("Endpoints", subsets=by_hand("10.1.0.1")), finalizers=a.HOLD)
    bench.create(foreign, held)
    assert not bench.writes
    bench.create(a.service(selector=None))
    assert bench.writes == ["POST endpointslices"]
    path = f"endpointslices/{bench.names('EndpointSlice/web-*')[0]}"
    bench.delete("Endpoints/web")
    bench.patch(
        "Endpoints/web", subsets=by_hand(*(f"10.2.{n // 250}.{n % 250}" for n in range(1001)))
    )
    assert bench.writes == [f"PUT {path}"]
    assert (*bench.events, *bench.sources) == (
        "Warning TooManyAddressesToMirror",
        "endpoint-slice-mirroring-controller",
    )
    bench.change("Service/web", selector=a.WEB)
    assert bench.writes == [f"DELETE {path}"]


@on_bench("endpoint")
def test_an_edit_of_endpoints_lasts_until_a_change_that_upstream_notices(bench):
    def is_undone(change, *arguments, **fields):
        bench.patch("Endpoints/web", subsets=by_hand("10.1.0.1"))
        assert not bench.writes
        change(*arguments, **fields)
        return bool(bench.writes)

    bench.create(a.service(selector=a.WEB | {"tier": "front"}))
    assert not is_undone(bench.create, a.pod("half"), a.pod("bare", labels=None))
    assert is_undone(
        bench.create,
        *(a.pod(name, labels=a.WEB | {"tier": "front"}, nodeName="node-a") for name in "pqr"),
    )
    assert is_undone(bench.patch, "Pod/q", metadata={"labels": None})
    assert is_undone(bench.delete, "Pod/r", grace=30)
    assert is_undone(bench.become, "unready", "p")
    assert not is_undone(bench.patch, "Pod/p", metadata={"labels": {"more": "x"}})
    assert is_undone(bench.report, "Pod/p", podIPs=[{"ip": "10.200.0.1"}, {"ip": "fd00::1"}])
    assert is_undone(
        bench.patch,
        "Endpoints/web",
        metadata={"annotations": {"endpoints.kubernetes.io/last-change-trigger-time": "earlier"}},
    )
    bench.patch("Endpoints/web", metadata={"labels": {"more": "x"}})
    assert not bench.writes
    assert not is_undone(bench.patch, "Endpoints/web", subsets=None)


@on_bench("endpoint")
def test_a_change_that_is_undone_before_the_cache_shows_the_write_is_published(bench):
    bench.create(a.service(), a.pod())
    bench.become("ready")
    bench.change("Service/web", ports=[{"port": 81}])
    with bench.lagging("Endpoints"):
        bench.patch("Pod", metadata={"labels": None})
        bench.patch("Pod", metadata={"labels": a.WEB})
    assert bench.get("Endpoints/web")["subsets"]


def test_ports_with_the_same_addresses_and_readiness_share_a_slice() -> None:
    def subset(field: str, *ports: int) -> Object:
        return {field: [{"ip": "10.0.0.1"}], "ports": [{"name": f"p{n}", "port": n} for n in ports]}

    subsets = subset("notReadyAddresses", 3), subset("addresses", 1), subset("addresses", 2, 3)
    slices, _ = plan_mirror(written(*subsets))
    assert [[port["port"] for port in one["ports"]] for one in slices] == [[3], [1, 2]]
    assert [[x["conditions"]["ready"] for x in one["endpoints"]] for one in slices] == [
        [False],
        [True],
    ]
