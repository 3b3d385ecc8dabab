"""What the scheduler does about preemption, volumes and devices, and what wakes it."""

import pytest

from podling.controlplane.scheduler.configuration.loading import SchedulerConfig
from podling.kube.objects import meta
from tests.controlplane.bench import Bench, on_bench
from tests.controlplane.scheduler.devices.objects import DRIVER, a_claim, a_slice, exactly, gpu
from tests.twin import objects as a

CLAIM = "PersistentVolumeClaim"
SELECTED = "volume.kubernetes.io/selected-node"
FAILED = "Warning FailedScheduling"


def places(bench):
    return {meta.name(each): each["spec"].get("nodeName", "")[-1:] for each in bench.all("Pod")}


def nominated(bench, name):
    return bench.status(f"Pod/{name}").get("nominatedNodeName")


def large(name, priority, **more):
    return a.pod(name, priority=priority, requests={"cpu": "3"}, **more)


@on_bench("scheduler")
def test_a_node_is_promised_to_the_most_important_pod_even_by_the_next_leader(bench):
    bench.create(a.node("a"), large("victim", 0, nodeName="node-a"))
    with bench.refusing("DELETE *", 500):
        bench.create(large("middle", 1))
    bench.wait(3)
    assert "Normal Preempted" in bench.events
    assert bench.sent("DELETE *")[0]["preconditions"] == {"uid": meta.uid(bench.get("Pod/victim"))}
    assert bench.conditions("Pod/victim")["DisruptionTarget"] == "True PreemptionByScheduler"
    bench.create(large("high", 2))
    assert (nominated(bench, "middle"), nominated(bench, "high")) == (None, "node-a")
    assert not bench.sent("DELETE *")
    assert all("uid" in each["metadata"] for each in bench.sent("PATCH *"))
    bench.stop()
    bench.create(a.pod("small", requests={"cpu": "1"}))
    bench.start()
    assert (places(bench)["small"], nominated(bench, "high")) == ("", "node-a")
    bench.delete("Pod/middle")
    bench.delete("Pod/high")
    assert places(bench)["small"] == "a"
    bench.create(large("late", 2))
    bench.change("Node", taints=[a.taint("NoSchedule")])
    assert nominated(bench, "late") is None


@on_bench("scheduler")
def test_preemption_counts_its_own_victims_against_a_budget(bench):
    guarded = [large(name, 0, nodeName=f"node-{name}") for name in "ab"]
    bench.create(*a.nodes("abc"), *guarded, large("c", 1, nodeName="node-c", labels={}), a.budget())
    bench.report("PodDisruptionBudget/web", disruptionsAllowed=1)
    bench.create(large("first", 2))
    bench.create(large("second", 2))
    assert nominated(bench, "second") == "node-c"


@on_bench("scheduler")
def test_what_a_waiting_pod_can_change_about_itself(bench):
    gated = a.pod(schedulingGates=[{"name": "wait"}])
    bench.create(a.node("a", taints=[a.taint("NoSchedule")]), gated, a.pod("q", schedulerName="x"))
    assert (bench.writes, bench.events) == ([], {})
    bench.change("Pod/p", schedulingGates=None)
    assert bench.conditions("Pod/p") == {"PodScheduled": "False Unschedulable"}
    assert bench.sent("PATCH *")[0]["metadata"].keys() == {"uid", "resourceVersion"}
    bench.patch("Pod/p", metadata={"labels": {"useless": "change"}})
    assert not bench.events
    bench.skip(300)
    assert (*bench.events, *bench.sources) == (FAILED, "default-scheduler")
    with bench.refusing("POST */binding", 500):
        tolerations = bench.get("Pod/p")["spec"]["tolerations"]
        bench.change("Pod/p", tolerations=[*tolerations, a.taint("NoSchedule")])
        assert bench.conditions("Pod/p") == {"PodScheduled": "False SchedulerError"}
    bench.wait(10)
    assert bench.events == {"Normal Scheduled": "Successfully assigned default/p to node-a"}
    assert bench.sent("POST *")[0]["metadata"]["uid"] == meta.uid(bench.get("Pod/p"))


