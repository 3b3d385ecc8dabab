"""Which pods a change replaces, deletes or adds, and why."""

import pytest

from podling.kube import kinds
from tests.podling.tools.preview.states import (
    LEAVING,
    compared,
    controlled_by,
    item,
    template,
    with_pod,
)

IMAGE = 'spec.template.spec.containers[app].image: "v1" -> "v2"'
OF_SET = controlled_by(kinds.STATEFUL_SET)


def changes(before, after):
    return [
        (each.action, each.name, *(list(map(str, each.fields)) or [each.reason]))
        for each in compared(before, after).pods
    ]


def deployment(wanted, **spec):
    return item(kinds.DEPLOYMENT, "web", spec={"template": wanted, **spec})


def replica_set(name, made_from, *pods):
    labels = made_from["metadata"].get("labels", {}) | {"pod-template-hash": name}
    spec = {"template": made_from | {"metadata": made_from["metadata"] | {"labels": labels}}}
    state = item(kinds.REPLICA_SET, name, controlled_by(kinds.DEPLOYMENT), spec=spec)
    for each in pods:
        state |= with_pod(each, metadata=controlled_by(kinds.REPLICA_SET, name))
    return state


def revisions():
    state = {}
    for image in "v1", "v2":
        data = {"spec": {"template": template(image)}}
        state |= item(kinds.CONTROLLER_REVISION, f"web-{image}", data=data)
    return state


def stateful_set(image, pods, **spec):
    """`pods` has the image of each ordinal."""
    spec = {"template": template(image), "replicas": len(pods)} | spec
    state = item(kinds.STATEFUL_SET, "web", spec=spec) | revisions()
    for ordinal, own in pods.items():
        labels = {"controller-revision-hash": f"web-{own}"}
        state |= with_pod(
            f"web-{ordinal}", metadata=OF_SET | {"labels": labels, "uid": f"{ordinal}-{own}"}
        )
    return state


def daemon(name, image, **spec):
    labels = {"controller-revision-hash": image}
    return with_pod(name, metadata=controlled_by(kinds.DAEMON_SET) | {"labels": labels}, **spec)


@pytest.mark.parametrize(
    ("wanted", "cause"),
    [
        (template("v2"), IMAGE),
        (template(annotations={"sum": "2"}), "spec.template.metadata.annotations"),
        (template(labels={"tier": "2"}), "spec.template.metadata.labels"),
    ],
)
@pytest.mark.parametrize("is_rolled_out", [True, False])
def test_any_change_of_a_template_replaces_its_pods(wanted, cause, is_rolled_out):
    before = deployment(template()) | replica_set("old", template(), "a")
    after = before | deployment(wanted)
    if is_rolled_out:
        after = deployment(wanted) | replica_set("new", wanted, "b")
    [(action, name, field)] = changes(before, after)
    assert (action, name) == ("replaced", "a")
    assert field.startswith(cause)
    waiting = (
        "Deployment default/web: 1 pod counted as replaced, although the rollout has not come "
        "that far"
    )
    assert compared(before, after).warnings == ([] if is_rolled_out else [waiting])


def test_a_rollout_that_was_already_stuck_is_not_charged_to_the_change():
    state = deployment(template("v2")) | replica_set("old", template(), "a")
    assert changes(state, state) == []


def test_a_replica_set_keeps_its_pods_when_its_template_changes():
    def state(image):
        owner = item(kinds.REPLICA_SET, "web", spec={"template": template(image)})
        return owner | with_pod("a", metadata=controlled_by(kinds.REPLICA_SET))

    assert changes(state("v1"), state("v2")) == []


def test_a_paused_deployment_keeps_its_pods():
    before = deployment(template()) | replica_set("old", template(), "a")
    report = compared(before, before | deployment(template("v2"), paused=True))
    assert report.pods == []
    assert report.warnings == [
        "Deployment default/web: 1 pod not replaced, although the template differs, because "
        "spec.paused is true"
    ]


@pytest.mark.parametrize(
    ("strategy", "first", "replaced", "setting"),
    [
        ({}, 0, [0, 1, 2], "not come that far"),
        ({"type": "OnDelete"}, 0, [], "type is OnDelete"),
        ({"rollingUpdate": {"partition": 1}}, 0, [1, 2], "partition is 1"),
        ({"rollingUpdate": {"partition": 2}}, 5, [7], "partition is 2"),
    ],
)
def test_a_stateful_set_replaces_only_what_its_strategy_allows(strategy, first, replaced, setting):
    pods = dict.fromkeys(range(first, first + 3), "v1")
    spec = {"updateStrategy": strategy} | ({"ordinals": {"start": first}} if first else {})
    states = stateful_set("v1", pods, **spec), stateful_set("v2", pods, **spec)
    assert changes(*states) == [("replaced", f"web-{each}", IMAGE) for each in replaced]
    assert compared(*states).warnings[-1].endswith(setting)


def test_a_stateful_sets_pod_is_succeeded_by_the_one_of_its_name():
    before = stateful_set("v1", {0: "v1", 1: "v1"})
    after = stateful_set("v2", {1: "v2", 2: "v2"}, ordinals={"start": 1})
    deleted, replaced, added = changes(before, after)
    assert replaced == ("replaced", "web-1", IMAGE)
    assert [deleted[:2], added[:2]] == [("deleted", "web-0"), ("added", "web-2")]


