from typing import Any

import pytest

from podling.controlplane.apiserver.authorization.bootstrap_policy import policy
from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import allow, allow_paths
from podling.controlplane.apiserver.strategies import rbac_validation
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.authorization.rbac_objects import binding, role

RBAC = "rbac.authorization.k8s.io"


def test_the_default_objects_are_valid_and_complete() -> None:
    for obj in policy.objects():
        if "roleRef" in obj:
            assert rbac_validation.binding_errors(obj) == []
        else:
            assert rbac_validation.role_errors(obj) == []


@pytest.mark.parametrize(
    ("obj", "messages"),
    [
        (
            role("r", {}),
            [
                "rules[0].verbs: Required value: verbs must contain at least one value",
                "rules[0].apiGroups: Required value: resource rules must supply at least one api "
                "group",
                "rules[0].resources: Required value: resource rules must supply at least one "
                "resource",
            ],
        ),
        (
            role("r", allow_paths("get", "/a") | allow("get", "core", "pods"), namespace="web"),
            [
                'rules[0].nonResourceURLs: Invalid value: ["/a"]: namespaced rules cannot apply '
                "to non-resource URLs",
                'rules[0].nonResourceURLs: Invalid value: ["/a"]: rules cannot apply to both '
                "regular resources and non-resource URLs",
            ],
        ),
        (
            role("r", aggregationRule={}),
            [
                "aggregationRule.clusterRoleSelectors: Required value: at least one "
                "clusterRoleSelector required if aggregationRule is non-nil"
            ],
        ),
        (
            role("r", aggregationRule={"clusterRoleSelectors": [{"matchLabels": {"-": ""}}]}),
            [
                'aggregationRule.clusterRoleSelectors[0]: Invalid value: {"matchLabels":{"-":""}}: '
                "invalid label selector."
            ],
        ),
    ],
)
def test_what_is_wrong_with_a_role(obj: Object, messages: list[str]) -> None:
    assert list(map(str, rbac_validation.role_errors(obj))) == messages


@pytest.mark.parametrize(
    ("obj", "changes", "messages"),
    [
        (
            binding("b", "Role/", "Robot/r"),
            {},
            [
                'roleRef.kind: Unsupported value: "Role": supported values: "ClusterRole"',
                "roleRef.name: Required value",
                'subjects[0].kind: Unsupported value: "Robot": supported values: '
                '"ServiceAccount", "User", "Group"',
            ],
        ),
        (
            binding("b", "ClusterRole/a%b", "ServiceAccount/app", "User/"),
            {},
            [
                "roleRef.name: Invalid value: \"a%b\": may not contain '%'",
                "subjects[0].namespace: Required value",
                "subjects[1].name: Required value",
            ],
        ),
        (
            binding("b", "Role/r", namespace="web"),
            {
                "roleRef": {"apiGroup": "x", "kind": "Role", "name": "r"},
                "subjects": [
                    {"kind": "ServiceAccount", "name": "a", "apiGroup": "x"},
                    {"kind": "User", "name": "a", "apiGroup": "x"},
                ],
            },
            [
                f'roleRef.apiGroup: Unsupported value: "x": supported values: "{RBAC}"',
                'subjects[0].apiGroup: Unsupported value: "x": supported values: ""',
                f'subjects[1].apiGroup: Unsupported value: "x": supported values: "{RBAC}"',
            ],
        ),
    ],
)
def test_what_is_wrong_with_a_binding(
    obj: Object, changes: dict[str, Any], messages: list[str]
) -> None:
    written = obj | changes
    rbac_validation.default_binding(written)
    assert list(map(str, rbac_validation.binding_errors(written))) == messages


def test_a_writer_may_leave_the_api_groups_out() -> None:
    obj: Object = {
        "roleRef": {"kind": "Role", "name": "r"},
        "subjects": [{"kind": "User", "name": "a"}, {"kind": "ServiceAccount", "name": "b"}],
    }
    rbac_validation.default_binding(obj)
    assert obj["roleRef"]["apiGroup"] == RBAC
    assert [subject.get("apiGroup") for subject in obj["subjects"]] == [RBAC, None]
