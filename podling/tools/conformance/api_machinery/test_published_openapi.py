"""The OpenAPI schemas published for CRDs, and how kubectl uses them."""

import json
import re
from collections.abc import Callable

import pytest

from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.custom_resources import ANYTHING, Defined, defined, version

FOO: Json = {
    "description": "Foo for testing",
    "type": "object",
    "properties": {
        "spec": {
            "description": "Specification of Foo",
            "type": "object",
            "properties": {
                "bars": {
                    "description": "List of Bars",
                    "type": "array",
                    "items": {
                        "type": "object",
                        "required": ["name"],
                        "properties": {
                            "name": {"description": "Name of Bar", "type": "string"},
                            "age": {"description": "Age of Bar", "type": "string"},
                            "feeling": {
                                "description": "How Bar is",
                                "type": "string",
                                "enum": ["Great", "Down"],
                            },
                            "bazs": {
                                "description": "List of Bazs",
                                "type": "array",
                                "items": {"type": "string"},
                            },
                        },
                    },
                }
            },
        },
        "status": {
            "description": "Status of Foo",
            "type": "object",
            "properties": {"up": {"type": "boolean"}},
        },
    },
}
WALDO: Json = {
    "description": "Waldo for testing",
    "type": "object",
    "properties": {"spec": {"type": "object", "properties": {"dummy": {"type": "object"}}}},
}


class Published:
    """The definitions in /openapi/v2, fetched again only when their ETag changes."""

    def __init__(self, kube: Client) -> None:
        self._kube = kube
        self._tag = ""
        self._definitions: Json = {}

    def find(self, things: Defined, version: str) -> Json | None:
        """Return the published schema of a CRD version, without the fields added to every kind."""
        reply = self._kube.request(
            "GET", "/openapi/v2", headers={"if-none-match": self._tag} if self._tag else {}
        )
        assert reply.status in (200, 304)
        if reply.status == 200:
            self._tag, self._definitions = reply.headers["etag"], reply.json()["definitions"]
        name = ".".join([*reversed(things.group.split(".")), version, things.kind])
        if name not in self._definitions:
            return None
        found = {**self._definitions[name]}
        found.pop("x-kubernetes-group-version-kind")
        added = ("apiVersion", "kind", "metadata")
        properties = {
            field: schema
            for field, schema in found.pop("properties", {}).items()
            if field not in added
        }
        return {**found, **({"properties": properties} if properties else {})}

    def wait_for(self, things: Defined, version: str, schema: Json | None) -> None:
        """Wait until `schema` is published for this CRD version or, if it is None, until none
        is.
        """
        what = f"{things.kind} {version} {'published' if schema else 'withdrawn'}"
        eventually(lambda: self.find(things, version) == schema, what, within=60, every=0.5)


@pytest.fixture
def published(kube: Client) -> Published:
    return Published(kube)


