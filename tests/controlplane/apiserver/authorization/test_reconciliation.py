from typing import Any

import pytest

from podling.controlplane.apiserver.authorization import reconciliation
from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import allow
from podling.controlplane.apiserver.authorization.reconciliation import Change
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.authorization.rbac_objects import READ_PODS, binding, role

PODS, SECRETS = allow("get", "core", "pods"), allow("get", "core", "secrets")


def with_metadata(obj: Object, **fields: Any) -> Object:
    return {**obj, "metadata": {**obj["metadata"], **fields}}


def selecting(*values: str) -> Object:
    return {"clusterRoleSelectors": [{"matchLabels": {"to": value}} for value in values]}


@pytest.mark.parametrize(
    ("existing", "expected", "written"),
    [
        (None, role("r", PODS), role("r", PODS)),
        (role("r", PODS), role("r", PODS), None),
        (role("r", READ_PODS, SECRETS), role("r", PODS), None),
        (role("r", SECRETS), role("r", PODS), role("r", SECRETS, PODS)),
        (role("r") | {"rules": None}, role("r", READ_PODS), role("r", READ_PODS)),
        (
            role("r"),
            with_metadata(role("r"), annotations={"a": "default"}),
            with_metadata(role("r"), annotations={"a": "default"}),
        ),
        (
            binding("b", "ClusterRole/r") | {"subjects": None},
            binding("b", "ClusterRole/r", "User/default"),
            binding("b", "ClusterRole/r", "User/default"),
        ),
        (
            with_metadata(role("r", PODS), labels={"a": "mine"}, uid="1"),
            with_metadata(role("r", PODS), labels={"a": "default", "b": "default"}),
            with_metadata(role("r", PODS), labels={"a": "mine", "b": "default"}, uid="1"),
        ),
        (
            role("r", PODS, aggregationRule=selecting("mine")),
            role("r", aggregationRule=selecting("x")),
            role("r", PODS, aggregationRule=selecting("mine", "x")),
        ),
        (role("r", PODS, aggregationRule=selecting("mine")), role("r"), role("r", PODS)),
        (
            role("r", aggregationRule=selecting("x")),
            role("r", PODS, aggregationRule=selecting("x")),
            None,
        ),
        (
            binding("b", "ClusterRole/r", "User/mine"),
            binding("b", "ClusterRole/r", "User/default", "User/mine"),
            binding("b", "ClusterRole/r", "User/mine", "User/default"),
        ),
        (binding("b", "ClusterRole/r", "User/a"), binding("b", "ClusterRole/r"), None),
    ],
)
def test_what_is_missing_is_added_and_nothing_taken_away(
    existing: Object | None, expected: Object, written: Object | None
) -> None:
    wanted = None if written is None else Change(written)
    assert reconciliation.reconcile(existing, expected) == wanted


def test_a_binding_to_another_role_is_made_again() -> None:
    expected = binding("b", "ClusterRole/r", "User/a")
    change = reconciliation.reconcile(binding("b", "ClusterRole/other", "User/a"), expected)
    assert change == Change(expected, recreate=True)


def test_who_says_so_is_left_alone() -> None:
    protected = with_metadata(
        role("r"), annotations={"rbac.authorization.kubernetes.io/autoupdate": "false"}
    )
    assert reconciliation.reconcile(protected, role("r", PODS)) is None
