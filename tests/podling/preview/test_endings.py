"""A pod that is still there counts if the change, and nothing earlier, ends or restarts it."""

import pytest

from podling.kube import kinds
from podling.preview.report import Report
from podling.preview.state import key_of
from tests.podling.preview.states import one

TAINT = {"key": "a", "effect": "NoExecute"}


def state(*, taints=(), seconds=None, replicas=1, restarts=0, ready="True", limits=None, **spec):
    policy = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]
    spec["containers"] = [{"name": "app", "resizePolicy": policy, "resources": {"limits": limits}}]
    spec |= {"nodeName": "a", "tolerations": [TAINT | {"tolerationSeconds": seconds}]}
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "web", "controller": True}
    metadata = {"namespace": "default", "name": "web-0", "uid": "1", "ownerReferences": [owner]}
    status = {"conditions": [{"type": "Ready", "status": ready}]}
    status["initContainerStatuses"] = [{"restartCount": restarts}]
    found = one(kinds.STATEFUL_SET, {"replicas": replicas})
    found[key_of(kinds.POD, "default", "web-0")] = {
        "metadata": metadata,
        "spec": spec,
        "status": status,
    }
    if taints is not None:
        found[key_of(kinds.NODE, "", "a")] = {"metadata": {}, "spec": {"taints": list(taints)}}
    return found


@pytest.mark.parametrize(
    ("before", "change", "actions"),
    [
        ({}, {"taints": None}, ["replaced"]),
        ({"taints": None}, {}, []),
        ({"activeDeadlineSeconds": 9}, {"activeDeadlineSeconds": 8}, ["replaced"]),
        ({"activeDeadlineSeconds": 9}, {}, []),
        ({"seconds": 9}, {"taints": [TAINT]}, ["replaced"]),
        ({"taints": [TAINT]}, {"seconds": 9}, ["replaced"]),
        ({"taints": [TAINT], "seconds": 9}, {}, []),
        ({}, {"taints": [TAINT]}, []),
        ({}, {"replicas": 0}, ["deleted"]),
        ({}, {"limits": {"memory": "1Gi"}}, ["restarted"]),
        ({}, {"limits": {"cpu": "1"}}, []),
        ({}, {"restarts": 1}, ["restarted"]),
        ({"ready": "False"}, {"restarts": 1}, []),
    ],
)
def test_what_counts(before, change, actions):
    report = Report()
    report.fill(state(**before), state(**before | change))
    assert [each.action for each in report.interrupted] == actions
