"""A write that would be harmful without an earlier one waits until that has succeeded."""

import pytest

from podling.kube.objects import meta
from tests.controlplane.bench import on_bench
from tests.twin import objects as a

CLAIM = "PersistentVolumeClaim"
BOUND = {"nodeName": "node-a"}


def waits_for(bench, first, then, change):
    """Check that after a change, no request like `then` is sent while those like `first` fail."""
    with bench.refusing(first, 500):
        change()
        assert bench.sent(first)
        assert not bench.sent(then)
    bench.wait(9)
    assert bench.sent(then)


def hourly(**spec):
    return a.cron_job(schedule="0 * * * *", suspend=False, **spec)


@on_bench("job")
def test_a_job_records_the_end_of_a_pod_before_it_lets_the_pod_go(bench):
    bench.create(a.job())
    waits_for(bench, "PUT jobs/*", "PATCH pods/*", lambda: bench.become("exit:0"))
    assert bench.status("Job")["succeeded"] == 1


@on_bench("job")
def test_a_job_lets_a_surplus_pod_go_before_it_deletes_it(bench):
    bench.create(a.job())
    waits_for(bench, "PATCH pods/*", "DELETE pods/*", lambda: bench.change("Job", parallelism=0))
    assert "failed" not in bench.status("Job")


@on_bench("job")
def test_a_job_reports_its_end_only_once_that_is_recorded(bench):
    with bench.refusing("PUT *", 500):
        bench.create(a.job(completions=0))
    assert not bench.told
    bench.wait(9)
    assert bench.told == ["Normal Completed: Job completed"]


@on_bench("cronjob")
def test_a_cron_job_deletes_the_last_run_then_starts_the_next_and_then_records_its_time(bench):
    bench.create(hourly(concurrencyPolicy="Replace"))
    waits_for(bench, "POST jobs", "PUT cronjobs/*", lambda: bench.skip(3700))
    waits_for(bench, "DELETE jobs/*", "POST jobs", lambda: bench.skip(3600))
    assert bench.status("CronJob")["lastScheduleTime"] == "2030-01-01T02:00:00Z"


@pytest.mark.parametrize("policy", ["Forbid", "Replace"])
@on_bench("cronjob")
def test_a_run_neither_waits_for_nor_replaces_a_job_that_was_started_by_hand(bench, policy):
    bench.create(hourly(concurrencyPolicy=policy))
    owner = a.owner("CronJob/web", "batch/v1", controller=True)
    bench.create(a.meta(a.job(), ownerReferences=[owner]))
    bench.skip(3600)
    assert bench.writes == ["POST jobs", "PUT cronjobs/web/status"]


@on_bench("deployment")
def test_a_deployment_observes_a_generation_only_after_acting_on_it(bench):
    bench.create(a.deployment(1))
    order = "PUT replicasets/*", "PUT deployments/*"
    waits_for(bench, *order, lambda: bench.change("Deployment", replicas=2))


@on_bench("statefulset")
def test_a_stateful_set_keeps_its_current_revision_while_no_pod_has_it(bench):
    made = a.stateful_set(1, revisionHistoryLimit=0, updateStrategy=a.rolling(partition=1))
    waits_for(bench, "POST controllerrevisions", "POST pods", lambda: bench.create(made))
    bench.change("StatefulSet", template=a.template("ready:2"))
    with bench.refusing("POST pods"):
        bench.delete("Pod")
    bench.wait(9)
    assert bench.get("Pod")["spec"]["containers"][0]["image"] == "ready:1"


@on_bench("endpointslice")
def test_a_slice_goes_only_when_its_successor_exists(bench):
    bench.create(a.service())
    bench.delete("Service/web")
    waits_for(bench, "POST endpointslices", "DELETE *", lambda: bench.create(a.service()))


@on_bench("endpointslicemirroring")
def test_a_mirror_goes_only_when_its_successor_exists(bench):
    def on(port):
        return [{"addresses": [{"ip": "10.1.0.1"}], "ports": [{"port": port}]}]

    bench.create(a.service(selector=None), a.thing("Endpoints", subsets=on(80)))
    waits_for(bench, "POST *", "DELETE *", lambda: bench.patch("Endpoints/web", subsets=on(81)))


