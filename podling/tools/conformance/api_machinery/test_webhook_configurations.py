"""Webhook configurations: discovering, listing, changing and deleting them, and the effect of
each.
"""

from collections.abc import Callable

import pytest

from podling.tools.conformance.admission import (
    API,
    MUTATING,
    VALIDATING,
    configuration,
    denial,
    mutation,
    refusal,
    registered,
    webhook,
)
from podling.tools.conformance.admission_server import serving
from podling.tools.conformance.client import Client, Json, StatusError, eventually

NOBODY = {"url": "https://127.0.0.1:1/"}


def marks(kube: Client, namespace: str) -> Callable[[], bool]:
    """Return a function that tests whether the `mark` webhook mutates a new ConfigMap."""
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    return lambda: (
        "marked" in kube.create(path, {"metadata": {"name": "a"}}, dryRun="All").get("data", {})
    )


def mark(_: Json) -> Json:
    return mutation({"op": "add", "path": "/data", "value": {"marked": "yes"}})


def denies(kube: Client, namespace: str) -> Callable[[], bool]:
    """Return a function that tests whether the `deny` webhook rejects a new ConfigMap."""
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    return lambda: "denied the request: never" in refusal(kube, path, {"metadata": {"name": "a"}})


def deny(_: Json) -> Json:
    return denial("never")


def check_list(
    kube: Client,
    namespace: str,
    collection: str,
    answer: Callable[[Json], Json],
    works: Callable[[], bool],
) -> None:
    """Check that ten webhook configurations are listed by label, take effect, and are deleted by
    label.
    """
    ours = {"labelSelector": f"of={namespace}"}
    with serving(answer) as client_config:
        for _ in range(10):
            kube.create(
                collection, configuration(namespace, client_config, webhook("configmaps", "CREATE"))
            )
        assert len(kube.get(collection, **ours)["items"]) == 10
        eventually(works, "the webhooks are asked")
        kube.delete(collection, **ours)
        assert kube.get(collection, **ours)["items"] == []
        eventually(lambda: not works(), "the webhooks are no longer asked")


def check_changes(
    kube: Client,
    namespace: str,
    collection: str,
    answer: Callable[[Json], Json],
    works: Callable[[], bool],
) -> None:
    """Check that a webhook stops firing when an update removes CREATE, and fires again after a
    patch.
    """
    with registered(kube, collection, namespace, answer, webhook("configmaps", "CREATE")) as path:
        assert works()
        kube.update_on_conflict(
            path, lambda found: found["webhooks"][0]["rules"][0].update(operations=["UPDATE"])
        )
        eventually(lambda: not works(), "creation is none of its business")
        operations = {
            "op": "replace",
            "path": "/webhooks/0/rules/0/operations",
            "value": ["CREATE"],
        }
        kube.patch(path, [operations], "json")
        eventually(works, "creation is its business again")


def check_conditions(kube: Client, namespace: str, collection: str) -> None:
    """Check that a webhook's match conditions are stored on create and on update."""
    first = [{"name": "one", "expression": "object.metadata.namespace == 'production'"}]
    second = [*first, {"name": "two", "expression": "object.metadata.name != 'a'"}]
    made = kube.create(
        collection,
        configuration(namespace, NOBODY, webhook("configmaps", "CREATE", matchConditions=first)),
    )
    path = f"{collection}/{made['metadata']['name']}"
    try:
        assert kube.get(path)["webhooks"][0]["matchConditions"] == first
        kube.update_on_conflict(
            path, lambda found: found["webhooks"][0].update(matchConditions=second)
        )
        assert kube.get(path)["webhooks"][0]["matchConditions"] == second
    finally:
        kube.delete(path)