@pytest.mark.parametrize("is_scheduled", [True, False])
def test_a_daemon_is_succeeded_by_the_one_for_its_node(is_scheduled):
    terms = {"nodeSelectorTerms": [{"matchFields": [{"values": ["two"]}]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}
    place = {"nodeName": "two"} if is_scheduled else {"affinity": affinity}
    common = revisions() | item(kinds.DAEMON_SET, "web", spec={"template": template("v2")})
    before = common | daemon("a", "v1", nodeName="one") | daemon("b", "v1", nodeName="two")
    assert changes(before, common | daemon("c", "v2", **place)) == [
        ("deleted", "a", "the pod is deleted or evicted"),
        ("replaced", "b", IMAGE),
    ]


def test_scaling_is_put_down_to_the_size_alone():
    small = deployment(template(), replicas=1) | replica_set("old", template(), "a")
    large = deployment(template(), replicas=2, minReadySeconds=5)
    large |= replica_set("old", template(), "a", "b")
    assert changes(small, large) == [("added", "b", "spec.replicas: 1 -> 2")]
    assert changes(large, small) == [("deleted", "b", "spec.replicas: 2 -> 1")]
    assert compared(small, large).interrupted == []


def test_without_a_new_size_any_field_may_have_removed_a_pod():
    before = deployment(template(), minReadySeconds=1) | replica_set("old", template(), "a")
    after = deployment(template(), minReadySeconds=2)
    assert changes(before, after) == [("deleted", "a", "spec.minReadySeconds: 1 -> 2")]


def job(name=None, **metadata):
    state = item(kinds.JOB, "web", metadata, spec={"template": template()})
    return state | (with_pod(name, metadata=controlled_by(kinds.JOB)) if name else {})


@pytest.mark.parametrize(
    ("before", "after", "change"),
    [
        ({}, job("a"), ("added", "a", "the Job is new")),
        (job(), job("a"), ("added", "a", "the Job lacks a pod")),
        (job("a"), {}, ("deleted", "a", "the Job is deleted")),
        (job("a"), job(**LEAVING), ("deleted", "a", "the Job is deleted")),
        (job("a"), job("b", uid="2"), ("replaced", "a", "the Job is deleted and created again")),
        (job("a"), job("b"), ("replaced", "a", "the pod is deleted or evicted")),
        (with_pod("a"), with_pod("a", metadata=LEAVING), ("deleted", "a", "the Pod is deleted")),
        (
            with_pod("a", nodeName="one"),
            with_pod("a", uid="2", nodeName="two"),
            ("replaced", "a", "the Pod is deleted and created again"),
        ),
        (
            with_pod("a"),
            with_pod("a", uid="2", hostname="b"),
            ("replaced", "a", 'spec.hostname: (none) -> "b"'),
        ),
    ],
)
def test_each_pod_that_comes_or_goes_has_a_cause(before, after, change):
    assert changes(before, after) == [change]


@pytest.mark.parametrize("before", [with_pod("a", metadata=LEAVING), with_pod("a", phase="Failed")])
def test_a_pod_that_had_finished_or_was_leaving_is_not_interrupted(before):
    assert changes(before, {}) == changes(before, before) == []


def test_a_new_image_restarts_a_pod_in_place():
    after = with_pod("a", containers=[{"name": "app", "image": "v2"}])
    assert changes(with_pod("a"), after) == [
        ("restarted", "a", IMAGE.removeprefix("spec.template."))
    ]


def test_a_container_that_ends_restarts_a_ready_pod():
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    after = with_pod("a", containerStatuses=[{"restartCount": 1}])
    assert changes(with_pod("a", status=ready), after) == [
        ("restarted", "a", "a container has ended")
    ]


@pytest.mark.parametrize(
    ("phase", "policy", "is_interrupted"),
    [("Failed", "Never", True), ("Succeeded", "Always", True), ("Succeeded", "Never", False)],
)
def test_a_pod_that_ends_is_interrupted_unless_its_work_is_done(phase, policy, is_interrupted):
    before = with_pod("a", restartPolicy=policy)
    after = with_pod("a", phase=phase, restartPolicy=policy)
    ending = ("deleted", "a", f"the pod's phase becomes {phase}")
    assert changes(before, after) == ([ending] if is_interrupted else [])


def test_a_failed_pod_of_a_job_is_replaced_once_it_has_a_successor():
    failed = with_pod("a", metadata=controlled_by(kinds.JOB), phase="Failed")
    assert [each[:2] for each in changes(job("a"), job() | failed)] == [("deleted", "a")]
    assert [each[:2] for each in changes(job("a"), job("b") | failed)] == [("replaced", "a")]


def test_a_shorter_deadline_of_a_job_deletes_its_pods():
    limited = job("a") | item(kinds.JOB, "web", spec={"activeDeadlineSeconds": 5})
    reason = "the Job's activeDeadlineSeconds ends it 5 s after the Job's start"
    assert changes(job("a"), limited) == [("deleted", "a", reason)]
    assert changes(limited, limited) == changes(limited, job("a")) == []


def test_a_pod_is_deleted_when_its_ordinal_falls_out_of_its_stateful_set():
    pods = {0: "v1", 1: "v1"}
    shifted = stateful_set("v1", pods, ordinals={"start": 1})
    reason = "the StatefulSet no longer includes its ordinal"
    assert changes(stateful_set("v1", pods), shifted) == [("deleted", "web-0", reason)]
    assert changes(shifted, shifted) == []
