"""What the controllers of Services write and report, and when."""

import asyncio

import pytest

from podling.kube import kinds
from podling.kube.objects import conditions, meta
from tests.controlplane.bench import Bench, on_bench
from tests.twin import objects as a

TRIGGER_TIME = "endpoints.kubernetes.io/last-change-trigger-time"


def endpoints(bench):
    return [one for each in bench.all("EndpointSlice/web-*") for one in each["endpoints"] or ()]


@on_bench("endpoint endpointslice")
def test_endpoints_say_when_their_cause_happened(bench):
    def times():
        both = bench.get("Endpoints/web"), bench.get("EndpointSlice/web-*")
        return {meta.annotations(each).get(TRIGGER_TIME) for each in both}

    bench.create(a.node("a"), a.service(), a.pod(nodeName="node-a"))
    assert times() == {bench.get("Service/web")["metadata"]["creationTimestamp"]}
    assert meta.labels(bench.get("Endpoints/web")) == {
        "endpoints.kubernetes.io/managed-by": "endpoint-controller"
    }
    bench.become("ready")
    assert times() == {conditions.of(bench.get("Pod"), "Ready")["lastTransitionTime"]}
    assert [each.split()[0] for each in bench.writes] == ["PUT", "PUT"]
    target = {"kind": "Pod", "namespace": "default", "name": "p", "uid": meta.uid(bench.get("Pod"))}
    assert endpoints(bench)[0]["targetRef"] == target
    subsets = bench.get("Endpoints/web")["subsets"]
    bench.change("Service/web", ports=[{"port": 81}])
    assert times() == {None}
    bench.delete("Pod", grace=30)
    assert times() == {None}
    bench.patch("Endpoints/web", subsets=subsets)  # An old copy is applied.
    assert "subsets" not in bench.get("Endpoints/web")
    subsets[0]["notReadyAddresses"] = subsets[0].pop("addresses")
    bench.patch("Endpoints/web", subsets=subsets)
    assert "subsets" not in bench.get("Endpoints/web")
    bench.stop()
    bench.delete("Service/web")
    bench.create(a.thing("Endpoints", "manual"))
    bench.start()
    assert bench.writes == ["DELETE endpoints/web"]
    bench.create(a.service("manual", selector=None))
    bench.delete("Service/manual")
    assert bench.writes == ["DELETE endpoints/manual"]


@on_bench("endpoint endpointslice")
def test_a_pod_without_an_address_causes_a_sync_when_it_leaves_the_service(bench):
    bench.create(a.node("a"), a.service(), a.pod("unscheduled"), a.pod("ended", nodeName="node-a"))
    bench.become("unready", "ended")
    bench.become("exit:1", "ended")
    bench.patch("Pod/unscheduled", metadata={"labels": {"unrelated": "yes"}})
    assert len(endpoints(bench)) == 1
    bench.patch("Pod/unscheduled", metadata={"labels": {"app": "other"}})
    assert not endpoints(bench)
    assert "subsets" not in bench.get("Endpoints/web")


@on_bench("endpoint endpointslice", max_endpoints_per_slice=1)
def test_slices_are_created_once_and_wait_for_the_nodes_of_their_pods(bench):
    with bench.refusing("POST endpoint*", cause="NamespaceTerminating"):
        bench.create(a.service(), *(a.pod(name, nodeName="node-a") for name in "pq"))
        bench.wait(2)
        assert not bench.writes
    with bench.lagging("EndpointSlice"):
        with bench.refusing("POST endpoint*"):
            bench.change("Service/web", ports=[{"port": 81}])
            assert (*bench.events, *bench.sources) == (
                "Warning FailedToUpdateEndpointSlices",
                "endpoint-slice-controller",
            )
        bench.wait(9)
        assert sorted(bench.writes) == ["POST endpoints", "POST endpointslices"]
        bench.become("ready", "p")
        assert bench.writes == ["PUT endpoints/web"]
    bench.become("ready", "q")
    assert (endpoints(bench), *bench.events) == ([], "Warning FailedToUpdateEndpointSlices")
    bench.create(a.node("a"))
    assert len(bench.all("EndpointSlice/web-*")) == len(endpoints(bench)) == 2
    bench.delete("Node")
    bench.change("Service/web", publishNotReadyAddresses=True)
    bench.delete("Pod/q")
    assert len(bench.all("EndpointSlice/web-*")) == len(endpoints(bench)) == 1


