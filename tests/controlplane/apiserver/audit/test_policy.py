import json

import pytest

from podling.controlplane.apiserver.audit import policy
from podling.controlplane.apiserver.request import routes
from podling.controlplane.apiserver.users import User
from tests.controlplane.apiserver.audit.audit_log import parse

ANN = User("ann", ("team",))
NODE = User("system:node:a", ("system:nodes",))
POD = "/api/v1/namespaces/web/pods/a"
LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/a"


def verdict(rules, line, user=ANN):
    return rules.verdict(routes.attributes(user, routes.parse(*line.split(), {})))


@pytest.mark.parametrize(
    ("rule", "matched", "missed"),
    [
        ({"verbs": ["get"]}, f"GET {POD}", f"PUT {POD}"),
        ({"resources": [{"resources": ["pods"]}]}, f"GET {POD}", f"GET {POD}/log"),
        ({"resources": [{"resources": ["*/log"]}]}, f"GET {POD}/log", f"GET {POD}"),
        (
            {"resources": [{"resources": ["pods/*"]}]},
            f"GET {POD}/log",
            "GET /api/v1/nodes/a/status",
        ),
        ({"resources": [{"group": "coordination.k8s.io"}]}, f"GET {LEASE}", f"GET {POD}"),
        (
            {"resources": [{"resources": ["*"], "resourceNames": ["a"]}]},
            f"GET {POD}",
            f"GET {POD}b",
        ),
        ({"namespaces": [""]}, "GET /api/v1/nodes", f"GET {POD}"),
        ({"namespaces": ["web"]}, "GET /api/v1/namespaces/web", "GET /version"),
        ({"nonResourceURLs": ["/healthz*"]}, "GET /healthz/etcd", "GET /version"),
        ({"nonResourceURLs": ["*"]}, "GET /version", f"GET {POD}"),
    ],
)
def test_a_rule_matches_only_its_requests(rule, matched, missed):
    rules = parse({"level": "Request", **rule})
    assert verdict(rules, matched).level == "Request"
    assert verdict(rules, missed) is None


def test_the_first_rule_decides_and_adds_to_the_omitted_stages():
    rules = parse(
        {"level": "None", "userGroups": ["system:nodes"]},
        {"level": "Metadata", "users": ["ann", NODE.name], "omitStages": ["ResponseStarted"]},
        omitStages=["RequestReceived"],
    )
    assert verdict(rules, f"GET {POD}", NODE) is None
    assert verdict(rules, f"GET {POD}").omitted == {"RequestReceived", "ResponseStarted"}


@pytest.mark.parametrize(
    ("user", "line", "is_logged"),
    [
        (ANN, f"DELETE {POD}", True),
        (ANN, f"GET {POD}", False),
        (ANN, f"GET {POD}/exec", True),
        (ANN, "GET /api/v1/secrets", True),
        (ANN, f"PUT {LEASE}", True),
        (NODE, f"PUT {LEASE}", False),
        (NODE, "PATCH /api/v1/nodes/a/status", False),
        (NODE, "GET /api/v1/namespaces/web/secrets/s", True),
    ],
)
def test_the_default_has_writes_and_secrets_but_no_heartbeats(user, line, is_logged):
    assert bool(verdict(policy.DEFAULT, line, user)) is is_logged


@pytest.mark.parametrize(
    ("rules", "error"),
    [
        ([], "no rules"),
        ([{"level": "All"}], "invalid enum value 'All'"),
        ([{"level": "None", "resources": [{"group": "apps/v1"}]}], "without a version"),
        ([{"level": "None", "resources": [{"group": "Apps"}]}], "without a version"),
        ([{"level": "None", "nonResourceURLs": ["a*b"]}], "must begin with"),
        ([{"level": "None", "nonResourceURLs": ["/a"], "namespaces": ["a"]}], "both"),
    ],
)
def test_a_mistake_is_named(rules, error):
    with pytest.raises(ValueError, match=error):
        parse(*rules)


def test_empty_and_unknown_fields_are_loaded_as_upstream_does_and_the_unknown_ones_are_named():
    text = """
    apiVersion: audit.k8s.io/v1
    kind: Policy
    metadata: {name: mine}
    omitStages:
    rules:
    - level: Metadata
      verbs:
      user: [ann]
      resources: [{group: null, resource: [pods]}]
    """
    assert verdict(policy.parse(text), f"GET {POD}").level == "Metadata"
    assert policy.warnings(text) == [
        "in the audit policy, the unknown field rules[0].user is ignored",
        "in the audit policy, the unknown field rules[0].resources[0].resource is ignored",
    ]


def test_a_stored_policy_with_an_invalid_group_stays_in_force_with_a_warning():
    rules = [{"level": "None", "resources": [{"group": "apps/v1"}]}, {"level": "Request"}]
    text = json.dumps({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": rules})
    assert verdict(policy.parse_stored(text), f"GET {POD}").level == "Request"
    assert ["'apps/v1' matches nothing" in each for each in policy.warnings(text)] == [True]