def check_accepts(kubectl: Callable[..., str], things: Defined, **fields: object) -> None:
    """Check that `kubectl create` and `kubectl apply` accept an object with these fields."""
    for verb in ("create", "apply"):
        kubectl(verb, "-f", "-", stdin=json.dumps(things.new("a", **fields)))
        kubectl("delete", things.plural, "a")


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourcePublishOpenAPI [Privileged:ClusterAdmin] works for CRD with validation schema [Conformance]",
    needs="A",
)
def test_kubectl_checks_and_explains_a_schema(
    kube: Client, kubectl: Callable[..., str], published: Published
) -> None:
    with defined(kube, version(schema=FOO), scope="Namespaced") as things:
        published.wait_for(things, "v1", FOO)
        check_accepts(kubectl, things, spec={"bars": [{"name": "b"}]})
        for spec, complaint in (
            ({"bars": [{"name": "b", "feeling": "Odd"}]}, 'Unsupported value: "Odd"'),
            ({"foo": True}, 'unknown field "spec.foo"'),
            ({"bars": [{"age": "10"}]}, "spec.bars[0].name: Required value"),
        ):
            for verb in ("create", "apply"):
                body = json.dumps(things.new("a", spec=spec))
                assert complaint in kubectl(verb, "-f", "-", stdin=body, ok=False)
        for field, explained in (
            (
                "",
                r"Foo for testing.*FIELDS:.*apiVersion\s+<string>.*APIVersion defines.*spec\s+<Object>",
            ),
            (
                ".metadata",
                r"Standard object's metadata.*FIELDS:.*creationTimestamp\s+<string>.*CreationTimestamp is a",
            ),
            (".spec", r"Specification of Foo.*FIELDS:.*bars\s+<\[\]Object>.*List of Bars"),
            (
                ".spec.bars",
                r"List of Bars.*FIELDS:.*bazs\s+<\[\]string>.*List of Bazs.*name\s+<string>.*Name of Bar",
            ),
        ):
            assert re.search(
                f"DESCRIPTION:.*{explained}", kubectl("explain", things.plural + field), re.DOTALL
            )
        unknown = kubectl("explain", f"{things.plural}.spec.bars2", ok=False)
        assert 'field "bars2" does not exist' in unknown


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourcePublishOpenAPI [Privileged:ClusterAdmin] works for CRD without validation schema [Conformance]",
    needs="A",
)
def test_without_a_schema_anything_goes(
    kube: Client, kubectl: Callable[..., str], published: Published
) -> None:
    with defined(kube, version(schema=ANYTHING), scope="Namespaced") as things:
        published.wait_for(things, "v1", {"type": "object"})
        check_accepts(kubectl, things, a={"b": [{"c": "d"}]})
        assert re.search(r"DESCRIPTION:\s+<empty>", kubectl("explain", things.plural))


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourcePublishOpenAPI [Privileged:ClusterAdmin] works for CRD preserving unknown fields at the schema root [Conformance]",
    needs="A",
)
def test_unknown_fields_at_the_root(
    kube: Client, kubectl: Callable[..., str], published: Published
) -> None:
    with defined(kube, version(schema={**WALDO, **ANYTHING}), scope="Namespaced") as things:
        eventually(
            lambda: published.find(things, "v1") is not None, "published", within=60, every=0.5
        )
        check_accepts(kubectl, things, a={"b": [{"c": "d"}]})
        assert re.search(rf"KIND:\s+{things.kind}", kubectl("explain", things.plural))


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourcePublishOpenAPI [Privileged:ClusterAdmin] works for CRD preserving unknown fields in an embedded object [Conformance]",
    needs="A",
)
def test_unknown_fields_further_down(
    kube: Client, kubectl: Callable[..., str], published: Published
) -> None:
    schema = {**WALDO, "properties": {"spec": {**WALDO["properties"]["spec"], **ANYTHING}}}
    with defined(kube, version(schema=schema), scope="Namespaced") as things:
        eventually(
            lambda: published.find(things, "v1") is not None, "published", within=60, every=0.5
        )
        check_accepts(kubectl, things, spec={"a": None, "b": [{"c": "d"}]})
        assert re.search(r"DESCRIPTION:\s+Waldo for testing", kubectl("explain", things.plural))


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourcePublishOpenAPI [Privileged:ClusterAdmin] works for multiple CRDs of different groups [Conformance]",
    needs="A",
)
def test_kinds_of_two_groups(kube: Client, published: Published) -> None:
    with (
        defined(kube, version("v1", FOO)) as foos,
        defined(kube, version("v1beta1", WALDO)) as waldos,
    ):
        published.wait_for(waldos, "v1beta1", WALDO)
        published.wait_for(foos, "v1", FOO)


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourcePublishOpenAPI [Privileged:ClusterAdmin] works for multiple CRDs of same group but different versions [Conformance]",
    needs="A",
)
def test_versions_of_one_group(kube: Client, published: Published) -> None:
    with defined(kube, version("v2", FOO), version("v3", FOO)) as foos:
        published.wait_for(foos, "v3", FOO)
        published.wait_for(foos, "v2", FOO)
        with defined(kube, version("v4", WALDO), group=foos.group) as waldos:
            published.wait_for(waldos, "v4", WALDO)
            published.wait_for(foos, "v3", FOO)


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourcePublishOpenAPI [Privileged:ClusterAdmin] updates the published spec when one version gets renamed [Conformance]",
    needs="A",
)
def test_a_renamed_version(kube: Client, published: Published) -> None:
    with defined(kube, version("v2", FOO), version("v3", FOO)) as things:
        published.wait_for(things, "v3", FOO)
        kube.patch(
            things.crd, [{"op": "replace", "path": "/spec/versions/1/name", "value": "v4"}], "json"
        )
        published.wait_for(things, "v4", FOO)
        published.wait_for(things, "v3", None)
        published.wait_for(things, "v2", FOO)


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourcePublishOpenAPI [Privileged:ClusterAdmin] removes definition from spec when one version gets changed to not be served [Conformance]",
    needs="A",
)
def test_a_version_no_longer_served(kube: Client, published: Published) -> None:
    with defined(kube, version("v5", FOO), version("v6alpha1", FOO)) as things:
        published.wait_for(things, "v6alpha1", FOO)
        kube.patch(
            things.crd,
            [{"op": "replace", "path": "/spec/versions/1/served", "value": False}],
            "json",
        )
        published.wait_for(things, "v6alpha1", None)
        published.wait_for(things, "v5", FOO)


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourcePublishOpenAPI [Privileged:ClusterAdmin] works for multiple CRDs of same group and version but different kinds [Conformance]",
    needs="A",
)
def test_kinds_of_one_version(kube: Client, published: Published) -> None:
    with (
        defined(kube, version("v6", FOO)) as foos,
        defined(kube, version("v6", WALDO), group=foos.group) as waldos,
    ):
        published.wait_for(waldos, "v6", WALDO)
        published.wait_for(foos, "v6", FOO)
