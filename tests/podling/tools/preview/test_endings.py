"""A pod that is still there counts if the change, and nothing earlier, ends or restarts it."""

import pytest

from podling.kube import kinds
from podling.tools.preview import endings
from podling.tools.preview.report import Report
from podling.tools.preview.state import key_of
from tests.podling.tools.preview.states import controlled_by, item, one, with_pod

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


def only(state):
    (obj,) = state.values()
    return obj


@pytest.mark.parametrize(
    ("tolerations", "seconds"),
    [
        ([{"key": "a", "tolerationSeconds": 9}], 0),
        ([{"key": "a", "tolerationSeconds": 5}, {"key": "b", "tolerationSeconds": 9}], 5),
        (
            [
                {"key": "a"},
                {"key": "b", "tolerationSeconds": 9},
                {"key": "b", "tolerationSeconds": 1},
            ],
            9,
        ),
        ([{"key": "a"}, {"key": "b", "tolerationSeconds": -1}], 0),
    ],
)
def test_the_taint_that_is_tolerated_least_decides(tolerations, seconds):
    obj = only(with_pod("a", nodeName="a", tolerations=tolerations))
    tainted = item(kinds.NODE, "a", spec={"taints": [TAINT, TAINT | {"key": "b"}]})
    reason = endings.eviction_reason(obj, obj, item(kinds.NODE, "a", spec={}), tainted)
    assert reason.endswith(f"for only {seconds} s")


@pytest.mark.parametrize(("name", "is_removed"), [("my-db-1", False), ("my-db-2", True)])
def test_a_name_with_hyphens_has_its_ordinal_at_the_end(name, is_removed):
    obj = only(with_pod(name, metadata=controlled_by(kinds.STATEFUL_SET, "my-db")))
    before, after = (item(kinds.STATEFUL_SET, "my-db", spec={"replicas": n}) for n in (3, 2))
    assert bool(endings.removal_reason(obj, before, after)) == is_removed
    assert endings.removal_reason(obj, {}, after) == endings.removal_reason(obj, before, {}) == ""


def test_a_new_image_restarts_an_init_container_too():
    old, new = (
        only(with_pod("a", initContainers=[{"name": "side", "image": each}])) for each in "12"
    )
    assert [each.path for each in endings.restarting_fields(old, new)] == [
        "spec.initContainers[side].image"
    ]