@on_bench("service-cidr-controller")
def test_a_range_is_protected_before_it_is_ready(bench):
    made = a.thing("ServiceCIDR", spec={"cidrs": ["10.7.0.0/24"]})
    waits_for(bench, "PUT servicecidrs/web", "PUT */web/status", lambda: bench.create(made))


@on_bench("garbagecollector")
def test_an_owner_goes_only_when_its_dependents_are_orphans(bench):
    bench.create(a.config_map("top"))
    bench.create(a.config_map("leaf", a.owner("ConfigMap/top")))
    order = "PATCH */leaf", "PATCH */top"
    waits_for(bench, *order, lambda: bench.delete("ConfigMap/top", policy="Orphan"))
    assert not meta.owner_references(bench.get("ConfigMap/leaf"))


@on_bench("garbagecollector")
def test_an_owner_that_cannot_be_read_is_not_taken_for_gone_but_one_with_a_namesake_is(bench):
    bench.create(a.config_map("top"))
    leaf = a.config_map("leaf", a.owner("ConfigMap/top", uid="earlier"))
    waits_for(bench, "GET */top", "DELETE */leaf", lambda: bench.create(leaf))


@on_bench("namespace")
def test_a_namespace_stays_while_one_kind_cannot_be_listed(bench):
    bench.create(a.thing("Namespace"))
    waits_for(bench, "GET */web/pods", "PUT */finalize", lambda: bench.delete("Namespace/web"))


@on_bench("podgc", missing_node_quarantine=0)
def test_a_node_that_cannot_be_read_keeps_its_pods(bench):
    waits_for(bench, "GET nodes/*", "DELETE *", lambda: bench.create(a.pod(**BOUND)))


@on_bench("nodelifecycle", node_monitor_grace_period=1)
def test_a_node_whose_lease_cannot_be_read_is_not_declared_silent(bench):
    bench.create(a.node("a"))
    waits_for(bench, "GET */leases/*", "PUT nodes/*/status", lambda: bench.wait(1))


@on_bench("taint-eviction")
def test_a_pod_is_told_of_its_disruption_before_it_is_deleted(bench):
    bench.create(a.node("a", taints=[a.taint("NoExecute")]))
    waits_for(bench, "PATCH pods/*", "DELETE *", lambda: bench.create(a.pod(**BOUND)))


@on_bench("persistentvolume-binder")
def test_a_volume_is_taken_before_its_claim_names_it_and_shows_its_modes(bench):
    modes = ["ReadWriteOnce", "ReadOnlyMany"]
    bench.create(a.volume("v", accessModes=modes))
    order = "PUT persistentvolumes/*", "PUT persistentvolumeclaims/*"
    waits_for(bench, *order, lambda: bench.create(a.claim()))
    assert bench.status(CLAIM)["accessModes"] == modes


@on_bench("persistentvolume-binder")
def test_a_volume_whose_claim_cannot_be_read_is_not_released(bench):
    made = a.volume("v", claimRef={"namespace": "default", "name": "data", "uid": "1"})
    waits_for(bench, "GET persistentvolumeclaims/*", "PUT *", lambda: bench.create(made))


@on_bench("pvc-protection")
def test_a_claim_stays_while_its_users_cannot_be_listed(bench):
    bench.create(a.claim())
    waits_for(bench, "GET pods", "PUT *", lambda: bench.delete(CLAIM))


@pytest.mark.parametrize("first", ["GET nodes/*", "PATCH nodes/*"])
@on_bench("persistentvolume-binder attachdetach")
def test_a_volume_is_detached_only_after_its_node_was_read_and_told(bench, first):
    bench.create(a.node("a"), a.volume("v", csi=a.csi()), a.claim())
    bench.create(a.pod(volumes=a.uses(), **BOUND))
    bench.report("VolumeAttachment/*", attached=True)
    waits_for(bench, first, "DELETE volumeattachments/*", lambda: bench.delete("Pod"))


@on_bench("resource-claim-controller")
def test_a_resource_claim_exists_before_its_pod_names_it_and_until_that_is_known_to_be_gone(bench):
    bench.create(a.thing("ResourceClaimTemplate", spec={"spec": {}}))
    user = a.pod(resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "web"}])
    waits_for(bench, "POST resourceclaims", "PATCH pods/*", lambda: bench.create(user))
    waits_for(bench, "GET pods/p", "DELETE resourceclaims/*", lambda: bench.delete("Pod"))
