"""What a StatefulSet does to its claims and pods, whatever the cache has seen."""

import pytest

from podling.kube.objects import meta
from tests.controlplane.bench import Bench, on_bench
from tests.twin import objects as a

SET = "StatefulSet/web"
CLAIM = "PersistentVolumeClaim"
PARALLEL = {"podManagementPolicy": "Parallel"}
RETAIN = {"whenScaled": "Retain", "whenDeleted": "Retain"}


def with_claims(replicas=1, **spec):
    policy = dict.fromkeys(RETAIN, "Delete")
    return a.stateful_set(
        replicas,
        volumeClaimTemplates=[a.claim()],
        persistentVolumeClaimRetentionPolicy=policy,
        **spec,
    )


def owners(bench):
    return [one["name"] for claim in bench.all(CLAIM) for one in meta.owner_references(claim)]


def touch(bench):
    bench.patch(SET, metadata={"labels": {"look": str(round(bench.clock()))}})


@on_bench("statefulset")
def test_a_claim_that_is_not_cached_gets_its_owners(bench):
    with bench.lagging(CLAIM):
        bench.create(with_claims())
        assert bench.told == [
            "Normal SuccessfulCreate: create Claim data-web-0 Pod web-0 in StatefulSet web success",
            "Normal SuccessfulCreate: create Pod web-0 in StatefulSet web successful",
        ]
        assert owners(bench) == ["web"]
        with bench.refusing("PATCH *"):
            bench.change(SET, replicas=0)
            assert (bench.names("Pod"), bench.status(SET)["currentReplicas"]) == (["web-0"], 1)
        bench.wait(9)
        assert "currentReplicas" not in bench.sent("PUT statefulsets/*")[0]["status"]
        assert bench.sent("PUT statefulsets/*")[0]["status"]["replicas"] == 1
        assert (bench.names("Pod"), owners(bench)) == ([], ["web-0"])
    bench.change(SET, replicas=1)
    assert (bench.names("Pod"), bench.timers) == ([], [(1, "EXACT")])


@on_bench("statefulset")
def test_scaling_down_takes_the_claim_of_a_pod_that_is_terminating(bench):
    bench.create(with_claims(pods={"nodeName": "n"}))
    bench.delete("Pod", grace=30)
    bench.change(SET, replicas=0)
    assert owners(bench) == ["web-0"]
    touch(bench)
    assert not bench.asked


@on_bench("statefulset")
def test_a_claim_that_is_going_holds_up_its_pod_and_later_ones(bench):
    bench.create(a.claim("data-web-0"))
    bench.delete(CLAIM)
    bench.create(with_claims(2, **PARALLEL))
    assert set(bench.told) == {
        "Warning FailedCreate: create Pod web-0 in StatefulSet web failed error: "
        "pvc data-web-0 is being deleted"
    }
    assert not bench.all("Pod")


@pytest.mark.parametrize("claims", [[], [a.claim("data-web-0")]])
@on_bench("statefulset")
def test_no_claim_is_owned_while_a_foreign_pod_has_the_name(bench, claims):
    bench.create(a.pod("web-0", labels={}), *claims)
    bench.create(with_claims())
    assert (bench.names(CLAIM), owners(bench)) == (["data-web-0"], [])
    assert "Warning FailedCreate" not in bench.events
    bench.delete("Pod")
    bench.wait(9)
    assert owners(bench) == ["web"]


@on_bench("statefulset")
def test_only_the_claim_that_strays_from_the_policy_is_written(bench):
    made = with_claims()
    made["spec"]["volumeClaimTemplates"].append(a.claim("logs"))
    bench.create(made)
    touch(bench)
    assert (bench.asked, bench.told) == ([], [])
    bench.become("ready")
    bench.patch(CLAIM, metadata={"ownerReferences": None})
    bench.change(SET, persistentVolumeClaimRetentionPolicy=RETAIN)
    assert bench.asked == ["PATCH persistentvolumeclaims/logs-web-0", "PUT statefulsets/web/status"]
    assert bench.sent("PATCH *") == [{"metadata": {"ownerReferences": None}}]
    bench.report(SET, conditions=[{"type": "Foreign", "status": "True"}])
    assert not bench.asked