@on_bench("scheduler")
def test_what_ends_the_wait_for_a_provisioner(bench):
    def failures():
        return " ".join(each["message"] for each in bench.link.events)

    user = a.pod(volumes=a.uses())
    bench.create(a.node("a"), user, a.claim())
    bench.create(a.storage_class("example.com/disk", late=True))
    bench.patch(CLAIM, metadata={"annotations": None})
    assert 'provisioning failed for PVC "data"' in failures()
    assert meta.annotations(bench.get(CLAIM)) == {SELECTED: "node-a"}
    bench.delete("Pod")
    assert 'pod "p" not found' in failures()
    bench.create(user)
    bench.rests_for(600)
    assert "context deadline exceeded" in failures()
    bench.delete("Node")
    assert 'node "node-a" not found' in failures()
    bench.patch(CLAIM, metadata={"annotations": None})
    bench.create(a.node("b"))
    assert meta.annotations(bench.get(CLAIM)) == {SELECTED: "node-b"}
    bound = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    bench.patch(CLAIM, metadata=bound, spec={"volumeName": "$NS-v"})
    assert not bench.writes
    bench.create(a.volume("v", on="node-a"))
    assert "node affinity doesn't match node" in failures()
    bench.wait(10)
    bench.patch("Node", metadata={"labels": {a.HOST: "node-a"}})
    assert places(bench) == {"p": "b"}


@on_bench("scheduler")
def test_a_free_volume_is_promised_to_one_claim_at_a_time(bench):
    def claimants():
        return [each["spec"]["claimRef"]["name"] for each in bench.sent("PUT persistentvolumes/*")]

    bench.create(a.node("a"), a.storage_class(late=True), a.volume("v"), *map(a.claim, "pq"))
    bench.report("PersistentVolume/*", phase="Available")
    with bench.lagging("PersistentVolume"):
        bench.create(*(a.pod(name, volumes=a.uses(name)) for name in "pq"))
        assert claimants() == ["p"]
    bench.delete(f"{CLAIM}/p")
    assert "is being deleted" in bench.events[FAILED]
    for _ in range(2):
        bench.change("PersistentVolume", claimRef=None)
        assert claimants() == ["q"]
    bench.delete("PersistentVolume")
    bench.patch("PersistentVolume", metadata={"finalizers": None})
    assert FAILED in bench.events


@on_bench("scheduler")
def test_a_pod_waits_for_its_driver_for_a_free_slot_and_for_capacity(bench):
    driver = "default.example.com"
    flags = {"storageCapacity": True, "preventPodSchedulingIfMissing": True}
    leftover = {"attacher": driver, "nodeName": "node-a", "source": {"persistentVolumeName": "x"}}
    bench.create(
        a.node("a"),
        a.thing("CSIDriver", driver, spec=flags),
        a.thing("VolumeAttachment", spec=leftover),
    )
    bench.create(
        a.storage_class(driver, late=True), *map(a.claim, "pq"), a.pod(volumes=a.uses("p"))
    )
    assert "driver is not installed" in bench.events[FAILED]
    installed = {"name": driver, "nodeID": "a", "allocatable": {"count": 1}}
    bench.create(a.thing("CSINode", "node-a", spec={"drivers": [installed]}))
    assert "exceed max volume count" in bench.events[FAILED]
    bench.delete("VolumeAttachment")
    assert "enough free storage" in bench.events[FAILED]
    room = {"storageClassName": "$NS", "nodeTopology": {}, "capacity": "9Gi"}
    bench.create(a.thing("CSIStorageCapacity", maximumVolumeSize="1Mi", **room))
    assert "enough free storage" in bench.events[FAILED]
    bench.patch("CSIStorageCapacity", maximumVolumeSize="1Gi")
    assert bench.writes == ["PATCH pods/p/status", "PATCH persistentvolumeclaims/p"]
    bench.create(a.pod("q", volumes=a.uses("q")))
    assert "exceed max volume count" in bench.events[FAILED]
    bench.delete("Pod/p")
    assert bench.writes == ["PATCH pods/q/status", "PATCH persistentvolumeclaims/q"]


def using(claim, name=None, **spec):
    return a.pod(
        name or claim, resourceClaims=[{"name": "gpu", "resourceClaimName": claim}], **spec
    )


CLASS = a.thing("DeviceClass", "gpus", spec={})


