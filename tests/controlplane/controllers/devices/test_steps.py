"""How resource claims are made for pods, reserved and released."""

from podling.controlplane.controllers.devices.pod_claims import new_claim
from podling.kube.objects import meta
from tests import manifests
from tests.controlplane.bench import on_bench
from tests.controlplane.scheduler.devices.objects import DRIVER, a_claim
from tests.twin import objects as a

CLAIM = "ResourceClaim/*"
RESULT = {"request": "gpu", "driver": DRIVER, "pool": "one", "device": "first"}
ALLOCATION = {"devices": {"results": [RESULT]}}
PROTECTION = ["resource.kubernetes.io/delete-protection"]


@on_bench("resource-claim-controller")
def test_a_claim_from_a_template_lives_as_long_as_its_pod_may_run(bench):
    wanted = [{"name": "gpu", "resourceClaimTemplateName": "web"}]
    bench.create(a.pod(resourceClaims=wanted, metadata={"finalizers": a.HOLD}))
    assert (*bench.events, *bench.sources) == (
        "Warning FailedResourceClaimCreation",
        "resource_claim",
    )
    spec = {"metadata": {"labels": a.WEB, "annotations": {"note": "x"}}, "spec": a_claim()["spec"]}
    with bench.refusing("POST *"):
        bench.create(a.thing("ResourceClaimTemplate", spec=spec))
        assert list(bench.events) == ["Warning FailedResourceClaimCreation"]
    bench.wait(9)
    claim, pod = bench.get(CLAIM), bench.get("Pod")
    assert (meta.labels(claim), claim["metadata"]["generateName"]) == (a.WEB, "p-gpu-")
    assert meta.annotations(claim) == {"note": "x", "resource.kubernetes.io/pod-claim-name": "gpu"}
    assert claim["spec"]["devices"]["requests"]
    assert pod["status"]["resourceClaimStatuses"] == [
        {"name": "gpu", "resourceClaimName": meta.name(claim)}
    ]
    assert bench.sent("PATCH *")[0]["metadata"] == {"uid": meta.uid(pod)}
    bench.report(CLAIM, allocation=ALLOCATION)
    assert not bench.writes
    bench.delete("Pod")
    assert bench.sent("DELETE *")[0]["preconditions"] == {"uid": meta.uid(claim)}
    assert not bench.all(CLAIM)


@on_bench("resource-claim-controller")
def test_a_shared_claim_is_deallocated_after_its_last_consumer(bench):
    def user(name):
        wanted = [{"name": "gpu", "resourceClaimName": "claim"}]
        return a.pod(name, nodeName="node-a", resourceClaims=wanted)

    def consumers():
        return sorted(each["name"] for each in bench.status(CLAIM).get("reservedFor", ()))

    bench.create(user("p"), user("q"))
    bench.create(a.meta(a_claim(), finalizers=PROTECTION))
    assert not bench.writes
    others = [
        {"resource": "pods", "apiGroup": "example.com", "name": "x", "uid": "1"},
        {"resource": "nodes", "name": "y", "uid": "2"},
        {"resource": "pods", "name": "p", "uid": "earlier"},
        {"resource": "pods", "name": "new", "uid": "$UID(Pod/new)"},
    ]
    with bench.lagging("Pod"):
        bench.create(a.pod("new"))
        bench.report(CLAIM, allocation=ALLOCATION, reservedFor=others)
        assert consumers() == ["new", "p", "q", "x", "y"]
    bench.report(CLAIM, reservedFor=None)
    bench.delete("Pod/p", grace=30)
    bench.become("exit:0", "q")
    assert consumers() == ["p"]
    bench.delete("Pod/p")
    assert (bench.status(CLAIM), *meta.finalizers(bench.get(CLAIM))) == ({},)
    bench.patch(CLAIM, metadata={"finalizers": PROTECTION})
    bench.report(CLAIM, allocation=ALLOCATION)
    bench.delete(CLAIM)
    assert not bench.all(CLAIM)


TEMPLATE = a.thing("ResourceClaimTemplate", spec={"spec": {}})
GENERATED = [{"name": "gpu", "resourceClaimTemplateName": "web"}]
SHARED = [{"name": "gpu", "resourceClaimName": "claim"}]
MARK = {"resource.kubernetes.io/pod-claim-name": "gpu"}


