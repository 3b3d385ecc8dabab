"""Discovery: the groups, versions and resources that the API server advertises."""

import pytest

from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.custom_resources import defined

BUILT_IN = [
    ("", "v1", "namespaces"),
    ("admissionregistration.k8s.io", "v1", "validatingwebhookconfigurations"),
    ("apiextensions.k8s.io", "v1", "customresourcedefinitions"),
    ("apiregistration.k8s.io", "v1", "apiservices"),
    ("apps", "v1", "deployments"),
    ("authentication.k8s.io", "v1", "tokenreviews"),
    ("authorization.k8s.io", "v1", "selfsubjectaccessreviews"),
    ("autoscaling", "v1", "horizontalpodautoscalers"),
    ("autoscaling", "v2", "horizontalpodautoscalers"),
    ("batch", "v1", "jobs"),
    ("certificates.k8s.io", "v1", "certificatesigningrequests"),
    ("coordination.k8s.io", "v1", "leases"),
    ("discovery.k8s.io", "v1", "endpointslices"),
    ("events.k8s.io", "v1", "events"),
    ("networking.k8s.io", "v1", "ingresses"),
    ("node.k8s.io", "v1", "runtimeclasses"),
    ("policy", "v1", "poddisruptionbudgets"),
    ("scheduling.k8s.io", "v1", "priorityclasses"),
    ("storage.k8s.io", "v1", "csinodes"),
]
"""One resource of each group and version that every cluster has."""

AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"


@pytest.mark.upstream(
    "[sig-api-machinery] server version should find the server version [Conformance]", needs="A"
)
def test_version(kube: Client) -> None:
    version = kube.get("/version")
    assert version["major"].isdecimal()
    assert version["minor"].isdecimal()


@pytest.mark.upstream(
    "[sig-api-machinery] Discovery should locate the groupVersion and a resource within each APIGroup [Conformance]",
    needs="A",
)
def test_resources_of_each_group(kube: Client) -> None:
    missing = []
    for group, version, resource in BUILT_IN:
        path = f"/apis/{group}/{version}" if group else f"/api/{version}"
        listed = kube.get(path) if kube.exists(path) else {"resources": []}
        if resource not in [one["name"] for one in listed["resources"]]:
            missing.append(f"{path}/{resource}")
        else:
            assert listed["groupVersion"] == f"{group}/{version}".lstrip("/")
    assert not missing


def aggregated(kube: Client, path: str, accept: str = AGGREGATED) -> set[tuple[str, str, str]]:
    """Return every (group, version, resource) with a response kind in aggregated discovery."""
    reply = kube.request("GET", path, headers={"accept": accept})
    assert reply.status == 200
    content_type = reply.headers["content-type"].replace(" ", "").split(";")
    assert set(content_type) >= set(AGGREGATED.split(";")), "not the document that was asked for"
    document: Json = reply.json()
    assert (document["apiVersion"], document["kind"]) == (
        "apidiscovery.k8s.io/v2",
        "APIGroupDiscoveryList",
    )
    return {
        (group["metadata"].get("name", ""), version["version"], resource["resource"])
        for group in document["items"]
        for version in group["versions"]
        for resource in version["resources"]
        if resource.get("responseKind", {}).get("kind")
    }


CLIENT_GO = f"{AGGREGATED},application/json"
"""The Accept header that clients send: aggregated discovery, with the legacy format as fallback."""


@pytest.mark.upstream(
    "[sig-api-machinery] AggregatedDiscovery should support raw aggregated discovery endpoint Accept headers [Conformance]",
    needs="A",
)
def test_all_groups_in_one_document(kube: Client) -> None:
    missing = set(BUILT_IN) - aggregated(kube, "/api") - aggregated(kube, "/apis")
    assert not missing


@pytest.mark.upstream(
    "[sig-api-machinery] AggregatedDiscovery should support aggregated discovery interface [Conformance]",
    needs="A",
)
def test_clients_get_the_aggregated_document(kube: Client) -> None:
    missing = (
        set(BUILT_IN) - aggregated(kube, "/api", CLIENT_GO) - aggregated(kube, "/apis", CLIENT_GO)
    )
    assert not missing


@pytest.mark.upstream(
    "[sig-api-machinery] AggregatedDiscovery should support aggregated discovery interface for CRDs [Conformance]",
    needs="A",
)
def test_clients_discover_custom_resources(kube: Client) -> None:
    with defined(kube) as things:
        expected = (things.group, "v1", things.plural)
        eventually(
            lambda: expected in aggregated(kube, "/apis", CLIENT_GO),
            "the custom resource is discovered",
        )


@pytest.mark.upstream(
    "[sig-api-machinery] Discovery should validate PreferredVersion for each APIGroup [Conformance]",
    needs="A",
)
def test_preferred_versions(kube: Client) -> None:
    names = [group["name"] for group in kube.get("/apis/")["groups"]]
    assert names
    for name in names:
        if not name.endswith(".example.com"):  # those of other tests come and go
            group = kube.get(f"/apis/{name}/")
            assert group["preferredVersion"] in group["versions"]


@pytest.mark.upstream(
    "[sig-api-machinery] AggregatedDiscovery should support raw aggregated discovery request for CRDs [Conformance]",
    needs="A",
)
def test_custom_resources_in_the_aggregated_document(kube: Client) -> None:
    with defined(kube, scope="Namespaced") as things:
        expected = (things.group, "v1", things.plural)
        eventually(lambda: expected in aggregated(kube, "/apis"), "the custom resource is there")


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourceDefinition resources [Privileged:ClusterAdmin] should include custom resource definition resources in discovery documents [Conformance]",
    needs="A",
)
def test_definitions_are_discovered(kube: Client) -> None:
    name, version = "apiextensions.k8s.io", "apiextensions.k8s.io/v1"
    groups = {group["name"]: group for group in kube.get("/apis")["groups"]}
    for group in (groups[name], kube.get(f"/apis/{name}")):
        assert {"groupVersion": version, "version": "v1"} in group["versions"]
    resources = [one["name"] for one in kube.get(f"/apis/{version}")["resources"]]
    assert "customresourcedefinitions" in resources