@on_bench("endpointslice")
def test_topology_hints_follow_the_nodes(bench):
    def hints():
        return [each.get("hints") for each in endpoints(bench)]

    mode = "service.kubernetes.io/topology-mode"
    bench.create(a.node("a"), a.node("b", "b"), *(a.pod(n, nodeName=f"node-{n}") for n in "ab"))
    bench.become("ready", "a")
    bench.create(a.meta(a.service(), annotations={mode: "Auto"}))
    text = "Insufficient number of endpoints (1 endpoints, 2 zones), addressType: IPv4"
    assert bench.events == {"Warning TopologyAwareHintsDisabled": text}
    bench.become("ready", "b")
    assert [each["reason"] for each in bench.link.events] == ["TopologyAwareHintsEnabled"]
    assert hints() == [{"forZones": [{"name": f"zone-{zone}"}]} for zone in "ab"]
    bench.patch("Service/web", metadata={"annotations": None})
    assert [each["reason"] for each in bench.link.events] == ["TopologyAwareHintsDisabled"]
    bench.patch(
        "Service/web",
        metadata={"annotations": {"service.kubernetes.io/topology-aware-hints": "auto"}},
    )
    assert None not in hints()
    bench.create(a.thing("Node", "unready"))
    assert bench.writes == bench.told == []
    bench.report("Node/node-a", allocatable={"cpu": "7"})
    assert hints() == [None, None]


@on_bench("endpointslicemirroring")
def test_what_is_mirrored(bench):
    named = {"hostname": "one", "nodeName": "node-a", "targetRef": {"kind": "Pod", "name": "p"}}
    subset = {"notReadyAddresses": [{"ip": "10.1.0.1", **named}], "ports": [{"port": 80}]}
    notes = {"note": "x", "kubectl.kubernetes.io/last-applied-configuration": "{}"}
    written = a.meta(a.thing("Endpoints", subsets=[subset]), annotations=notes, finalizers=a.HOLD)
    bench.create(a.service(selector=None), written)
    assert endpoints(bench) == [
        {"addresses": ["10.1.0.1"], "conditions": {"ready": False}, **named}
    ]
    made = bench.get("EndpointSlice/web-*")
    assert (meta.annotations(made), made["metadata"]["generateName"]) == ({"note": "x"}, "web-")
    assert "endpointslicemirroring-controller.k8s.io" in meta.labels(made).values()
    assert meta.is_controlled_by(made, bench.get("Endpoints/web"))
    bench.patch("Endpoints/web", metadata={"annotations": None})
    assert not meta.annotations(bench.get("EndpointSlice/web-*"))
    for field, key in (
        ("labels", "endpointslice.kubernetes.io/skip-mirror"),
        ("annotations", "control-plane.alpha.kubernetes.io/leader"),
    ):
        bench.patch("Endpoints/web", metadata={field: {key: "true"}})
        assert not endpoints(bench)
        bench.patch("Endpoints/web", metadata={field: None})
    bench.delete("Endpoints/web")
    bench.delete("EndpointSlice/web-*")
    assert not bench.writes


@on_bench("service", load_balancer_pool="10.3.0.1/32")
def test_an_address_is_not_given_twice_while_the_cache_lags(bench):
    bench.stop()
    bench.create(*(a.service(name, type="LoadBalancer") for name in ("one", "two")))
    with bench.lagging("Service"):
        bench.start()
        assert list(bench.events) == ["Normal IPAllocated", "Warning AllocationFailed"]
        assert "resourceVersion" in bench.sent("PATCH *")[0]["metadata"]
    assert not bench.events
    assert bench.status("Service/one")["loadBalancer"]["ingress"] == [
        {"ip": "10.3.0.1", "ipMode": "VIP"}
    ]


