"""`podling chaos run` does without the objects that a cluster refuses, and says so."""

import contextlib

import pytest

from podling.cluster.state.faults import ChaosError
from podling.kube import kinds
from podling.kube.objects.errors import ApiError
from podling.tools.chaos import refusals
from podling.tools.chaos.stage import LABEL
from tests import abilities
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, abilities.needs(abilities.PRIVATE_MOUNTS)]

POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
BINDINGS = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"
CASES = {
    "external-names": ("services", "object.spec.type != 'ExternalName'", refusals.SERVICE_CHANGES),
    "labels": (
        "namespaces",
        "!('podling.io/chaos-run' in object.metadata.?labels.orValue({}))",
        "",
    ),
    "configmaps": ("configmaps", "false", refusals.LINEARIZABILITY),
    "services": ("services", "false", refusals.TRAFFIC),
    "deployments": ("deployments", "false", refusals.REPLACEMENT),
    "replicasets": ("replicasets", "false", refusals.REPLACEMENT),
    "pods": ("pods", "false", refusals.TRAFFIC),
    "bare-pods": ("pods", "has(object.metadata.ownerReferences)", "changes and restarts on node-1"),
    "definitions": ("customresourcedefinitions", "false", refusals.CLIENTS),
    "counters": ("counters", "false", refusals.CLIENTS),
    "accounts": ("serviceaccounts", "false", refusals.NEW_PODS),
    "tokens": ("serviceaccounts/token", "false", refusals.TOKENS),
    "roles": ("roles", "false", refusals.TOKENS),
    "bindings": ("rolebindings", "false", refusals.TOKENS),
}
"""The resource, the expression that admits an object, and a check that is then not made."""


@contextlib.contextmanager
def policy(api, resource, expression):
    """It also refuses a PodTemplate with the name `probe`, which shows when it is in force."""
    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE"]}
    spec = {
        "matchConstraints": {"resourceRules": [rule | {"resources": [resource, "podtemplates"]}]},
        "validations": [{"expression": f"request.name != 'probe' && ({expression})"}],
    }
    named = {"metadata": {"name": "strict"}}
    binding = {"policyName": "strict", "validationActions": ["Deny"]}
    template = {"spec": {"containers": [{"name": "a", "image": "pause"}]}}

    def is_in_force():
        probe = {"metadata": {"name": "probe"}, "template": template}
        try:
            api.request("POST", f"{kinds.POD_TEMPLATE.path('default')}?dryRun=All", probe)
        except ApiError:
            return True
        return False

    api.request("POST", POLICIES, named | {"spec": spec})
    api.request("POST", BINDINGS, named | {"spec": binding})
    try:
        eventually(is_in_force, 30, lambda: "the policy to be in force")
        yield
    finally:
        api.request("DELETE", f"{BINDINGS}/strict")
        api.request("DELETE", f"{POLICIES}/strict")


@pytest.mark.ci(only=["external-names"])
@pytest.mark.podling(fresh=True, replicas=1, nodes=1)
@pytest.mark.parametrize("case", CASES)
def test_a_run_names_the_checks_that_a_policy_prevents(podling_cluster, case):
    resource, expression, check = CASES[case]
    with policy(podling_cluster.api, resource, expression):
        verdict = podling_cluster.chaos.run(5, 5, print)
    assert verdict, str(verdict)
    assert all("denied request" in each for each in verdict.unchecked)
    assert check in " ".join(verdict.unchecked) if check else not verdict.unchecked
    assert (verdict.linearizable is None) == (check == refusals.LINEARIZABILITY)
    assert verdict.service is None or verdict.service.requests


@pytest.mark.release
@pytest.mark.podling(fresh=True, replicas=1, nodes=1)
def test_a_run_without_a_namespace_gives_no_verdict(podling_cluster):
    with (
        policy(podling_cluster.api, "namespaces", "false"),
        pytest.raises(ChaosError, match=r"cannot create the workload.*denied request"),
    ):
        podling_cluster.chaos.run(5, 5, print)


@pytest.mark.release
@pytest.mark.podling(fresh=True, replicas=1, nodes=2)
@pytest.mark.parametrize(
    ("hard", "made", "not_made"),
    [
        ({"services": "2", "pods": "4"}, {"ConfigMap", "restart"}, {"DNS", "Service", "traffic"}),
        ({"configmaps": "0", "pods": "1"}, {"heartbeats"}, {"replacement", "new pod"}),
    ],
)
def test_a_fault_lists_no_check_that_a_quota_prevents(podling_cluster, hard, made, not_made):
    api = podling_cluster.api

    def limit(text):
        if text.startswith("[1/1]"):
            (space,) = api.request("GET", f"{kinds.NAMESPACE.path()}?labelSelector={LABEL}")[
                "items"
            ]
            quota = {"metadata": {"name": "tight"}, "spec": {"hard": hard}}
            path = kinds.RESOURCE_QUOTA.path(space["metadata"]["name"])
            api.request("POST", path, quota)
            eventually(lambda: api.request("GET", f"{path}/tight")["status"].get("used"), 30, str)

    verdict = podling_cluster.chaos.sweep("cut-node", say=limit)
    assert not verdict.violations, str(verdict)
    assert "exceeded quota" in " ".join(verdict.unchecked)
    checked = verdict.during[0].checked.keys()
    assert checked >= made
    assert checked.isdisjoint(not_made)
