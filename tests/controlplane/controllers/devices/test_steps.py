"""How resource claims are made for pods, reserved and released."""

from podling.kube.objects import meta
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
