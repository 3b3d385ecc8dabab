"""A preview names a limit of its copy only if that matters to the change."""

from podling.kube import kinds
from podling.preview import limits
from podling.preview.report import Report
from podling.preview.state import key_of


def one(kind, spec, **metadata):
    metadata = {"namespace": "default", "name": "web", "uid": kind.kind, **metadata}
    return {key_of(kind, "default", "web"): {"metadata": metadata, "spec": spec}}


def notes(before, after, source=None):
    report = Report()
    report.fill(before, after)
    return list(limits.not_imitated(report, before if source is None else source, before, after))


def test_an_autoscaler_matters_if_its_target_changes():
    target = {"scaleTargetRef": {"kind": "Deployment", "name": "web"}}
    before = one(kinds.HORIZONTAL_POD_AUTOSCALER, target) | one(kinds.DEPLOYMENT, {"replicas": 5})
    assert notes(before, before | one(kinds.SERVICE, {})) == []
    assert notes(before, before | one(kinds.DEPLOYMENT, {"replicas": 1})) == [
        "HorizontalPodAutoscaler default/web did not run, and may choose another number of "
        "replicas."
    ]


def test_a_claim_of_another_provisioner_stays_unbound():
    wanted = {"volume.kubernetes.io/storage-provisioner": "disk.example.com"}
    assert notes({}, one(kinds.PERSISTENT_VOLUME_CLAIM, {}, annotations=wanted)) == [
        "The provisioner disk.example.com did not run for PersistentVolumeClaim default/web."
    ]


def test_a_deletion_waits_for_a_finalizer():
    leaving = {"finalizers": ["example.com/clean"], "deletionTimestamp": "2026-01-01T00:00:00Z"}
    assert notes(one(kinds.SERVICE, {}), one(kinds.SERVICE, {}, **leaving)) == [
        "Service default/web still waits for the finalizer example.com/clean."
    ]


def test_what_the_copy_did_before_the_command_is_told_apart():
    [note] = notes({}, {}, source=one(kinds.POD, {}))
    assert note.startswith("The cluster was not at rest: 1 pod came or went")
