"""The whole conditions of a Deployment, and the time until its deadline."""

import pytest

from podling.controlplane.controllers.apps.deployment_status import (
    is_complete,
    plan_status,
    seconds_to_deadline,
)
from podling.kube.objects.timestamps import format_time
from tests.controlplane.controllers.objects import deployment, replica_set
from tests.twin import objects as a

NOW = 1000
COUNTS = {"replicas": 2, "updatedReplicas": 1, "readyReplicas": 1, "availableReplicas": 1}


def condition(status, reason, message="earlier", updated=1, changed=1, type_="Progressing"):
    times = {"lastUpdateTime": format_time(updated), "lastTransitionTime": format_time(changed)}
    return {"type": type_, "status": status, "reason": reason, "message": message, **times}


def after(known, new, old, type_="Progressing", **spec):
    web = deployment(2, **spec) | {"status": COUNTS | {"conditions": known}}
    return [each for each in plan_status(web, new, old, NOW)["conditions"] if each["type"] == type_]


MOVING = condition("True", "ReplicaSetUpdated")
DONE = condition("True", "NewReplicaSetAvailable")
LATE = condition("False", "ProgressDeadlineExceeded", updated=NOW)
PAUSED = condition("Unknown", "DeploymentPaused")
TIMED_OUT = condition(
    "False", LATE["reason"], 'ReplicaSet "n" has timed out progressing.', NOW, NOW
)
MOVED = condition("True", "ReplicaSetUpdated", 'ReplicaSet "n" is progressing.', NOW)


@pytest.mark.parametrize(
    ("known", "new", "old", "expected"),
    [
        (None, (1, 0), 1, None),
        (MOVING, (1, 0), 1, TIMED_OUT),
        (MOVING | {"lastUpdateTime": None}, (1, 0), 1, TIMED_OUT),
        (MOVING, (1, 0), 2, MOVED),
        (MOVING, (2, 0), 1, MOVED),
        (MOVING, (1, 0), 0, MOVED),
        (MOVING, None, 0, MOVED | {"message": 'Deployment "web" is progressing.'}),
        (
            MOVING,
            (2, 2),
            0,
            condition("True", DONE["reason"], 'ReplicaSet "n" has successfully progressed.', NOW),
        ),
        (DONE, (1, 0), 1, DONE),
        (DONE, (2, 0), 0, DONE),
        (DONE, (2, 0), 1, MOVED),
        (PAUSED, (1, 0), 1, PAUSED),
        (LATE, (1, 0), 1, LATE),
        (LATE | {"status": "True"}, (1, 0), 1, TIMED_OUT),
        (LATE, (1, 1), 1, MOVED | {"lastTransitionTime": format_time(NOW)}),
    ],
)
def test_progress_is_judged_against_the_last_status(known, new, old, expected):
    found = after(known and [known], new and replica_set("n", *new), [replica_set("o", old)])
    assert found == ([expected] if expected else [])


def test_the_first_pod_is_progress_and_nothing_is_none():
    silent = replica_set() | {"status": None}
    for new, types in ((silent, 1), (replica_set("n", 1, 0), 2)):
        assert len(plan_status(deployment(), new, [], NOW)["conditions"]) == types
    assert "readyReplicas" not in plan_status(deployment(), silent, [], NOW)
    shrunk = deployment() | {"status": {"replicas": 1}}
    assert len(plan_status(shrunk, silent, [], NOW)["conditions"]) == 2
    assert "unavailableReplicas" not in plan_status(shrunk, replica_set("n", 1, 2), [], NOW)


def test_the_condition_goes_with_the_deadline():
    assert after([MOVING], replica_set(), [], progressDeadlineSeconds=2**31 - 1) == []


def test_the_failure_of_the_new_set_comes_first_and_is_copied_once():
    def failing(reason):
        made = condition("True", reason, "later", changed=7, type_="ReplicaFailure")
        del made["lastUpdateTime"]
        return replica_set() | {"status": {"conditions": [made]}}

    known = [condition("True", "FailedCreate", type_="ReplicaFailure")]
    other = [condition("True", "FailedDelete", "later", 7, 7, "ReplicaFailure")]
    old = [replica_set(), failing("FailedDelete")]
    assert after(known, failing("FailedCreate"), old, "ReplicaFailure") == known
    assert after(known, replica_set(), old, "ReplicaFailure") == other
    assert after(known, replica_set(), [], "ReplicaFailure") == []


def test_only_a_rollout_under_way_has_a_deadline():
    web = deployment(0)
    moving = {"conditions": [MOVING]}
    assert seconds_to_deadline(web, moving, 101) == pytest.approx(500, abs=0.1)
    assert 0 < seconds_to_deadline(web, moving, NOW) < 0.1
    assert seconds_to_deadline(deployment(progressDeadlineSeconds=None), moving, NOW) is None
    for status in ({}, {"conditions": [DONE]}, moving | {"observedGeneration": 1}):
        assert seconds_to_deadline(web, status, NOW) is None
    assert not is_complete(a.meta(web, generation=2), {"observedGeneration": 1})
