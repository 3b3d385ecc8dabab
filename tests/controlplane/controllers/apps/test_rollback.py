"""The annotation that asks the controller to roll a Deployment back."""

import pytest

from podling.kube.objects import meta
from tests.controlplane.bench import on_bench
from tests.twin import objects as a

WEB = "Deployment/web"
ROLLBACK = "deprecated.deployment.rollback.to"


def deploy(bench, revisions):
    bench.create(a.meta(a.deployment(0), annotations={"note": "1"}))
    for number in range(2, revisions + 1):
        spec = {"template": a.template(f"ready:{number}")}
        bench.patch(WEB, spec=spec, metadata={"annotations": {"note": str(number)}})


@pytest.mark.parametrize(
    ("revisions", "asked", "result", "event"),
    [
        (3, "1", "1", 'Normal DeploymentRollback: Rolled back deployment "web" to revision 1'),
        (3, "0", "2", 'Normal DeploymentRollback: Rolled back deployment "web" to revision 2'),
        (2, "2", "2", "Warning DeploymentRollbackTemplateUnchanged"),
        (2, "9", "2", "Warning DeploymentRollbackRevisionNotFound: Unable to find the revision"),
        (1, "0", "1", "Warning DeploymentRollbackRevisionNotFound: Unable to find last"),
    ],
)
@on_bench("deployment")
def test_a_revision_comes_back_with_its_annotations(bench, revisions, asked, result, event):
    deploy(bench, revisions)
    bench.patch(WEB, metadata={"annotations": {ROLLBACK: asked}})
    [told] = bench.told
    assert told.startswith(event)
    template = bench.get(WEB)["spec"]["template"]
    assert (
        template["spec"]["containers"][0]["image"]
        == a.pod_spec(f"ready:{result}")["containers"][0]["image"]
    )
    assert meta.labels(template) == a.WEB
    annotations = meta.annotations(bench.get(WEB))
    assert annotations.keys() == {"note", "deployment.kubernetes.io/revision"}
    assert annotations["note"] == result


@pytest.mark.parametrize(("asked", "paused"), [("1", True), ("", False)])
@on_bench("deployment")
def test_nothing_is_rolled_back_during_a_pause_or_without_a_number(bench, asked, paused):
    deploy(bench, 2)
    bench.patch(WEB, spec={"paused": paused}, metadata={"annotations": {ROLLBACK: asked}})
    assert meta.annotations(bench.get(WEB)).items() > {ROLLBACK: asked, "note": "2"}.items()
