"""The cluster changes while a controller waits for an answer."""

import asyncio
import contextlib

import pytest

from podling.controlplane.controllers.fencing import Liveness
from podling.controlplane.controllers.housekeeping.owner_graph import OwnerGraph
from podling.controlplane.controllers.housekeeping.owner_lookup import OwnerLookup
from podling.controlplane.controllers.served_kinds import ServedKinds
from podling.kube import kinds
from podling.kube.objects import meta
from tests.controlplane.bench import Bench, on_bench
from tests.twin import objects as a

CLAIM = "PersistentVolumeClaim"


@contextlib.contextmanager
def slowly(bench):
    """The requests that are sent in the block take effect, and are answered five seconds later."""
    bench.link.answer_delay = 5
    yield
    assert bench.asked
    bench.link.answer_delay = 0


def user(letter):
    return a.pod(letter, volumes=a.uses(), nodeName=f"node-{letter}")


@pytest.mark.parametrize(
    "workload",
    [a.replica_set(1), a.daemon_set(), a.job(manualSelector=True, selector=a.SELECTOR)],
    ids=lambda workload: workload["kind"],
)
@on_bench("replicaset daemonset job")
def test_a_pod_that_shows_up_during_an_adoption_is_not_created_again(bench, workload):
    bench.create(a.node("a"), a.pod("orphan"))
    with bench.refusing("PATCH pods/orphan", 404):
        with bench.lagging("Pod"):
            bench.create(workload)
            with slowly(bench):
                bench.patch(workload["kind"], metadata={"labels": {"look": "again"}})
        bench.wait(9)
    assert (bench.sent("POST pods"), len(bench.all("Pod/web-*"))) == ([], 1)


@on_bench("replicaset")
def test_a_pod_that_is_seen_before_the_answer_to_its_creation_is_not_awaited(bench):
    with slowly(bench):
        bench.create(a.replica_set(1))
    bench.wait(5)
    bench.change("ReplicaSet", replicas=2)
    assert len(bench.sent("POST pods")) == 1


@on_bench("deployment")
def test_a_deployment_does_not_claim_to_have_observed_a_change_that_overtook_it(bench):
    with slowly(bench):
        bench.create(a.deployment(1))
    with bench.lagging("Deployment"):
        bench.change("Deployment", template=a.template("ready:2"))
        bench.wait(4)
        assert bench.sent("PATCH deployments/*")
        assert bench.status("Deployment").get("observedGeneration") != 2
    assert bench.status("Deployment")["observedGeneration"] == 2


@on_bench("daemonset")
def test_a_node_that_goes_while_a_revision_is_written_gets_no_daemon(bench):
    bench.create(a.node("a"))
    with slowly(bench):
        bench.create(a.daemon_set())
    bench.delete("Node")
    bench.wait(5)
    assert set(bench.writes) == {"PUT daemonsets/web/status"}


@on_bench("statefulset")
def test_a_pod_that_falls_ill_while_a_revision_is_written_holds_up_the_update(bench):
    bench.create(a.stateful_set(2))
    for name in ("web-0", "web-1"):
        bench.become("ready", name)
    with slowly(bench):
        bench.change("StatefulSet", template=a.template("ready:2"))
    bench.become("unready", "web-0")
    bench.wait(5)
    assert set(bench.writes) == {"PUT statefulsets/web/status"}


@on_bench("disruption")
def test_a_budget_does_not_overwrite_an_eviction_that_came_while_it_counted(bench):
    budget = "PodDisruptionBudget/web"
    with bench.lagging("ReplicaSet"):
        bench.create(a.replica_set(1))
        bench.create(a.pod(owner=bench.get("ReplicaSet")))
        bench.become("ready")
        with slowly(bench):
            bench.create(a.budget(maxUnavailable=1))
        bench.report(budget, disruptedPods={"p": bench.stamp})
        bench.wait(9)
    status = bench.status(budget)
    assert (status["expectedPods"], status["disruptionsAllowed"]) == (1, 0)


@on_bench("resourcequota")
def test_a_quota_does_not_overwrite_a_charge_that_came_while_it_counted(bench):
    bench.create(a.thing("Secret", "old"), a.quota({"secrets": "9"}))
    with slowly(bench):
        bench.delete("Secret")
    bench.create(a.thing("Secret", "new"))
    with bench.refusing("GET secrets", 500):
        bench.wait(5)
    assert bench.status("ResourceQuota")["used"] == {"secrets": "2"}


