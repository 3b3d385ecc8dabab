import copy

import pytest

from podling.controlplane.apiserver.strategies import STRATEGIES
from podling.controlplane.apiserver.strategies.apps.daemon_sets import TEMPLATE_GENERATION
from podling.kube.kinds import DAEMON_SET
from tests.controlplane.apiserver.strategies.trying import NOW, Changes, changed, created, refusals

ROLLING = "spec.updateStrategy.rollingUpdate"


def test_defaults() -> None:
    made = created(DAEMON_SET)
    assert made["spec"]["updateStrategy"] == {
        "type": "RollingUpdate",
        "rollingUpdate": {"maxUnavailable": 1, "maxSurge": 0},
    }
    assert made["status"]["desiredNumberScheduled"] == 0


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, []),
        ({"spec.updateStrategy": {"type": "OnDelete"}}, []),
        ({ROLLING: {"maxUnavailable": 0, "maxSurge": "10%"}}, []),
        (
            {ROLLING: {"maxUnavailable": 0}},
            [f"{ROLLING}.maxUnavailable: Required value: cannot be 0 when maxSurge is 0"],
        ),
        (
            {ROLLING: {"maxSurge": 1}},
            [
                f"{ROLLING}.maxSurge: Invalid value: 1: "
                "may not be set when maxUnavailable is non-zero"
            ],
        ),
    ],
)
def test_mistakes_are_named_with_their_path(changes: Changes, expected: list[str]) -> None:
    assert refusals(DAEMON_SET, changes) == expected


def test_an_annotation_counts_the_changes_of_the_template() -> None:
    old = created(DAEMON_SET)
    counts = [old["metadata"]["annotations"][TEMPLATE_GENERATION]]
    for changes in ({"spec.minReadySeconds": 1}, {"spec.template.metadata.labels.b": "c"}):
        new = changed(old, changes)
        STRATEGIES[DAEMON_SET].prepare_update(new, copy.deepcopy(old), NOW)
        counts.append(new["metadata"]["annotations"][TEMPLATE_GENERATION])
        assert new["metadata"]["generation"] == 2
    assert counts == ["1", "1", "2"]