@on_bench("service-cidr-controller")
def test_a_range_goes_ten_seconds_after_its_deletion_if_another_has_its_addresses(bench):
    bench.create(a.thing("ServiceCIDR", "small", spec={"cidrs": ["10.7.0.0/24"]}))
    assert list(meta.finalizers(bench.get("ServiceCIDR/small"))) == [
        "networking.k8s.io/service-cidr-finalizer"
    ]
    parent = {"group": "example.com", "resource": "things", "name": "one"}
    bench.create(a.thing("IPAddress", "10.7.0.9", spec={"parentRef": parent}))
    bench.delete("ServiceCIDR/small")
    assert bench.conditions("ServiceCIDR/small") == {"Ready": "False Terminating"}
    bench.create(a.thing("ServiceCIDR", "large", spec={"cidrs": ["10.7.0.0/20"]}))
    bench.rests_for(9)
    assert not bench.all("ServiceCIDR/small")
    bench.patch("ServiceCIDR/large", metadata={"finalizers": a.HOLD})
    bench.delete("ServiceCIDR/large")
    bench.wait(10)
    bench.delete("IPAddress/10.7.0.9")
    assert list(meta.finalizers(bench.get("ServiceCIDR/large"))) == a.HOLD


@on_bench("endpoint endpointslice service", load_balancer_pool="10.3.0.1/32")
def test_nothing_is_remembered_of_a_deleted_service(bench):
    bench.create(a.node("a"), a.node("b", "b"), *(a.pod(n, nodeName=f"node-{n}") for n in "ab"))
    for name in "ab":
        bench.become("ready", name)
    bench.create(
        a.meta(
            a.service(type="LoadBalancer"),
            annotations={"service.kubernetes.io/topology-mode": "Auto"},
        )
    )
    assert bench.remembers("default/web")
    with bench.lagging("EndpointSlice"), bench.lagging("Endpoints"):
        bench.create(a.service("web-2", type="LoadBalancer"))
        bench.delete("Service/web-2")
        bench.delete("Service/web")
        assert not bench.remembers("default/web")


@on_bench("endpoint")
def test_a_pod_that_joins_gives_its_time_of_readiness_and_one_that_leaves_gives_none(bench):
    bench.create(a.service(), a.pod(labels=None))
    bench.become("ready")
    since = conditions.of(bench.get("Pod"), "Ready")["lastTransitionTime"]
    for labels, notes in ((a.WEB, {TRIGGER_TIME: since}), (None, {})):
        bench.patch("Pod", metadata={"labels": labels})
        assert meta.annotations(bench.get("Endpoints/web")) == notes
    bench.change("Service/web", selector=None)
    bench.patch("Pod", metadata={"labels": a.WEB})
    assert not bench.writes
    bench.change("Service/web", selector=a.WEB)
    created = bench.get("Service/web")["metadata"]["creationTimestamp"]
    assert meta.annotations(bench.get("Endpoints/web")) == {TRIGGER_TIME: created}


@pytest.mark.parametrize(("controller", "pods"), [("endpoint", 17), ("endpointslice", 50)])
def test_the_changes_of_a_large_service_are_gathered(controller, pods):
    async def relabel():
        for value in "xyz":
            await bench.client.patch(
                kinds.SERVICE, "web", {"metadata": {"labels": {"more": value}}}, "default"
            )
            await asyncio.sleep(0.001)

    with Bench(controller).running() as bench:
        bench.create(*(a.pod(f"p{number}") for number in range(pods)), a.service())
        bench.step(relabel())
        assert [meta.labels(each)["more"] for each in bench.sent("PUT *")] == ["x", "z"]
