"""Slices say when a release or a move is replacing the pods of their Service."""

import pytest

from podling.controlplane.controllers.services.replacements import is_moving
from podling.kube.deployments.release_labels import RECREATE, ROLLING, PendingRelease
from podling.kube.objects import meta, own_volumes, project_labels, volume_state
from podling.kube.objects.endpoint_slices import REPLACING
from podling.kube.objects.volume_state import Request, State, VolumeRecord
from tests.controlplane.bench import on_bench
from tests.twin import objects as a


def is_marked(bench, service="web"):
    return REPLACING in meta.annotations(bench.get(f"EndpointSlice/{service}-*"))


@pytest.mark.parametrize(
    ("labels", "strategy", "replicas", "is_expected"),
    [
        (project_labels.of("default"), RECREATE, 1, True),
        (project_labels.of("default"), RECREATE, 0, False),
        (project_labels.of("default"), ROLLING, 1, False),
        ({}, RECREATE, 1, False),
    ],
)
@on_bench("endpointslice")
def test_only_a_release_that_stops_its_pod_first_marks_its_service(
    bench, labels, strategy, replicas, is_expected
):
    deployment = a.meta(a.deployment(2, strategy=strategy), labels=labels)
    bench.create(deployment, a.service(), a.service("other", selector={"app": "other"}))
    assert not is_marked(bench)
    pending = PendingRelease(2).labels()
    bench.patch("Deployment/web", metadata={"labels": pending}, spec={"replicas": replicas})
    bench.report("Deployment/web", observedGeneration=2)
    assert (is_marked(bench), is_marked(bench, "other")) == (is_expected, False)
    bench.patch("Deployment/web", metadata={"labels": dict.fromkeys(pending)})
    assert not is_marked(bench)


@pytest.mark.parametrize(
    ("fields", "is_expected"),
    [
        ({}, False),
        ({"state": State.UNFIT}, False),
        ({"state": State.CLOSED, "request": Request.FINAL_SYNC}, False),
        ({"request": Request.MOVE}, True),
        ({"request": Request.RECOVER}, True),
        ({"state": State.ARRIVING, "target": "node-2"}, True),
    ],
)
def test_a_volume_is_moving_from_the_request_until_it_has_arrived(fields, is_expected):
    csi = {"driver": own_volumes.LOCAL, "volumeHandle": "node-1/pvc-1"}
    record = VolumeRecord(format=1, cluster=1, identity="a", **fields)
    volume = volume_state.recorded({"metadata": {}, "spec": {"csi": csi}}, record)
    assert is_moving(volume) == is_expected