@on_bench("scheduler")
def test_a_device_goes_to_one_claim_even_if_the_cache_lags(bench):
    bench.create(a.node("a"), using("p"), using("p", "partner"))
    assert not bench.events
    bench.create(a_claim(name="p"), a_claim(name="q"))
    assert "device class gpus does not exist" in bench.events[FAILED]
    bench.create(CLASS)
    assert "cannot allocate all claims. still not schedulable," in bench.events[FAILED]
    with bench.lagging("ResourceClaim"):
        bench.create(a_slice(gpu("first"), node="node-a"))
        bench.create(using("q"))
    assert places(bench) == {"p": "a", "partner": "a", "q": ""}
    claim = bench.get("ResourceClaim/p")
    assert list(meta.finalizers(claim)) == ["resource.kubernetes.io/delete-protection"]
    assert len(claim["status"]["reservedFor"]) == 2
    rule = {"deviceSelector": {"driver": DRIVER}, "taint": a.taint("NoSchedule")}
    bench.create(a.thing("DeviceTaintRule", spec=rule))
    bench.report("ResourceClaim/p", reservedFor=None, allocation=None)
    assert list(bench.events) == [FAILED]
    bench.change("DeviceTaintRule", deviceSelector=None)
    assert places(bench)["q"] == "a"


@on_bench("scheduler")
def test_a_device_is_given_back_when_its_pod_cannot_have_it(bench):
    bench.create(
        *a.nodes("ab"),
        CLASS,
        a_slice(gpu("first"), node="node-a"),
        *(a_claim(name=n) for n in "pq"),
    )
    with bench.refusing("PUT resourceclaims/p/status", 504):
        bench.create(using("p"))
        assert bench.conditions("Pod") == {"PodScheduled": "False SchedulerError"}
        bench.delete("Pod/p")
    with bench.refusing("POST */binding", 500):
        bench.create(using("q"))
        bench.wait(55)
        assert not bench.writes  # The write may still take effect.
        bench.wait(5)
        assert "allocation" in bench.status("ResourceClaim/q")
        bench.change("Node/node-a", unschedulable=True)
    bench.create(a_slice(gpu("second"), node="node-b"))
    bench.wait(20)
    assert places(bench) == {"q": "b"}
    bench.create(using("q", "partner", nodeSelector={a.HOST: "none"}))
    assert not bench.sent("PUT *")


@on_bench("scheduler")
def test_admin_access_needs_the_label_of_the_namespace_when_the_pod_is_scheduled(bench):
    def allow(value):
        bench.patch(
            "Namespace/default", metadata={"labels": {"resource.kubernetes.io/admin-access": value}}
        )

    allow("true")
    claims = [a_claim(exactly(adminAccess=True), name=name) for name in "pq"]
    bench.create(a.node("a"), CLASS, a_slice(gpu("first"), node="node-a"), *claims, using("p"))
    allow(None)
    bench.create(using("q"))
    assert places(bench) == {"p": "a", "q": ""}


@on_bench("scheduler")
def test_a_claim_that_vanishes_ends_the_wait_and_news_of_a_running_pod_wakes_nobody(bench):
    late = a.storage_class("example.com/disk", late=True)
    bench.create(a.node("a"), late, a.claim(), a.pod(volumes=a.uses()))
    bench.patch(CLAIM, metadata={"finalizers": None})
    bench.delete(CLAIM)
    assert 'persistentvolumeclaim "data" not found' in bench.events[FAILED]
    assert bench.link.events[0]["involvedObject"]["namespace"] == "default"
    bench.create(large("runs", 0), large("waits", 0))
    bench.become("ready", "runs")
    assert not bench.events


@pytest.mark.parametrize(("nominates", "node"), [(True, "node-a"), (False, None)])
def test_a_pod_is_nominated_for_as_long_as_it_waits_for_its_volume(nominates, node):
    with Bench("scheduler", scheduling=SchedulerConfig(nominates=nominates)).running() as bench:
        bench.create(a.node("a"), a.claim(), a.storage_class("example.com/disk", late=True))
        bench.create(a.pod(volumes=a.uses(), requests={"cpu": "1"}))
        assert bench.status("Pod/p").get("nominatedNodeName") == node
        bench.patch("Pod/p", metadata={"labels": {"useless": "change"}})
        rest = int(bench.status("Node")["allocatable"]["cpu"]) - 1
        bench.create(a.pod("other", requests={"cpu": str(rest)}))
        assert bench.get("Pod/other")["spec"]["nodeName"] == "node-a"
        bench.delete("Node")
        assert "nominatedNodeName" not in bench.status("Pod/p")