def test_the_name_of_a_generated_claim_is_short_and_the_same_at_each_attempt():
    pod = a.pod("p" * 70, namespace="shop", uid="1")
    claim = new_claim(pod, "gpu", {"spec": {}})
    assert claim == new_claim(pod, "gpu", {"spec": {}})
    others = new_claim(pod, "nic", {"spec": {}}), new_claim(a.meta(pod, uid="2"), "gpu", TEMPLATE)
    assert meta.name(claim) not in map(meta.name, others)
    assert len(claim["metadata"].pop("name")) == 63
    metadata = {
        "generateName": "p" * 58,
        "namespace": "shop",
        "labels": {},
        "annotations": MARK,
        "ownerReferences": [manifests.owner_reference(pod)],
    }
    assert claim == {"metadata": metadata, "spec": {}}


@on_bench("resource-claim-controller")
def test_each_entry_gets_one_claim_even_if_the_pod_cannot_be_told_at_first(bench):
    entries = [*GENERATED, GENERATED[0] | {"name": "nic"}]
    with bench.refusing("PATCH *", 500):
        bench.create(TEMPLATE, a.pod(resourceClaims=entries))
        assert bench.writes.count("POST resourceclaims") == 1
    bench.wait(9)
    statuses = bench.status("Pod")["resourceClaimStatuses"]
    assert sorted(each["resourceClaimName"] for each in statuses) == bench.names(CLAIM)
    assert len(statuses) == 2
    bench.restart()
    assert not bench.asked


@on_bench("resource-claim-controller")
def test_a_deleted_claim_is_replaced_after_an_hour_if_its_pod_still_lives(bench):
    pods = [a.pod(name, resourceClaims=GENERATED) for name in ("p", "gone", "ended", "other")]
    bench.create(TEMPLATE, *pods)
    bench.skip(3597)
    bench.delete("ResourceClaim/p-*")
    assert not bench.asked
    bench.become("ready", "p")
    assert bench.asked[:2] == ["GET pods/p", "POST resourceclaims"]
    with bench.lagging("Pod"):
        bench.delete("Pod/gone")
        bench.become("exit:0", "ended")
        bench.delete("Pod/other")
        bench.create(a.pod("other"))
        for name in ("gone", "ended", "other"):
            bench.delete(f"ResourceClaim/{name}-*")
            assert bench.asked == [f"GET pods/{name}"]


@on_bench("resource-claim-controller")
def test_only_a_claim_that_was_generated_for_a_pod_goes_with_it(bench):
    def claim(name, kind="Pod", **metadata):
        owner = a.owner(f"{kind}/p", uid="earlier", controller=True)
        return a.meta(a_claim(), name=name, ownerReferences=[owner], **metadata)

    bench.create(
        claim("unmarked"),
        claim("foreign", "Secret", annotations=MARK),
        a.meta(a_claim(), annotations=MARK),
    )
    assert not bench.asked
    bench.create(claim("generated", annotations=MARK, finalizers=a.HOLD))
    assert bench.asked == ["GET pods/p", "DELETE resourceclaims/generated"]


@on_bench("resource-claim-controller")
def test_a_claim_keeps_an_allocation_that_the_scheduler_did_not_make(bench):
    bench.create(a.meta(a_claim(), finalizers=a.HOLD), a.pod())
    with bench.lagging("Pod"):
        bench.delete("Pod")
        bench.create(a.pod(resourceClaims=SHARED, nodeName="node-a"))
        successor = {"resource": "pods", "name": "p", "uid": "$UID(Pod/p)"}
        bench.report(CLAIM, allocation=ALLOCATION, reservedFor=[successor])
        assert bench.asked == ["GET pods/p"]
    assert not bench.asked
    bench.become("exit:0")
    assert bench.asked == ["PUT resourceclaims/claim/status"]
    assert bench.status(CLAIM) == {"allocation": ALLOCATION}
    bench.delete(CLAIM)
    bench.create(a.pod("late", resourceClaims=SHARED, nodeName="node-a"))
    assert not bench.asked
