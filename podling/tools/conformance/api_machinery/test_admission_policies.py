"""Admission policies: CEL rules that the API server evaluates to deny or mutate requests."""

import contextlib
import uuid
from collections.abc import Iterator

import pytest

from podling.tools.conformance.admission import API, refusal
from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.operations import check_operations
from podling.tools.conformance.workloads import NOWHERE, pod, workload

DEPLOYMENTS: Json = {
    "apiGroups": ["apps"],
    "apiVersions": ["v1"],
    "resources": ["deployments"],
    "operations": ["CREATE", "UPDATE"],
}


def policy(**spec: object) -> Json:
    """Return the body of an admission policy that matches Deployments."""
    return {"spec": {"matchConstraints": {"resourceRules": [DEPLOYMENTS]}, **spec}}


def applying(expression: str) -> Json:
    """Return a policy mutation that changes an object by server-side apply."""
    return {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}}


@contextlib.contextmanager
def bound(kube: Client, namespace: str, kind: str, body: Json, **binding: object) -> Iterator[None]:
    """Creates a policy, `validating` or `mutating`, and binds it to the namespace."""
    name = f"conformance-{uuid.uuid4().hex[:8]}"
    match = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}}}
    spec = {"policyName": name, "matchResources": match, **binding}
    policies, bindings = f"{API}/{kind}admissionpolicies", f"{API}/{kind}admissionpolicybindings"
    kube.create(policies, {**body, "metadata": {"name": name}})
    kube.create(bindings, {"metadata": {"name": name}, "spec": spec})
    try:
        yield
    finally:
        kube.delete(f"{bindings}/{name}")
        kube.delete(f"{policies}/{name}")


def check_replicas(
    kube: Client, namespace: str, body: Json, denied: list[int], allowed: list[int]
) -> None:
    """Check that a policy denies Deployments with `denied` replica counts and ignores
    ReplicaSets.
    """
    apps = f"/apis/apps/v1/namespaces/{namespace}"
    with bound(kube, namespace, "validating", body, validationActions=["Deny"]):
        for count in denied:
            wanted = workload("a", pod(**NOWHERE), replicas=count)
            eventually(
                lambda wanted=wanted: (
                    "ValidatingAdmissionPolicy" in refusal(kube, f"{apps}/deployments", wanted)
                ),
                f"{count} replicas denied",
            )
        for count in allowed:
            kube.create(
                f"{apps}/deployments", workload(f"with-{count}", pod(**NOWHERE), replicas=count)
            )
        kube.create(
            f"{apps}/replicasets", workload("another-kind", pod(**NOWHERE), replicas=denied[0])
        )


def check_api(kube: Client, resource: str, body: Json) -> None:
    check_operations(
        kube,
        f"{API}/{resource}",
        body,
        change=lambda word: {"metadata": {"annotations": {"a": word}}},
    )


@pytest.mark.upstream(
    "[sig-api-machinery] ValidatingAdmissionPolicy [Privileged:ClusterAdmin] should validate against a Deployment [Conformance]",
    needs="A",
)
def test_validate(kube: Client, namespace: str) -> None:
    rule = {
        "expression": "object.spec.replicas > 1",
        "messageExpression": "'got ' + string(object.spec.replicas)",
    }
    check_replicas(kube, namespace, policy(validations=[rule]), denied=[1], allowed=[2])


@pytest.mark.upstream(
    "[sig-api-machinery] ValidatingAdmissionPolicy [Privileged:ClusterAdmin] should allow expressions to refer variables. [Conformance]",
    needs="A",
)
def test_validate_with_variables(kube: Client, namespace: str) -> None:
    variables = [
        {"name": "replicas", "expression": "object.spec.replicas"},
        {"name": "odd", "expression": "variables.replicas % 2 == 1"},
    ]
    rules = [{"expression": "variables.replicas > 1"}, {"expression": "variables.odd"}]
    check_replicas(
        kube, namespace, policy(variables=variables, validations=rules), denied=[1, 2], allowed=[3]
    )


@pytest.mark.upstream(
    "[sig-api-machinery] ValidatingAdmissionPolicy [Privileged:ClusterAdmin] should support ValidatingAdmissionPolicy API operations [Conformance]",
    needs="A",
)
def test_validating_policy_operations(kube: Client) -> None:
    assert "validatingadmissionpolicies/status" in [
        one["name"] for one in kube.get(API)["resources"]
    ]
    check_api(
        kube,
        "validatingadmissionpolicies",
        policy(validations=[{"expression": "object.spec.replicas < 9"}]),
    )


@pytest.mark.upstream(
    "[sig-api-machinery] ValidatingAdmissionPolicy [Privileged:ClusterAdmin] should support ValidatingAdmissionPolicyBinding API operations [Conformance]",
    needs="A",
)
def test_validating_binding_operations(kube: Client) -> None:
    body = {"spec": {"policyName": "there-is-none", "validationActions": ["Deny"]}}
    check_api(kube, "validatingadmissionpolicybindings", body)


@pytest.mark.upstream(
    "[sig-api-machinery] MutatingAdmissionPolicy [Privileged:ClusterAdmin] should mutate a Deployment [Conformance]",
    needs="A",
)
def test_mutate_by_apply(kube: Client, namespace: str) -> None:
    three = applying("Object{spec: Object.spec{replicas: object.spec.replicas + 2}}")
    body = policy(mutations=[three], reinvocationPolicy="Never")
    path = f"/apis/apps/v1/namespaces/{namespace}/deployments"

    def replicas() -> int:
        made = kube.create(path, workload("a", pod(**NOWHERE), replicas=1), dryRun="All")
        return int(made["spec"]["replicas"])

    with bound(kube, namespace, "mutating", body):
        assert (
            eventually(lambda: replicas() > 1 and replicas(), "more replicas than asked for") == 3
        )


@pytest.mark.upstream(
    "[sig-api-machinery] MutatingAdmissionPolicy [Privileged:ClusterAdmin] should support MutatingAdmissionPolicy API operations [Conformance]",
    needs="A",
)
def test_mutating_policy_operations(kube: Client) -> None:
    annotated = applying("Object{metadata: Object.metadata{annotations: {'a': 'b'}}}")
    check_api(
        kube, "mutatingadmissionpolicies", policy(mutations=[annotated], reinvocationPolicy="Never")
    )


@pytest.mark.upstream(
    "[sig-api-machinery] MutatingAdmissionPolicy [Privileged:ClusterAdmin] should support MutatingAdmissionPolicyBinding API operations [Conformance]",
    needs="A",
)
def test_mutating_binding_operations(kube: Client) -> None:
    check_api(kube, "mutatingadmissionpolicybindings", {"spec": {"policyName": "there-is-none"}})


@pytest.mark.upstream(
    "[sig-api-machinery] MutatingAdmissionPolicy [Privileged:ClusterAdmin] should mutate a Deployment with annotations [Conformance]",
    needs="A",
)
def test_mutate_annotations(kube: Client, namespace: str) -> None:
    noted = applying("Object{metadata: Object.metadata{annotations: {'my-annotation': 'it'}}}")
    body = policy(mutations=[noted], reinvocationPolicy="Never")
    path = f"/apis/apps/v1/namespaces/{namespace}/deployments"

    def annotation() -> str | None:
        made = kube.create(path, workload("a", pod(**NOWHERE), replicas=1), dryRun="All")
        return made["metadata"].get("annotations", {}).get("my-annotation")

    with bound(kube, namespace, "mutating", body):
        assert eventually(annotation, "an annotation that nobody asked for") == "it"