@pytest.mark.parametrize(("policy", "tried"), [("OrderedReady", 2), ("Parallel", 3)])
@on_bench("statefulset")
def test_a_failure_stops_an_ordered_set_at_once_and_a_parallel_one_after_its_batch(
    bench, policy, tried
):
    names = [f"web-{number}" for number in range(4)]
    bench.create(*map(a.pod, names))
    for name in names:
        bench.become("ready", name)
    bench.stop()
    bench.create(a.stateful_set(4, podManagementPolicy=policy))
    bench.patch(
        "Pod/web-1", metadata={"ownerReferences": [a.owner(SET, "apps/v1", controller=True)]}
    )
    with bench.refusing("PATCH pods/web-1"):
        bench.start()
    assert {each["message"].split()[2] for each in bench.link.events} == set(names[:tried])
    assert bench.names("Pod") == names


@on_bench("statefulset")
def test_an_adopted_pod_without_its_volume_gets_a_claim_and_blocks_the_set(bench):
    bench.create(a.pod("web-0"))
    bench.become("ready")
    bench.create(with_claims(2))
    assert (bench.names(CLAIM), bench.names("Pod")) == (["data-web-0"], ["web-0"])
    assert "Warning FailedUpdate" in bench.events


@on_bench("statefulset")
def test_a_deleted_set_reports_until_a_revision_is_orphaned(bench):
    bench.create(a.meta(a.stateful_set(0), finalizers=a.HOLD))
    bench.change(SET, template=a.template("ready:2"))
    bench.delete(SET)
    assert bench.writes == ["PUT statefulsets/web/status"]
    bench.patch("ControllerRevision", metadata={"ownerReferences": None})
    bench.change(SET, replicas=1)
    assert not bench.writes


@pytest.mark.parametrize(("gates", "deleted"), [((), 2), (["MaxUnavailableStatefulSet"], 1)])
def test_an_earlier_version_updates_one_pod_at_a_time(gates, deleted):
    with Bench("statefulset", disabled_gates=frozenset(gates)).running() as bench:
        bench.create(a.stateful_set(2, **PARALLEL))
        with bench.refusing("DELETE *"):
            bench.change(SET, template=a.template("ready:2"))
        assert set(bench.told) == {
            f"Warning FailedDelete: delete Pod web-{number} in StatefulSet web failed error: no"
            for number in (1, 0)[:deleted]
        }


@on_bench("statefulset")
def test_the_controller_of_a_foreign_pods_claim_is_no_conflict(bench):
    boss = a.owner("Namespace/default", controller=True)
    bench.create(a.pod("web-0", labels={}), a.meta(a.claim("data-web-0"), ownerReferences=[boss]))
    bench.create(with_claims())
    assert not bench.told


@on_bench("statefulset")
def test_only_rejections_delay_a_replacement_and_not_that_of_a_namesake(bench):
    def is_replaced(message):
        bench.report("Pod/*", phase="Failed", message=message)
        return bool(bench.sent("POST pods"))

    bench.create(a.stateful_set(1))
    for _ in range(5):
        bench.skip(60)
        assert is_replaced("Pod was rejected: x")
    assert is_replaced("Evicted")
    assert not is_replaced("Pod was rejected: x")
    bench.delete(SET)
    bench.delete("Pod")
    bench.create(a.stateful_set(1))
    assert is_replaced("Pod was rejected: x")


@on_bench("statefulset")
def test_a_revision_with_other_labels_is_not_released(bench):
    bench.create(a.stateful_set(0))
    bench.patch("ControllerRevision/*", metadata={"labels": {"app": "other"}})
    bench.change("StatefulSet/web", replicas=1)
    [revision] = bench.all("ControllerRevision")
    assert meta.is_controlled_by(revision, bench.get("StatefulSet"))
