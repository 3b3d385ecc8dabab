"""`Objects.Apply`, called on the service itself."""

import json

import pytest
import yaml

from podling.controlplane.apiserver.frontends.grpc import apply, manifests
from podling.controlplane.apiserver.frontends.grpc.callers import Caller, current_caller
from podling.controlplane.apiserver.frontends.grpc.objects import ObjectsService
from podling.controlplane.apiserver.storage.interface import OutcomeUnknown, Unavailable
from podling.controlplane.apiserver.users import ANONYMOUS_USER, AUTHENTICATED, User
from podling.controlplane.clusterpb import cluster_pb2
from podling.kube.objects.errors import ApiError
from tests.controlplane.apiserver.api import ADMIN, CONFIG_MAPS, PODS, config_map
from tests.controlplane.apiserver.custom_resources.definitions import (
    CRONTABS,
    crontab,
    define,
    definition,
    version,
)

NAMESPACE = {
    "apiVersion": "v1",
    "kind": "Namespace",
    "metadata": {"name": "shop", "labels": {"a": ""}},
}
POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "p"},
    "spec": {"containers": [{"name": "c", "image": "i"}]},
}


def text_of(*documents):
    parts = [each if isinstance(each, str) else yaml.safe_dump(each) for each in documents]
    return "---\n".join(parts)


async def applied(api, *documents, user=ADMIN, **fields):
    current_caller.set(Caller(user))
    request = cluster_pb2.ApplyRequest(manifests=text_of(*documents), **fields)
    return (await ObjectsService(api.core).Apply(request, None)).objects


async def failure(api, *documents, **fields):
    with pytest.raises(ApiError) as caught:
        await applied(api, *documents, **fields)
    return caught.value


def progress(error):
    first, second, *_ = error.causes
    assert (first["reason"], second["reason"]) == ("FailedDocument", "AppliedObjects")
    return int(first["message"]), int(second["message"])


async def config_map_names(api):
    return [each["metadata"]["name"] for each in (await api.get(CONFIG_MAPS)).json["items"]]


async def test_objects_are_applied_in_order_and_applying_again_changes_nothing(api):
    documents = NAMESPACE, config_map("a", namespace="shop"), POD
    first = await applied(api, *documents)
    assert [(each.kind.kind, each.namespace, each.name, each.created) for each in first] == [
        ("Namespace", "", "shop", True),
        ("ConfigMap", "shop", "a", True),
        ("Pod", "default", "p", True),
    ]
    stored = (await api.get(f"{PODS}/p")).json["metadata"]
    assert (first[2].uid, first[2].resource_version, first[2].generation) == (
        stored["uid"], stored["resourceVersion"], 1,
    )  # fmt: skip
    assert stored["managedFields"][0]["manager"] == "podling-grpc"
    revision = await api.reached()
    for each in first:
        each.created = False
    assert await applied(api, *documents) == first
    assert await api.reached() == revision


async def test_a_field_that_is_no_longer_applied_is_removed(api):
    await applied(api, config_map("a", {"old": "1", "kept": "1"}))
    await applied(api, config_map("a", {"kept": "2"}))
    assert (await api.get(f"{CONFIG_MAPS}/a")).json["data"] == {"kept": "2"}


async def test_the_fields_of_another_manager_are_taken_only_by_force(api):
    await applied(api, config_map("a", {"k": "1"}), field_manager="other")
    error = await failure(api, config_map("a", {"k": "2"}))
    assert (error.code, error.reason, error.causes[2]["field"]) == (409, "Conflict", ".data.k")
    await applied(api, config_map("a", {"k": "2"}), force_conflicts=True)
    assert (await api.get(f"{CONFIG_MAPS}/a")).json["data"] == {"k": "2"}


async def test_the_namespace_of_the_request_is_for_namespaced_objects_that_name_none(api):
    cluster_scoped = NAMESPACE | {"metadata": {"name": "shop", "namespace": "ignored"}}
    documents = cluster_scoped, config_map("a"), config_map("b", namespace="shop")
    found = await applied(api, *documents, namespace="shop")
    assert [each.namespace for each in found] == ["", "shop", "shop"]


async def test_a_failure_names_its_document_and_what_was_applied(api):
    documents = config_map("a"), "# Nothing\n", config_map("b"), config_map("c", {"a/b": ""})
    error = await failure(api, *documents, config_map("d"))
    assert error.message.startswith(
        "document 4 at line 14 (ConfigMap default/c) failed, and each of the 2 objects before it, "
        'up to ConfigMap default/b, was applied: ConfigMap "c" is invalid: data[a/b]'
    )
    assert (error.code, error.reason, progress(error)) == (422, "Invalid", (4, 2))
    assert (error.details["name"], error.causes[2]["field"]) == ("c", "data[a/b]")
    assert await config_map_names(api) == ["a", "b"]


async def test_a_failure_of_the_store_names_its_document_too(api):
    api.storage.fail_next(Unavailable("no leader"))
    error = await failure(api, crontab())
    assert (error.code, progress(error)) == (503, (1, 0))
    assert "failed, and nothing was applied" in error.message


async def test_a_write_whose_outcome_is_unknown_is_not_said_to_have_failed(api, monkeypatch):
    put_all = api.storage.put_all

    async def unconfirmed(*arguments, **options):
        await put_all(*arguments, **options)
        raise OutcomeUnknown("no answer")

    monkeypatch.setattr(api.storage, "put_all", unconfirmed)
    error = await failure(api, config_map("a"))
    assert (error.code, progress(error)) == (504, (1, 0))
    assert "may or may not have been applied, and nothing before it was applied" in error.message
    assert await config_map_names(api) == ["a"]


