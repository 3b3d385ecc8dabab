"""API Priority and Fairness: the FlowSchema and PriorityLevelConfiguration APIs."""

import pytest

from podling.tools.conformance.client import Client, Json
from podling.tools.conformance.operations import check_operations

API = "/apis/flowcontrol.apiserver.k8s.io/v1"


def check(kube: Client, resource: str, spec: Json) -> None:
    assert f"{resource}/status" in [one["name"] for one in kube.get(API)["resources"]]
    check_operations(
        kube,
        f"{API}/{resource}",
        {"spec": spec},
        change=lambda word: {"metadata": {"annotations": {"a": word}}},
        status=lambda word: {
            "status": {"conditions": [{"type": "Test", "status": "False", "reason": word}]}
        },
    )


@pytest.mark.upstream(
    "[sig-api-machinery] API priority and fairness should support FlowSchema API operations [Conformance]",
    needs="A",
)
def test_flow_schema(kube: Client) -> None:
    check(
        kube,
        "flowschemas",
        {"matchingPrecedence": 9999, "priorityLevelConfiguration": {"name": "global-default"}},
    )


@pytest.mark.upstream(
    "[sig-api-machinery] API priority and fairness should support PriorityLevelConfiguration API operations [Conformance]",
    needs="A",
)
def test_priority_level(kube: Client) -> None:
    limited = {"nominalConcurrencyShares": 2, "limitResponse": {"type": "Reject"}}
    check(kube, "prioritylevelconfigurations", {"type": "Limited", "limited": limited})
