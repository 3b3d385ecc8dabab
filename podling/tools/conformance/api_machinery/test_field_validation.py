"""`fieldValidation=Strict`: unknown and duplicate fields are rejected and named in the error."""

import pytest

from podling.tools.conformance.client import Client, Json, StatusError
from podling.tools.conformance.custom_resources import Defined, defined, version

STRICT = {"fieldManager": "conformance", "fieldValidation": "Strict"}

PORT: Json = {
    "type": "object",
    "required": ["containerPort", "protocol"],
    "properties": {
        "name": {"type": "string"},
        "containerPort": {"type": "integer"},
        "protocol": {"type": "string"},
    },
}
SPEC: Json = {
    "type": "object",
    "properties": {
        "foo": {"type": "string"},
        "cronSpec": {"type": "string", "pattern": r"^(\d+|\*)(/\d+)?(\s+(\d+|\*)(/\d+)?){4}$"},
        "ports": {
            "type": "array",
            "items": PORT,
            "x-kubernetes-list-type": "map",
            "x-kubernetes-list-map-keys": ["containerPort", "protocol"],
        },
    },
}
VALID = """spec:
  foo: foo1
  cronSpec: "* * * * */5"
  ports:
  - {name: x, containerPort: 80, protocol: TCP}
"""


def schema(spec: Json = SPEC) -> Json:
    return version(schema={"type": "object", "properties": {"spec": spec}})


def refusal(kube: Client, namespace: str, metadata: str = "", spec: str = "") -> str:
    """Return the server's error for a Deployment with this extra JSON in its metadata or its
    spec.
    """
    template = '{"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}'
    body = f"""{{
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {{{metadata} "name": "a"}},
        "spec": {{{spec} "selector": {{"matchLabels": {{"app": "a"}}}}, "template": {template}}}
    }}"""
    path = f"/apis/apps/v1/namespaces/{namespace}/deployments"
    reply = kube.request(
        "POST", path, body.encode(), query=STRICT, headers={"content-type": "application/json"}
    )
    assert reply.status == 400
    return reply.json()["message"]


def apply(kube: Client, things: Defined, yaml: str, metadata: str = "name: a") -> Json:
    """Server-side apply an object named "a". Three generated header lines precede `yaml`."""
    text = f"apiVersion: {things.group}/v1\nkind: {things.kind}\nmetadata: {{{metadata}}}\n{yaml}"
    return kube.patch(f"{things.path()}/a", text.encode(), "apply", **STRICT)


@pytest.mark.upstream(
    "[sig-api-machinery] FieldValidation should detect unknown and duplicate fields of a typed object [Conformance]",
    needs="A",
)
def test_unknown_and_duplicate_fields_of_a_deployment(kube: Client, namespace: str) -> None:
    said = refusal(kube, namespace, spec='"unknownField": "foo", "replicas": 2, "replicas": 3,')
    assert (
        'strict decoding error: unknown field "spec.unknownField", duplicate field "spec.replicas"'
        in said
    )


@pytest.mark.upstream(
    "[sig-api-machinery] FieldValidation should detect unknown metadata fields of a typed object [Conformance]",
    needs="A",
)
def test_unknown_metadata_of_a_deployment(kube: Client, namespace: str) -> None:
    said = refusal(kube, namespace, metadata='"unknownMeta": "foo",')
    assert 'strict decoding error: unknown field "metadata.unknownMeta"' in said


@pytest.mark.upstream(
    "[sig-api-machinery] FieldValidation should create/apply a valid CR for CRD with validation schema [Conformance]",
    needs="A",
)
def test_a_valid_custom_resource(kube: Client) -> None:
    with defined(kube, schema()) as things:
        assert apply(kube, things, VALID)["spec"]["ports"] == [
            {"name": "x", "containerPort": 80, "protocol": "TCP"}
        ]


@pytest.mark.upstream(
    "[sig-api-machinery] FieldValidation should create/apply an invalid CR with extra properties for CRD with validation schema [Conformance]",
    needs="A",
)
def test_unknown_fields_of_a_custom_resource(kube: Client) -> None:
    with defined(kube, schema()) as things:
        with pytest.raises(StatusError, match=r"\.unknownField: field not declared in schema"):
            apply(kube, things, f"unknownField: unknown\n{VALID}")
        assert not kube.exists(f"{things.path()}/a")


@pytest.mark.upstream(
    "[sig-api-machinery] FieldValidation should detect unknown metadata fields in both the root and embedded object of a CR [Conformance]",
    needs="A",
)
def test_unknown_metadata_of_a_custom_resource(kube: Client) -> None:
    embedded = {
        "type": "object",
        "x-kubernetes-embedded-resource": True,
        "properties": {"spec": {"type": "object"}},
    }
    spec = {
        "type": "object",
        "x-kubernetes-preserve-unknown-fields": True,
        "properties": {"template": embedded},
    }
    with defined(kube, schema(spec)) as things:
        with pytest.raises(
            StatusError, match=r"\.metadata\.unknownMeta: field not declared in schema"
        ):
            apply(kube, things, VALID, metadata="name: a, unknownMeta: unknown")
        template = "spec: {template: {apiVersion: foo/v1, kind: Sub, metadata: {name: sub, unknownSubMeta: unknown}}}"
        with pytest.raises(
            StatusError,
            match=r"\.spec\.template\.metadata\.unknownSubMeta: field not declared in schema",
        ):
            apply(kube, things, template)
        assert not kube.exists(f"{things.path()}/a")


@pytest.mark.upstream(
    "[sig-api-machinery] FieldValidation should create/apply a CR with unknown fields for CRD with no validation schema [Conformance]",
    needs="A",
)
def test_unknown_fields_without_a_schema(kube: Client) -> None:
    with defined(kube) as things:
        assert apply(kube, things, VALID + "  unknown: uk1\n")["spec"]["unknown"] == "uk1"


@pytest.mark.upstream(
    "[sig-api-machinery] FieldValidation should detect duplicates in a CR when preserving unknown fields [Conformance]",
    needs="A",
)
def test_duplicate_fields_of_a_custom_resource(kube: Client) -> None:
    spec = {**SPEC, "x-kubernetes-preserve-unknown-fields": True}
    with defined(kube, schema(spec)) as things:
        twice = VALID.replace("  foo: foo1\n", "  unknown: uk1\n  foo: foo1\n  foo: foo2\n")
        with pytest.raises(StatusError, match='line 7: key "foo" already set in map'):
            apply(kube, things, twice)
