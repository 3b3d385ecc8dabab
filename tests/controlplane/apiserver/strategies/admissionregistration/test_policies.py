"""Webhook configurations, admission policies, flow control, API services and migrations."""

import pytest

from podling.controlplane.apiserver.strategies import STRATEGIES, flow_control_objects
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.strategies.trying import (
    Changes,
    created,
    refusals,
    status_refusals,
    update_refusals,
)

WEBHOOKS = kinds.VALIDATING_WEBHOOK_CONFIGURATION
POLICY = kinds.VALIDATING_ADMISSION_POLICY
MUTATION = kinds.MUTATING_ADMISSION_POLICY
BINDING = kinds.VALIDATING_ADMISSION_POLICY_BINDING
FLOW, LEVEL = kinds.FLOW_SCHEMA, kinds.PRIORITY_LEVEL_CONFIGURATION
SERVICE, MIGRATION = kinds.API_SERVICE, kinds.STORAGE_VERSION_MIGRATION

HOOK = {
    "name": "a.example.com",
    "clientConfig": {"url": "https://example.com/path"},
    "rules": [
        {"operations": ["CREATE"], "apiGroups": ["a"], "apiVersions": ["a"], "resources": ["a"]}
    ],
    "sideEffects": "None",
    "admissionReviewVersions": ["v1"],
}
FLOW_RULE = {
    "subjects": [{"kind": "User", "user": {"name": "a"}}],
    "nonResourceRules": [{"verbs": ["get"], "nonResourceURLs": ["/healthz"]}],
}
VALID: dict[Kind, Changes] = {
    WEBHOOKS: {"webhooks": [HOOK]},
    FLOW: {
        "spec": {"priorityLevelConfiguration": {"name": "a"}, "rules": [FLOW_RULE]},
    },
    LEVEL: {"spec.limited.limitResponse": {"type": "Queue", "queuing": {}}},
}
RULE = "webhooks.0.rules.0"
SERVICE_CLIENT = {"service": {"name": "a", "namespace": "a", "path": "/a//b"}}


@pytest.mark.parametrize(
    ("kind", "changes", "expected"),
    [
        (WEBHOOKS, {}, ""),
        (WEBHOOKS, {"webhooks.0.name": "a.b"}, "should be a domain with at least three segments"),
        (WEBHOOKS, {"webhooks": [HOOK, HOOK]}, 'webhooks[1].name: Duplicate value: "a.example'),
        (WEBHOOKS, {"webhooks.0.sideEffects": None}, "must specify one of None, NoneOnDryRun"),
        (WEBHOOKS, {"webhooks.0.sideEffects": "Some"}, 'supported values: "None", "NoneOnDryRun"'),
        (WEBHOOKS, {"webhooks.0.timeoutSeconds": 31}, "the timeout value must be between 1 and 30"),
        (WEBHOOKS, {"webhooks.0.clientConfig": {}}, "exactly one of url or service is required"),
        (
            WEBHOOKS,
            {"webhooks.0.clientConfig.url": "http://example.com"},
            "webhooks[0].clientConfig.url: Invalid value: \"http\": 'https' is the only allowed",
        ),
        (WEBHOOKS, {"webhooks.0.clientConfig": SERVICE_CLIENT}, "segment[1] may not be empty"),
        (WEBHOOKS, {"webhooks.0.admissionReviewVersions": ["v2"]}, "must include at least one of"),
        (WEBHOOKS, {f"{RULE}.operations": ["*", "CREATE"]}, "must not specify other operations"),
        (WEBHOOKS, {f"{RULE}.operations": ["READ"]}, "rules[0].operations[0]: Unsupported value"),
        (WEBHOOKS, {f"{RULE}.resources": ["a/*", "a/b"]}, "if 'a/*' is present, must not specify"),
        (WEBHOOKS, {f"{RULE}.resources": ["*", "a"]}, "other resources without subresources"),
        (WEBHOOKS, {f"{RULE}.scope": "All"}, "rules[0].scope: Unsupported value"),
        (WEBHOOKS, {"metadata.name": "a.static.k8s.io"}, "reserved for static manifest-based"),
        (
            WEBHOOKS,
            {"webhooks.0.matchConditions": [{"name": "a", "expression": "... [] bad"}]},
            'webhooks[0].matchConditions[0].expression: Invalid value: "... [] bad": compilation',
        ),
        (POLICY, {}, ""),
        (POLICY, {"spec.validations.0.expression": " "}, "expression is not specified"),
        (POLICY, {"spec.validations.0.expression": "1"}, "must evaluate to bool but got int"),
        (POLICY, {"spec.validations.0.expression": "params.a"}, "undeclared reference to 'params"),
        (
            POLICY,
            {
                "spec.paramKind": {"apiVersion": "v1", "kind": "ConfigMap"},
                "spec.validations.0.expression": "params.a == object.a",
            },
            "",
        ),
        (
            POLICY,
            {
                "spec.variables": [{"name": "a", "expression": "1"}],
                "spec.validations.0.expression": "variables.a == 1",
            },
            "",
        ),
        (POLICY, {"spec.validations.0.message": "a\nb"}, "must not contain line breaks"),
        (POLICY, {"spec.matchConstraints": None}, "spec.matchConstraints: Required value"),
        (
            MUTATION,
            {"spec.matchConstraints.resourceRules.0.operations": ["DELETE"]},
            'Unsupported value: "DELETE": supported values: "*", "CONNECT", "CREATE", "UPDATE"',
        ),
        (
            MUTATION,
            {"spec.mutations.0.jsonPatch": None},
            "must be specified when patchType is JSON",
        ),
        (MUTATION, {"spec.mutations.0.jsonPatch.expression": "[JSONPatch{op: 'test'}]"}, ""),
        (BINDING, {"spec.validationActions": []}, "at least one validation action is required"),
        (BINDING, {"spec.validationActions": ["Deny", "Warn"]}, "must not contain both Deny and"),
        (
            BINDING,
            {"spec.paramRef": {"parameterNotFoundAction": "Deny"}},
            "one of name or selector must be specified",
        ),
        (FLOW, {}, ""),
        (FLOW, {"spec.matchingPrecedence": 1}, "only the schema named 'exempt' may have"),
        (FLOW, {"spec.priorityLevelConfiguration.name": ""}, "must reference a priority level"),
        (
            FLOW,
            {"spec.rules.0.subjects.0": {"kind": "Group"}},
            "group is required when subject kind",
        ),
        (FLOW, {"spec.rules.0.nonResourceRules.0.verbs": ["read"]}, "verbs: Unsupported value"),
        (
            FLOW,
            {"spec.rules.0.nonResourceRules.0.nonResourceURLs": ["/a*b"]},
            "wildcard can only do suffix matching",
        ),
        (LEVEL, {}, ""),
        (LEVEL, {"spec.limited": None}, "must not be empty when type is Limited"),
        (LEVEL, {"spec.limited.lendablePercent": 101}, "must be between 0 and 100, inclusive"),
        (
            LEVEL,
            {"spec.limited.limitResponse.queuing": {"queues": 512, "handSize": 8}},
            "required entropy bits of deckSize 512 and handSize 8 should not be greater than 60",
        ),
        (
            SERVICE,
            {"metadata.name": "a"},
            'must be `spec.version+"."+spec.group`: "v1.example.com"',
        ),
        (SERVICE, {"spec.versionPriority": 0}, "must be positive and less than 1000"),
        (SERVICE, {"spec.caBundle": "YQ=="}, "local APIServices may not have a caBundle"),
        (MIGRATION, {"spec.resource.resource": ""}, "resource is required to be set"),
    ],
)
def test_mistakes_are_named_with_their_path(kind: Kind, changes: Changes, expected: str) -> None:
    found = refusals(kind, {**VALID.get(kind, {}), **changes})
    assert len(found) == bool(expected), found
    assert all(expected in text for text in found)


