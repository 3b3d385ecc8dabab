"""Reading the text of an `Objects.Apply` call."""

import json

import pytest

from podling.controlplane.apiserver.frontends.grpc import manifests
from podling.controlplane.apiserver.frontends.grpc.manifests import ManifestError
from tests.controlplane.apiserver.api import config_map

A, B = (json.dumps(config_map(name, {"k": "\U0001f600"})) for name in "ab")
FLOW = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}"
BLOCK = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: b\n"


def listed(*items, kind="List", **more):
    return {"apiVersion": "v1", "kind": kind, "items": list(items), **more}


@pytest.mark.parametrize(
    ("text", "second"),
    [
        (f"{A}{B}", "document 2 at line 1"),
        (f"\n{A}\n\n{B}\n", "document 2 at line 4"),
        (f"{A}\n---\n{B}\n---\n", "document 2 at line 3"),
        (f"{FLOW}\n---\n{BLOCK}", "document 2 at line 2"),
        (f"\ufeff---\n{FLOW}\n--- # Empty\n---\n{BLOCK}...\n---\n", "document 3 at line 4"),
        (f"{FLOW}\n---\n{BLOCK}".replace("\n", "\r\n"), "document 2 at line 2"),
        (f"{FLOW}\n---\n{BLOCK}data:\n  k: |\n    ---\n", "document 2 at line 2"),
        (f"{FLOW}\n---\n<<: {FLOW}\nmetadata: {{name: b}}", "document 2 at line 2"),
    ],
)
def test_documents_are_yaml_or_json(text, second):
    found = manifests.read(text)
    assert [each.name for each in found] == ["a", "b"]
    assert str(found[1].place) == second


def test_lists_are_flattened():
    typed = listed({"metadata": {"name": "b"}}, kind="SecretList", metadata={})
    custom = listed(1, kind="AllowList", metadata={"name": "c"})
    found = manifests.read(json.dumps(listed(config_map("a"), listed(), typed, custom)))
    assert [(each.place.item, each.kind, each.name) for each in found] == [
        (1, "ConfigMap", "a"), (2, "Secret", "b"), (3, "AllowList", "c"),
    ]  # fmt: skip
    assert json.loads(found[1].body)["apiVersion"] == "v1"


@pytest.mark.parametrize(
    ("document", "complaint"),
    [
        ("a: b: c", "line 3: mapping values are not allowed"),
        ("- 1", "must be an object"),
        ("kind: Pod", "apiVersion is required"),
        ("{apiVersion: v1, kind: 1}", "kind is required"),
        ("{apiVersion: v1, kind: Pod, metadata: 1}", "metadata.name is required"),
        ("{apiVersion: v1, kind: Pod, metadata: {generateName: a}}", "use Objects.Create"),
        (FLOW.replace("name: a", "name: 0"), "metadata.name must be a string"),
        (FLOW.replace("name: a", "name: a/status"), "metadata.name may not contain '/'"),
        (FLOW.replace("name: a", f"name: {'é' * 513}"), "more than 1024 bytes"),
        (FLOW.replace("name: a", "name: a, namespace: .."), "metadata.namespace may not be '..'"),
        (BLOCK + BLOCK, 'line 7: key "apiVersion" already set'),
        ("{kind: List, items: [null]}", "must be an object"),
        ("a: *first", "unknown anchor"),
        (f"{BLOCK}a: &a {'[' * 150}{']' * 150}\nb: {'[' * 150}*a{']' * 150}", "nested"),
    ],
    ids=lambda value: value[:30],
)
def test_a_malformed_document_is_named(document, complaint):
    with pytest.raises(ManifestError, match=complaint) as caught:
        manifests.read(f"&first {FLOW}\n---\n{document}")
    assert caught.value.place.document == 2


@pytest.mark.parametrize(
    ("second", "complaint"),
    [
        ('{"a" 1}', "Expecting ':' delimiter: line 2"),
        ('{"a": 1, "a": 2}', 'duplicate field "a"'),
        ("1", "line 2: a JSON document must be an object"),
        ('{"a":' * 300 + "1" + "}" * 300, "nested"),
        ('{"a":' + "[" * 100_000, "recursion|[Ss]tack"),
        ('{"a": NaN}', "error decoding JSON"),
    ],
    ids=lambda value: value[:30],
)
def test_malformed_json_gets_the_complaint_of_the_json_parser(second, complaint):
    with pytest.raises(ManifestError, match=complaint) as caught:
        manifests.read(f"{A}\n{second}")
    assert caught.value.place.document == 2


def test_malformed_yaml_after_json_gets_the_complaint_of_the_yaml_parser():
    with pytest.raises(ManifestError, match="while parsing a flow sequence"):
        manifests.read(f"{json.dumps(config_map('a'))}\n---\n{BLOCK}data: [b")


def test_the_number_of_objects_is_limited():
    assert len(manifests.read(A * manifests.OBJECTS_MAX)) == manifests.OBJECTS_MAX
    with pytest.raises(ManifestError, match="at most 1000 objects"):
        manifests.read(A * manifests.OBJECTS_MAX + B)


def test_the_limit_on_values_holds_for_all_documents_together():
    with pytest.raises(ManifestError, match="more than 130000 values"):
        manifests.read("{}" * 130_001)
    aliases = f"{BLOCK}a: &a [{'0,' * 300}]\nb: [{'*a,' * 300}]\n"
    manifests.read(aliases)
    with pytest.raises(ManifestError, match="more than 130000 values") as caught:
        manifests.read(f"{aliases}---\n{aliases}")
    assert caught.value.place.document == 2