@on_bench("garbagecollector")
def test_an_object_that_is_adopted_while_its_owner_is_looked_up_stays(bench):
    with slowly(bench):
        bench.create(a.config_map("leaf", a.owner("ConfigMap/gone", uid="0")))
    bench.patch("ConfigMap/leaf", metadata={"ownerReferences": [a.owner("Namespace/default")]})
    bench.wait(9)
    assert bench.all("ConfigMap/leaf")


@on_bench("")
def test_the_absence_of_an_owner_says_nothing_about_a_dependent_that_came_after_the_question(bench):
    async def look_up():
        graph = OwnerGraph()
        lookup = OwnerLookup(bench.context, graph, ServedKinds(bench.context, [kinds.NODE]))
        restored = a.pod(uid="1", resourceVersion="9")
        asyncio.get_running_loop().call_later(1, graph.observe, kinds.POD, "p", restored)
        for dependent in (a.pod(), restored):
            await lookup.state(a.owner("Node/n", uid="0"), dependent)

    with slowly(bench):
        bench.step(look_up())
    assert bench.asked.count("GET nodes/n") == 2


def test_a_node_that_starts_while_its_pods_are_deleted_keeps_those_that_must_run_once():
    states = [Liveness.DEAD]

    async def liveness(_):
        return states[-1]

    with Bench("podgc", liveness=liveness, missing_node_quarantine=0).running() as bench:
        with slowly(bench):
            bench.create(user("a"))
            bench.wait(5)
        assert bench.writes == ["PATCH pods/a/status"]
        states.append(Liveness.MAY_RUN)
        bench.wait(9)
        assert meta.is_deleting(bench.get("Pod"))


@on_bench("persistentvolume-binder attachdetach")
def test_a_volume_follows_the_pods_that_come_and_go_while_its_attachments_are_read(bench):
    bench.create(a.node("a"), a.volume("v", csi=a.csi()), a.claim())
    with slowly(bench):
        bench.create(user("a"))
    bench.delete("Pod")
    bench.wait(9)
    assert not bench.writes
    bench.create(user("a"))
    with slowly(bench):
        bench.delete("Pod")
    bench.create(user("a"))
    bench.wait(9)
    assert not bench.writes


@on_bench("persistentvolume-binder attachdetach")
def test_a_volume_that_becomes_exclusive_while_its_attachments_are_read_gets_no_second_node(bench):
    shared = {"accessModes": ["ReadWriteMany"]}
    bench.create(*a.nodes("ab"), a.volume("v", csi=a.csi(), **shared), a.claim(**shared), user("a"))
    with slowly(bench):
        bench.create(user("b"))
    bench.change("PersistentVolume", accessModes=["ReadWriteOnce"])
    bench.wait(9)
    assert not bench.writes


@on_bench("persistentvolume-binder")
def test_a_volume_that_is_retained_while_its_claim_is_looked_up_is_not_deleted(bench):
    spec = {
        "claimRef": {"namespace": "default", "name": "gone", "uid": "0"},
        "hostPath": {"path": "/tmp/nonexistent"},
        "persistentVolumeReclaimPolicy": "Delete",
    }
    with slowly(bench):
        bench.create(a.volume("v", **spec))
    bench.change("PersistentVolume", persistentVolumeReclaimPolicy="Retain")
    bench.wait(9)
    assert bench.status("PersistentVolume")["phase"] == "Released"
    assert not meta.is_deleting(bench.get("PersistentVolume"))


@on_bench("pvc-protection")
def test_a_claim_that_is_replaced_while_its_users_are_listed_keeps_its_protection(bench):
    bench.create(a.claim())
    with slowly(bench):
        bench.delete(CLAIM)
    bench.patch(CLAIM, metadata={"finalizers": None})
    bench.create(a.claim())
    successor = bench.get(CLAIM)
    bench.wait(9)
    assert bench.get(CLAIM) == successor


@on_bench("service", load_balancer_pool="10.3.0.1/32")
def test_an_address_whose_assignment_may_have_succeeded_is_not_given_to_a_namesake(bench):
    web = a.service(type="LoadBalancer")
    with bench.refusing("PATCH services/web/*", 504):
        bench.create(web)
        bench.create(a.meta(web, namespace="kube-system"))
    assert list(bench.events) == ["Warning AllocationFailed"]