def check_bad_conditions(kube: Client, namespace: str, collection: str) -> None:
    bad = [{"name": "bad", "expression": "... [] bad expression"}]
    with pytest.raises(StatusError, match="compilation failed") as error:
        kube.create(
            collection,
            configuration(namespace, NOBODY, webhook("configmaps", "CREATE", matchConditions=bad)),
        )
    assert error.value.code == 422


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should include webhook resources in discovery documents [Conformance]",
    needs="W",
)
def test_discovery(kube: Client) -> None:
    groups = {group["name"]: group for group in kube.get("/apis")["groups"]}
    for group in (
        groups["admissionregistration.k8s.io"],
        kube.get("/apis/admissionregistration.k8s.io"),
    ):
        assert group["name"] == "admissionregistration.k8s.io"
        assert "v1" in [version["version"] for version in group["versions"]]
    found = kube.get(API)
    assert found["groupVersion"] == "admissionregistration.k8s.io/v1"
    names = {resource["name"] for resource in found["resources"]}
    assert names >= {"mutatingwebhookconfigurations", "validatingwebhookconfigurations"}


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] listing mutating webhooks should work [Conformance]",
    needs="W",
)
def test_list_mutating(kube: Client, namespace: str) -> None:
    check_list(kube, namespace, MUTATING, mark, marks(kube, namespace))


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] listing validating webhooks should work [Conformance]",
    needs="W",
)
def test_list_validating(kube: Client, namespace: str) -> None:
    check_list(kube, namespace, VALIDATING, deny, denies(kube, namespace))


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] patching/updating a mutating webhook should work [Conformance]",
    needs="W",
)
def test_change_mutating(kube: Client, namespace: str) -> None:
    check_changes(kube, namespace, MUTATING, mark, marks(kube, namespace))


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should be able to create and update validating webhook configurations with match conditions [Conformance]",
    needs="W",
)
def test_validating_with_conditions(kube: Client, namespace: str) -> None:
    check_conditions(kube, namespace, VALIDATING)


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should not be able to mutate or prevent deletion of webhook configuration objects [Conformance]",
    needs="W",
)
def test_no_webhook_for_webhooks(kube: Client, namespace: str) -> None:
    def meddle(request: Json) -> Json:
        added = {"op": "add", "path": "/metadata/labels/meddled", "value": "yes"}
        return denial("it stays") if request["operation"] == "DELETE" else mutation(added)

    ours = {
        "objectSelector": {"matchLabels": {"of": f"{namespace}-own"}},
        "failurePolicy": "Ignore",
    }
    group = "admissionregistration.k8s.io"
    on_deletion = webhook("*", "DELETE", group=group, **ours)
    on_creation = webhook("*", "CREATE", group=group, **ours)
    with (
        registered(kube, VALIDATING, namespace, meddle, on_deletion),
        registered(kube, MUTATING, namespace, meddle, on_creation),
    ):
        for collection in (VALIDATING, MUTATING):
            body = configuration(f"{namespace}-own", NOBODY, webhook("configmaps", "CREATE"))
            made = kube.create(collection, body)
            assert made["metadata"]["labels"] == body["metadata"]["labels"]
            path = f"{collection}/{made['metadata']['name']}"
            kube.delete(path)
            assert not kube.exists(path)


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] patching/updating a validating webhook should work [Conformance]",
    needs="W",
)
def test_change_validating(kube: Client, namespace: str) -> None:
    check_changes(kube, namespace, VALIDATING, deny, denies(kube, namespace))


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should be able to create and update mutating webhook configurations with match conditions [Conformance]",
    needs="W",
)
def test_mutating_with_conditions(kube: Client, namespace: str) -> None:
    check_conditions(kube, namespace, MUTATING)


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should reject mutating webhook configurations with invalid match conditions [Conformance]",
    needs="W",
)
def test_bad_conditions_of_mutating(kube: Client, namespace: str) -> None:
    check_bad_conditions(kube, namespace, MUTATING)


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should reject validating webhook configurations with invalid match conditions [Conformance]",
    needs="W",
)
def test_bad_conditions_of_validating(kube: Client, namespace: str) -> None:
    check_bad_conditions(kube, namespace, VALIDATING)
