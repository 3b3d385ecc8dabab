"""A preview names a limit of its copy only if that matters to the change."""

import pytest

from podling.kube import kinds
from podling.preview import limits
from podling.preview.report import Report
from tests.podling.preview.states import one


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


@pytest.mark.parametrize(
    ("before", "after", "words"),
    [
        ({}, one(kinds.DEVICE_TAINT_RULE, {"taint": {"effect": "NoExecute"}}), "were not evicted"),
        ({}, one(kinds.NETWORK_POLICY, {}), "No container or probe ran"),
        ({}, one(kinds.JOB, {"managedBy": "example.com/queue"}), "example.com/queue did not run"),
        (
            {},
            one(kinds.POD, {"containers": [], "nodeName": "a", "priority": 2 * 10**9}),
            "to admit the critical",
        ),
        (one(kinds.NODE, {}, labels={"a": "b"}), one(kinds.NODE, {}), "may evict its pods"),
        (
            one(kinds.POD, {"containers": []}),
            one(kinds.POD, {"containers": []}, generation=3),
            "may end a container",
        ),
    ],
)
def test_what_may_end_a_pod_beyond_the_report_is_named(before, after, words):
    assert words in notes(before, after)[-1]