def test_a_webhook_is_asked_about_everything_unless_it_says_otherwise() -> None:
    [hook] = created(kinds.MUTATING_WEBHOOK_CONFIGURATION, VALID[WEBHOOKS])["webhooks"]
    assert {field: hook[field] for field in hook if field not in HOOK} == {
        "failurePolicy": "Fail",
        "matchPolicy": "Equivalent",
        "namespaceSelector": {},
        "objectSelector": {},
        "reinvocationPolicy": "Never",
        "timeoutSeconds": 10,
    }
    assert hook["rules"][0]["scope"] == "*"


def test_a_webhook_for_reviews_of_access_has_no_effect() -> None:
    reviews = {
        f"{RULE}.apiGroups": ["authentication.k8s.io"],
        f"{RULE}.resources": ["tokenreviews"],
    }
    [warning] = STRATEGIES[WEBHOOKS].warnings(created(WEBHOOKS, {**VALID[WEBHOOKS], **reviews}))
    assert warning.startswith("webhooks[0].rules[0]: tokenreviews.authentication.k8s.io is exclu")


@pytest.mark.parametrize(
    ("kind", "specs", "fixed"),
    [
        (FLOW, flow_control_objects.SCHEMAS, flow_control_objects.MANDATORY_SCHEMAS),
        (LEVEL, flow_control_objects.LEVELS, flow_control_objects.MANDATORY_LEVELS),
    ],
    ids=str,
)
def test_what_every_cluster_has_is_valid_and_the_mandatory_part_fixed(
    kind: Kind, specs: dict[str, Object], fixed: dict[str, Object]
) -> None:
    for name, spec in specs.items():
        first = {"metadata.name": name, "spec": spec}
        assert refusals(kind, first) == []
        field = "matchingPrecedence" if kind == FLOW else "limited.nominalConcurrencyShares"
        if name in fixed and name != "exempt":
            found = update_refusals(kind, {f"spec.{field}": 77}, first)
            assert found[-1].endswith(f"spec of '{name}' must equal the fixed value")


def test_a_migration_ends_once() -> None:
    done = {"type": "Succeeded", "status": "True", "reason": "Done"}
    done["lastTransitionTime"] = "2026-01-01T00:00:00Z"
    assert status_refusals(MIGRATION, {"conditions": [done]}) == []
    [found] = status_refusals(MIGRATION, {"conditions": []}, {"conditions": [done]})
    assert "Success condition cannot be set to false once it is true" in found


def test_an_api_that_this_server_serves_is_available() -> None:
    [condition] = created(SERVICE)["status"]["conditions"]
    assert (condition["type"], condition["status"], condition["reason"]) == (
        "Available", "True", "Local",
    )  # fmt: skip