@pytest.mark.parametrize(
    ("document", "code", "complaint"),
    [
        ("a: [", 400, "line 8"),
        (config_map("b", namespace="other"), 400, "its namespace is not the request's"),
        (crontab(), 404, "no kind 'Crontab'"),
        (POD | {"kind": "Binding"}, 501, "use Objects.Create"),
    ],
)
async def test_a_manifest_that_cannot_be_sent_changes_nothing(api, document, code, complaint):
    error = await failure(api, config_map("a"), document, namespace="default")
    assert (error.code, progress(error)) == (code, (2, 0))
    assert "failed, and nothing was applied: " in error.message
    assert complaint in error.message
    assert await config_map_names(api) == []


@pytest.mark.parametrize(
    ("document", "fields", "complaint"),
    [
        ("# Nothing\n", {}, "the manifests contain no objects"),
        (POD, {"namespace": "a/b"}, "namespace may not contain '/'"),
        (POD, {"field_manager": "m" * 200}, "PatchOptions"),
    ],
)
async def test_a_bad_request_blames_no_document(api, document, fields, complaint):
    assert (await failure(api, document, **fields)).message.startswith(complaint)


async def test_an_unknown_field_is_refused(api):
    await define(api)
    for document in (config_map("a") | {"typo": 1}, crontab(typo=1)):
        error = await failure(api, document)
        assert (error.code, "typo" in error.message) == (400, True)


async def test_every_character_arrives_as_it_was_written(api):
    data = {"k": "\x00\x7f\x85 \x9f \u2028 \u2029\ufeff\uffff\U0001f600 yes"}
    for name, encode in (("a", json.dumps), ("b", yaml.safe_dump)):
        await applied(api, encode(config_map(name, data)))
        assert (await api.get(f"{CONFIG_MAPS}/{name}")).json["data"] == data


async def test_warnings_come_with_their_object_until_there_are_too_many(api, monkeypatch):
    monkeypatch.setattr(apply, "WARNING_BYTES_MAX", 100)
    old = [{"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": name}} for name in "ab"]
    first, second = await applied(api, *old)
    assert "deprecated" in first.warnings[0]
    assert not second.warnings


def test_the_largest_response_fits_into_a_message():
    name = "n" * manifests.NAME_BYTES_MAX
    kind = {"api_version": "v" * (253 + 1 + 63), "kind": "k" * 63}
    largest = cluster_pb2.AppliedObject(
        kind=kind, namespace=name, name=name, created=True, uid="u" * 36,
        resource_version="1" * 20, generation=1 << 62, warnings=["w" * 100],
    )  # fmt: skip
    response = cluster_pb2.ApplyResponse(objects=[largest] * manifests.OBJECTS_MAX)
    assert response.ByteSize() + apply.WARNING_BYTES_MAX < 4 << 20


@pytest.mark.parametrize(("scope", "namespace"), [("Namespaced", "default"), ("Cluster", "")])
async def test_a_definition_may_be_followed_by_its_objects(api, scope, namespace):
    crd = definition()
    crd["spec"]["scope"] = scope
    _, custom = await applied(api, crd, crontab(replicas=1))
    assert (custom.namespace, custom.created) == (namespace, True)


async def test_an_object_may_use_the_field_that_its_definition_has_just_got(api):
    await applied(api, definition(), crontab())
    schema = {
        "type": "object",
        "properties": {"new": {"type": "string"}, "spec": {"type": "object"}},
    }
    changed = definition(version(schema={"openAPIV3Schema": schema}, subresources={}))
    await applied(api, changed, crontab("b") | {"new": "yes"})
    assert (await api.get(f"{CRONTABS}/b")).json["new"] == "yes"


async def test_the_wait_for_a_definition_that_is_never_served_ends(api, monkeypatch):
    monkeypatch.setattr(apply, "ESTABLISH_SECONDS", 0.01)
    await define(api, definition(plural="rivals", shortNames=["cr"]))
    error = await failure(api, definition(), crontab())
    assert (error.code, progress(error)) == (404, (2, 1))
    assert "CustomResourceDefinition" in error.message.partition(": ")[2]


async def test_a_dry_run_stores_nothing_and_says_what_it_could_not_check(api):
    revision = await api.reached()
    documents = NAMESPACE, config_map("a", namespace="shop"), definition(), crontab(), POD
    found = await applied(api, *documents, dry_run=True)
    assert all(each.created for each in found)
    assert {each.kind.kind: each.warnings[0] for each in found if each.warnings} == {
        "ConfigMap": "not checked, because its namespace is not created in a dry run",
        "Crontab": "not checked, because its kind is not created in a dry run",
    }
    error = await failure(api, NAMESPACE, config_map("a", namespace="other"), dry_run=True)
    assert "the object before it, Namespace shop, passed the dry run: namespaces" in error.message
    assert await api.reached() == revision


@pytest.mark.whole_api
async def test_each_object_is_authorized_and_nothing_is_parsed_for_the_anonymous(api):
    error = await failure(api, POD, user=User("bob", (AUTHENTICATED,)))
    assert (error.code, progress(error)) == (403, (1, 0))
    assert 'User "bob" cannot patch resource "pods"' in error.message
    error = await failure(api, "a: [", user=ANONYMOUS_USER)
    assert (error.code, error.causes) == (403, [])


async def test_long_manifests_are_parsed_outside_the_event_loop(api):
    before = api.core.heavy.done
    await failure(api, "# A comment\n" * 1000)
    assert api.core.heavy.done == before + 1
