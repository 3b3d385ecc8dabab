"""The scheduler's work is interrupted by a lost connection, a refusal or a change."""

import pytest

from podling.kube.objects import meta
from tests.controlplane.bench import on_bench
from tests.controlplane.scheduler.devices.objects import a_claim, a_slice, gpu
from tests.twin import objects as a

WHOLE = {"requests": {"cpu": "4"}}
RESIDENT = a.pod("resident", nodeName="node-a", **WHOLE)
DEVICES = [a.thing("DeviceClass", "gpus", spec={}), a_slice(gpu("one"), node="node-a")]
LATE = a.storage_class("example.com/disk", late=True)
GPU = {"resourceClaims": [{"name": "gpu", "resourceClaimName": "claim"}]}


@pytest.mark.parametrize(
    ("supply", "own", "fields", "method", "path"),
    [
        ([], RESIDENT, WHOLE | {"priority": 1}, "DELETE", "pods/resident"),
        ([LATE], a.claim(), {"volumes": a.uses()}, "PATCH", "persistentvolumeclaims/data"),
        (DEVICES, a_claim(), GPU, "POST", "pods/p/binding"),
    ],
)
@on_bench("scheduler")
def test_work_goes_on_after_a_lost_connection(bench, supply, own, fields, method, path):
    bench.create(a.node("a"), *supply, a.meta(own, namespace="kube-public"))
    bench.link.down = True
    bench.create(a.pod(namespace="kube-public", **fields))
    bench.link.down = False
    bench.jump(-3600)
    assert f"{method} namespaces/kube-public/{path}" in bench.writes


@on_bench("scheduler")
def test_a_victim_of_another_namespace_goes_only_once_the_nomination_is_recorded(bench):
    bench.create(a.node("a"), a.meta(RESIDENT, name="p", namespace="kube-public"))
    with bench.refusing("PATCH pods/p/status", 500):
        bench.create(a.pod(priority=1, **WHOLE))
    assert set(bench.writes) == {"PATCH pods/p/status"}
    bench.wait(1)
    assert list(map(meta.is_deleting, bench.all("Pod"))) == [True, False]


@on_bench("scheduler")
def test_a_preemption_that_was_futile_is_tried_again_in_a_changed_cluster(bench):
    bench.create(a.node("a", unschedulable=True), RESIDENT)
    bench.create(a.pod(priority=1, **WHOLE))
    bench.change("Node", unschedulable=False)
    assert "DELETE pods/resident" in bench.writes


@on_bench("scheduler")
def test_a_pod_leaves_its_room_when_it_has_failed_and_not_when_its_deletion_begins(bench):
    bench.create(a.node("a"), RESIDENT, a.pod(**WHOLE))
    bench.delete("Pod/resident", grace=30)
    assert not bench.writes
    bench.report("Pod/resident", phase="Failed")
    assert bench.writes == ["POST pods/p/binding"]


@on_bench("scheduler")
def test_a_pod_that_changes_while_it_waits_for_its_volume_is_retried_as_it_is_now(bench):
    taint = a.taint("NoSchedule")
    bench.create(a.node("a"), LATE, a.claim(), a.pod(volumes=a.uses()))
    bench.change("Node", taints=[taint])
    bench.change("Pod", tolerations=[*bench.get("Pod")["spec"]["tolerations"], taint])
    assert not bench.writes
    bench.patch("PersistentVolumeClaim", metadata={"annotations": None})
    assert "PATCH persistentvolumeclaims/data" in bench.writes
