"""Objects of the same name, in another namespace or from an earlier life, are strangers."""

import pytest

from podling.kube.objects import meta
from podling.tools.simulate.api_server import TOKEN_KEY
from tests.controlplane.bench import Bench, on_bench
from tests.manifests import an_owner
from tests.twin import objects as a

ABROAD = "kube-public"
CLAIM = "PersistentVolumeClaim"
SCRATCH = [{"name": "tmp", "ephemeral": {"volumeClaimTemplate": {"spec": a.claim()["spec"]}}}]
TOKEN = a.meta(
    a.thing("Secret", type="kubernetes.io/service-account-token"),
    annotations={"kubernetes.io/service-account.name": "web"},
)
SUBSETS = [{"addresses": [{"ip": "10.1.0.1"}], "ports": [{"port": 80}]}]
GPU = [{"name": "gpu", "resourceClaimTemplateName": "web"}]
WORLDS = {
    "deployment replicaset": ([a.deployment(1)], "Pod"),
    "statefulset": ([a.stateful_set(1, volumeClaimTemplates=[a.claim()])], "Pod"),
    "daemonset": ([a.daemon_set()], "Pod"),
    "job": ([a.job()], "Job"),
    "disruption": ([a.pod(), a.budget(minAvailable=1)], "Pod"),
    "resourcequota": ([a.pod(), a.quota({"pods": "9"})], "Pod"),
    "endpoint endpointslice": ([a.service()], "Service/web"),
    "endpointslicemirroring": (
        [a.service(selector=None), a.thing("Endpoints", subsets=SUBSETS)],
        "Endpoints/web",
    ),
    "resource-claim-controller": (
        [a.thing("ResourceClaimTemplate", spec={"spec": {}}), a.pod(resourceClaims=GPU)],
        "Pod",
    ),
    "serviceaccount-token": ([a.thing("ServiceAccount"), TOKEN], "ServiceAccount/web"),
    "horizontalpodautoscaling": ([a.deployment(1), a.autoscaler(2, 9)], None),
    "ephemeral-volume": ([a.pod(volumes=SCRATCH)], None),
}
"""By the names of controllers: some objects, and one whose deletion they react to."""


def abroad(obj):
    return a.meta(obj, namespace=ABROAD)


def written(bench, prefix=""):
    """Return the methods and resources of the last step's writes, which must have this prefix."""
    assert all(f" {prefix}" in line for line in bench.writes)
    return {line.replace(prefix, "").split("/")[0] for line in bench.writes}


@pytest.mark.parametrize("controllers", WORLDS)
def test_the_same_objects_get_the_same_treatment_in_each_namespace(controllers):
    objects, doomed = WORLDS[controllers]
    with Bench(controllers, service_account_key=TOKEN_KEY).running() as bench:
        bench.create(a.node("a"), *map(abroad, objects))
        first = written(bench, f"namespaces/{ABROAD}/")
        bench.create(*objects)
        assert written(bench) == first != set()
        if doomed:
            bench.delete(doomed)
            assert written(bench, f"namespaces/{ABROAD}/")


@on_bench("pvc-protection")
def test_a_claim_is_held_only_by_the_pods_of_its_namespace(bench):
    bench.create(a.claim(), abroad(a.claim()))
    with bench.lagging("Pod"):
        bench.create(abroad(a.pod(volumes=a.uses(), nodeName="node-a")))
        for _ in range(2):
            bench.delete(CLAIM)
    assert list(map(meta.namespace, bench.all(CLAIM))) == [ABROAD]


@on_bench("persistentvolume-binder")
def test_a_reserved_volume_goes_to_no_claim_of_another_namespace_and_to_no_successor(bench):
    bench.create(a.volume("v", claimRef={"namespace": ABROAD, "name": "data"}), a.claim())
    assert bench.status(CLAIM)["phase"] == "Pending"
    for phase in ("Bound", "Pending"):
        bench.patch(CLAIM, metadata={"finalizers": None})
        bench.delete(CLAIM)
        bench.create(abroad(a.claim()))
        assert bench.status(CLAIM)["phase"] == phase


@on_bench("ephemeral-volume")
def test_a_pod_does_not_inherit_the_ephemeral_claim_of_its_predecessor(bench):
    bench.create(a.pod(volumes=SCRATCH))
    bench.delete("Pod")
    bench.create(a.pod(volumes=SCRATCH))
    assert list(bench.events) == ["Warning FailedBinding"]


@on_bench("cronjob")
def test_a_job_that_replaces_an_active_one_is_not_active(bench):
    bench.create(abroad(a.cron_job(schedule="0 * * * *", suspend=False)))
    with bench.lagging("Job"):
        bench.skip(3600)
        [run] = bench.status("CronJob")["active"]
        bench.delete("Job")
        bench.create(abroad(a.meta(a.job(), name=run["name"])))
    assert "Normal MissingJob" in bench.events
    assert "active" not in bench.status("CronJob")


@on_bench("disruption")
def test_a_budget_counts_workloads_of_one_name_and_different_kinds(bench):
    workloads = a.replica_set(1), a.replication_controller(2), a.stateful_set(4)
    bench.create(*map(abroad, workloads), a.replica_set(50))
    pods = [a.pod(each["kind"].lower(), owner=bench.get(each["kind"])) for each in workloads]
    bench.create(*map(abroad, [*pods, a.budget(maxUnavailable=1)]))
    assert bench.status("PodDisruptionBudget")["expectedPods"] == 7


@on_bench("replicaset")
def test_a_replica_set_counts_no_pod_of_its_predecessor_and_adopts_none_from_abroad(bench):
    bench.create(a.pod(owner=an_owner("ReplicaSet")), abroad(a.pod()))
    bench.create(a.replica_set(1))
    assert written(bench) == {"POST pods", "PUT replicasets"}
