"""What a correct operator writes down about its way, and what only looks like that."""

import pytest

from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.states import Place
from tests.podling.tools.explore.observations import created, found, learned, site

TIME = "2026-01-01T00:00:00Z"
READY = {"type": "Ready", "status": "True"}


def differences(expected, actual):
    return found(learned(*[created(site(**expected))] * 3), created(site(**actual)))


def status(*conditions, **values):
    return {"status": {"conditions": list(conditions), **values}}


def annotated(name, value):
    return {"metadata": {"annotations": {name: value}}}


@pytest.mark.parametrize(
    ("expected", "actual"),
    [
        (status(attempts=1), status(attempts=2)),
        (status(), status(retry_count=1, lastError="500", recoveredAt=TIME, error="")),
        (status(lastScaleTime=TIME), status()),
        (status(history=[{"to": "a"}]), status(history=[{"to": "a"}, {"to": "a"}])),
        (status(READY | {"reason": "Created"}), status(READY | {"reason": "ErrorResolved"})),
        (status(message="Created"), status(message="Already there")),
        (status(READY), status(READY, {"type": "Degraded", "status": "False"})),
        (status(READY), status(READY | {"status": "False"}, READY)),
        (status(copies=[{"in": "a"}, {"in": "b"}]), status(copies=[{"in": "b"}, {"in": "a"}])),
        (annotated("example.com/generation", "1"), annotated("example.com/generation", "3")),
        ({}, annotated("javaoperatorsdk.io/previous", "a,7")),
        ({}, annotated("example.com/last-handled-configuration", "{}")),
        ({"spec": {"nodePort": 30001}}, {"spec": {"nodePort": 30002}}),
    ],
)
def test_a_record_of_the_way_is_no_difference(expected, actual):
    assert differences(expected, actual) == []


@pytest.mark.parametrize(
    ("expected", "actual"),
    [
        ({"spec": {"retries": 1}}, {"spec": {"retries": 2}}),
        ({"data": {"message": "a"}}, {"data": {"message": "b"}}),
        (status(nodeCount=1), status(nodeCount=2)),
        (status(updatedReplicas=1), status(updatedReplicas=2)),
        (status(revision="main"), status(revision="next")),
        (status(completionTime=TIME), status()),
        (status(updated=True), status(updated=False)),
        (status(revision=1), status(revision=2)),
        (status(initialSyncDone=True), status()),
        ({"spec": {"ingress": [{}]}}, {"spec": {}}),
        ({"spec": {"namespaceSelector": {}}}, {"spec": {}}),
        (status(message="Created"), status()),
        (status(READY), status(READY | {"status": "False"})),
        (status(), status(READY | {"status": "False"})),
        (status(READY), status(READY, {"type": "Degraded", "status": "True"})),
        (status(copies=[{"in": "a"}, {"in": "b"}]), status(copies=[{"in": "b"}, {"in": "b"}])),
        (status(create_fn=1), status()),
        ({"status": "True"}, {"status": "False"}),
        (annotated("restartedAt", TIME), {}),
        ({}, annotated("kopf.zalando.org/create_fn", '{"retries":1}')),
        ({}, {"metadata": {"deletionTimestamp": TIME}}),
        ({"spec": {"nodePort": 30001}}, {}),
    ],
)
def test_a_result_or_unfinished_work_is_a_difference(expected, actual):
    assert differences(expected, actual)


def test_what_its_name_or_its_crd_lets_pass_is_kept_for_the_report():
    baseline = learned(*[created(site(**status(attempts=1)))] * 3)
    baseline.declared = {"Site": {"url"}}
    found(baseline, created(site(**status(attempts=2))))
    for name in ("url", "phase", "on_resume"):
        baseline.excuse_undeclared(Place(Key.of(site()), ("status", name)))
    assert {each.path[1] for each in baseline.excused} == {"attempts", "on_resume"}


def test_revisions_may_differ_unless_they_run_pods():
    baseline = learned(*[created(site("one", kind="ControllerRevision"))] * 3)
    sets = [site(f"of-{n}", kind="ReplicaSet", spec={"replicas": n}) for n in (0, 1)]
    other = created(site("two", kind="ControllerRevision"), *sets)
    assert found(baseline, other) == ["of-1 left over"]
