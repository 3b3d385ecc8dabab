import re
import sys
from typing import Any

import orjson
import pytest

from podling.controlplane.apiserver.discovery.openapi import V2_PROTOBUF, OpenApi
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.kube import kinds, schema_descriptions
from tests.controlplane.apiserver.catalogue import CATALOGUE

DEPLOYMENT = "/apis/apps/v1/namespaces/{namespace}/deployments/{name}"

openapi = OpenApi(CATALOGUE, "v1.37.0")


def read(path: str) -> Any:
    document = openapi.answer(path)
    assert document is not None
    return orjson.loads(document.body)


def test_the_index_leads_to_every_group_version_by_its_hash() -> None:
    paths = read("/openapi/v3")["paths"]
    assert paths.keys() >= {"api/v1", "apis/apps/v1", "apis/coordination.k8s.io/v1"}
    address = paths["apis/apps/v1"]["serverRelativeURL"]
    path, _, digest = address.partition("?hash=")
    document = openapi.answer(path)
    assert document is not None
    assert document.etag == f'"{digest}"'


def test_the_hash_follows_the_content() -> None:
    catalogue = Catalogue([CATALOGUE.of(kinds.DEPLOYMENT)])
    documents = OpenApi(catalogue, "v1.37.0")
    fewer = documents.answer("/openapi/v3/apis/apps/v1")
    catalogue.replace((), [CATALOGUE.of(kinds.REPLICA_SET)])
    more = documents.answer("/openapi/v3/apis/apps/v1")
    assert fewer is not None
    assert more is not None
    assert fewer.etag != more.etag


def test_patch_says_what_kubectl_wants_to_know() -> None:
    patch = read("/openapi/v3/apis/apps/v1")["paths"][DEPLOYMENT]["patch"]
    gvk = {"group": "apps", "version": "v1", "kind": "Deployment"}
    assert patch["x-kubernetes-group-version-kind"] == gvk
    assert "fieldValidation" in {parameter["name"] for parameter in patch["parameters"]}
    assert "application/strategic-merge-patch+json" in patch["requestBody"]["content"]


def test_schemas_carry_merge_keys_and_their_kinds() -> None:
    schemas = read("/openapi/v3/api/v1")["components"]["schemas"]
    pod = schemas["io.k8s.api.core.v1.Pod"]
    assert pod["x-kubernetes-group-version-kind"] == [{"group": "", "kind": "Pod", "version": "v1"}]
    containers = schemas["io.k8s.api.core.v1.PodSpec"]["properties"]["containers"]
    assert containers["x-kubernetes-patch-merge-key"] == "name"


@pytest.mark.parametrize("group", ["api/v1", "apis/apps/v1", "apis/discovery.k8s.io/v1"])
def test_every_reference_leads_to_a_schema(group: str) -> None:
    document = read(f"/openapi/v3/{group}")
    schemas = document["components"]["schemas"]

    def references(node: Any) -> list[str]:
        if isinstance(node, list):
            return [found for one in node for found in references(one)]
        if not isinstance(node, dict):
            return []
        mine = [node["$ref"]] if isinstance(node.get("$ref"), str) else []
        return mine + [found for one in node.values() for found in references(one)]

    for reference in references(document):
        assert reference.removeprefix("#/components/schemas/") in schemas


def test_collections_are_created_in_and_listed_across_namespaces() -> None:
    paths = read("/openapi/v3/api/v1")["paths"]
    assert paths["/api/v1/pods"].keys() == {"get"}
    assert {"get", "post", "delete"} <= paths["/api/v1/namespaces/{namespace}/pods"].keys()
    assert {"get", "put", "patch", "delete"} <= paths["/api/v1/nodes/{name}"].keys()


def test_other_paths_are_not_answered() -> None:
    assert openapi.answer("/openapi/v3/apis/none/v1") is None
    assert openapi.answer("/openapi/v1") is None


def test_v2_has_all_types_and_paths_in_one_document() -> None:
    document = read("/openapi/v2")
    deployment = document["definitions"]["io.k8s.api.apps.v1.Deployment"]
    spec = deployment["properties"]["spec"]
    assert spec["$ref"] == "#/definitions/io.k8s.api.apps.v1.DeploymentSpec"
    assert "allOf" not in spec
    text = orjson.dumps(document).decode()
    for name in re.findall(r'"\$ref":"([^"]+)"', text):
        assert name.removeprefix("#/definitions/") in document["definitions"]
    patch = document["paths"][DEPLOYMENT]["patch"]
    assert patch["x-kubernetes-group-version-kind"]["kind"] == "Deployment"
    assert "application/strategic-merge-patch+json" in patch["consumes"]
    assert {"name": "fieldValidation", "in": "query"}.items() <= patch["parameters"][3].items()


@pytest.mark.parametrize("version", ["v2@v1.0", "v2.v1.0"])
def test_v2_in_protobuf(version: str) -> None:
    accept = f"application/com.github.proto-openapi.spec.{version}+protobuf"
    document = openapi.answer("/openapi/v2", accept)
    assert document is not None
    assert document.content_type == V2_PROTOBUF
    assert document.body.startswith(b"\n\x032.0\x12\x15\n\nKubernetes\x12\x07v1.37.0")
    assert b"#/definitions/io.k8s.api.apps.v1.DeploymentSpec" in document.body


def test_types_are_explained_where_the_words_are_installed() -> None:
    explained = OpenApi(CATALOGUE, "v1.37.0", schema_descriptions.load)
    document = explained.answer("/openapi/v3/apis/apps/v1")
    assert document is not None
    deployment = orjson.loads(document.body)["components"]["schemas"][
        "io.k8s.api.apps.v1.Deployment"
    ]
    assert deployment["description"].startswith("Deployment enables declarative updates")
    assert deployment["properties"]["metadata"]["description"].startswith("Standard object's")


def test_documents_of_other_groups_survive_a_change() -> None:
    catalogue = Catalogue([CATALOGUE.of(kinds.DEPLOYMENT), CATALOGUE.of(kinds.POD)])
    documents = OpenApi(catalogue, "v1.37.0")
    pods, index = documents.answer("/openapi/v3/api/v1"), documents.answer("/openapi/v3")
    catalogue.replace((), [CATALOGUE.of(kinds.REPLICA_SET)])
    assert documents.answer("/openapi/v3/api/v1") is pods
    assert documents.answer("/openapi/v3") != index


def test_types_name_the_extra_where_the_words_are_missing(monkeypatch) -> None:
    monkeypatch.setitem(sys.modules, schema_descriptions.PACKAGE, None)
    document = OpenApi(CATALOGUE, "v1.37.0", schema_descriptions.load).answer("/openapi/v3/api/v1")
    pod = orjson.loads(document.body)["components"]["schemas"]["io.k8s.api.core.v1.Pod"]
    assert "podling[explain]" in pod["description"]
