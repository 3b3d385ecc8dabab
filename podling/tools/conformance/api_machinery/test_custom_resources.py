"""Custom resources: CRDs, and how the server handles their objects."""

import contextlib
import uuid
from collections.abc import Iterator

import pytest

from podling.tools.conformance.admission_server import serving
from podling.tools.conformance.client import Client, Json, StatusError, eventually
from podling.tools.conformance.custom_resources import (
    ANYTHING,
    CRDS,
    Defined,
    defined,
    definition,
    version,
)


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourceDefinition resources [Privileged:ClusterAdmin] Simple CustomResourceDefinition creating/deleting custom resource definition objects works [Conformance]",
    needs="A",
)
def test_a_definition_comes_and_goes(kube: Client) -> None:
    with defined(kube) as things:
        kube.create(things.path(), things.new("a"))
        kube.delete(things.crd)
        eventually(lambda: not kube.exists(things.crd), "the definition is gone")
        eventually(lambda: not kube.exists(things.path()), "its kind is served no more")


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourceDefinition resources [Privileged:ClusterAdmin] Simple CustomResourceDefinition listing custom resource definition objects works [Conformance]",
    needs="A",
)
def test_definitions_are_listed_and_deleted_by_label(kube: Client) -> None:
    run = uuid.uuid4().hex
    mine = {"labelSelector": f"run={run}"}
    with defined(kube) as other:
        made = {}
        for _ in range(10):
            body = definition()
            body["metadata"]["labels"] = {"run": run}
            made[body["metadata"]["name"]] = kube.create(CRDS, body)["spec"]
        listed = kube.get(CRDS, **mine)["items"]
        assert {one["metadata"]["name"]: one["spec"] for one in listed} == made
        kube.delete(CRDS, **mine)
        eventually(lambda: not kube.get(CRDS, **mine)["items"], "the labelled definitions are gone")
        assert kube.exists(other.crd)


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourceDefinition resources [Privileged:ClusterAdmin] Simple CustomResourceDefinition getting/updating/patching custom resource definition status sub-resource works [Conformance]",
    needs="A",
)
def test_status_of_a_definition(kube: Client) -> None:
    def messages(crd: Json) -> list[str]:
        return [one.get("message") for one in crd["status"]["conditions"]]

    with defined(kube) as things:
        status = f"{things.crd}/status"
        assert kube.get(status)["spec"] == kube.get(things.crd)["spec"]
        updated = kube.update_on_conflict(
            things.crd,
            lambda crd: crd["status"]["conditions"].append({"message": "updated"}),
            sub="/status",
        )
        assert "updated" in messages(updated)
        assert "updated" in messages(kube.get(things.crd))
        patch = [{"op": "add", "path": "/status/conditions", "value": [{"message": "patched"}]}]
        assert messages(kube.patch(status, patch, "json")) == ["patched"]
        assert "patched" in messages(kube.get(status))


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourceDefinition resources [Privileged:ClusterAdmin] custom resource defaulting for requests and from storage works [Conformance]",
    needs="A",
)
def test_defaults_are_set_on_writing_and_on_reading(kube: Client) -> None:
    fields = {"a": {"type": "string"}, "b": {"type": "string"}}
    of_field = "/spec/versions/0/schema/openAPIV3Schema/properties/{}/default"
    with defined(kube, version(schema={**ANYTHING, "properties": fields})) as things:
        first = kube.create(things.path(), things.new("first"))
        assert "a" not in first
        kube.patch(things.crd, [{"op": "add", "path": of_field.format("a"), "value": "A"}], "json")
        eventually(
            lambda: kube.get(f"{things.path()}/first")["a"] == "A",
            "a default for what was stored without",
        )

        second = kube.create(things.path(), things.new("second"))
        assert second["a"] == "A"
        assert int(first["metadata"]["resourceVersion"]) < int(
            second["metadata"]["resourceVersion"]
        )
        instead = [
            {"op": "remove", "path": of_field.format("a")},
            {"op": "add", "path": of_field.format("b"), "value": "B"},
        ]
        kube.patch(things.crd, instead, "json")

        def read(name: str) -> Json:
            thing = kube.get(f"{things.path()}/{name}")
            return {field: thing[field] for field in "ab" if field in thing}

        eventually(
            lambda: read("second") == {"a": "A", "b": "B"},
            "the new default beside the one that was stored",
        )
        eventually(
            lambda: read("first") == {"b": "B"},
            "the new default, and the old one that was only read gone",
        )


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourceDefinition Watch [Privileged:ClusterAdmin] CustomResourceDefinition Watch watch on custom resource definition objects [Conformance]",
    needs="A",
)
def test_a_watch_of_one_name_sees_that_one_only(kube: Client) -> None:
    with (
        defined(kube) as things,
        kube.watch(things.path(), fieldSelector="metadata.name=a") as events_of_a,
        kube.watch(things.path(), fieldSelector="metadata.name=b") as events_of_b,
    ):
        for name in "ab":
            made = kube.create(things.path(), things.new(name))
            assert made["metadata"]["uid"]
            assert (made["apiVersion"], made["kind"]) == (f"{things.group}/v1", things.kind)
        for name in "ab":
            kube.patch(
                f"{things.path()}/{name}",
                [{"op": "add", "path": "/dummy", "value": "test"}],
                "json",
            )
        for name in "ab":
            kube.delete(f"{things.path()}/{name}")
        for name in "ab":  # once more, to show that nothing else came before
            kube.create(things.path(), things.new(name))
        for name, events in (("a", events_of_a), ("b", events_of_b)):
            seen = [next(events) for _ in range(4)]
            assert [event["type"] for event in seen] == ["ADDED", "MODIFIED", "DELETED", "ADDED"]
            assert {event["object"]["metadata"]["name"] for event in seen} == {name}


HOST_PORT = version("v1", {"type": "object", "properties": {"hostPort": {"type": "string"}}})
HOST_AND_PORT = version(
    "v2", {"type": "object", "properties": {"host": {"type": "string"}, "port": {"type": "string"}}}
)


def convert(request: Json) -> Json:
    """Convert objects between v1 (`hostPort: "a:1"`) and v2 (`host: "a"` and `port: "1"`)."""

    def converted(thing: Json) -> Json:
        thing = {**thing, "apiVersion": request["desiredAPIVersion"]}
        if "hostPort" in thing:
            thing["host"], thing["port"] = thing.pop("hostPort").split(":")
        elif "host" in thing or "port" in thing:
            thing["hostPort"] = f"{thing.pop('host', '')}:{thing.pop('port', '')}"
        return thing

    return {
        "result": {"status": "Success"},
        "convertedObjects": [converted(thing) for thing in request["objects"]],
    }


@contextlib.contextmanager
def converting(kube: Client, namespace: str, *versions: Json) -> Iterator[Defined]:
    """Define a CRD with several versions and a conversion webhook served by `convert`."""
    with serving(convert) as client_config:
        webhook = {"clientConfig": client_config, "conversionReviewVersions": ["v1"]}
        conversion = {"strategy": "Webhook", "webhook": webhook}
        with defined(kube, *versions, scope="Namespaced", conversion=conversion) as things:
            eventually(
                lambda: kube.create(things.path("v2", namespace), things.new("probe", "v2")),
                "a conversion",
            )
            kube.delete(f"{things.path('v2', namespace)}/probe")
            yield things


def shown(thing: Json) -> Json:
    return {
        field: thing[field]
        for field in ("apiVersion", "hostPort", "host", "port")
        if field in thing
    }


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourceConversionWebhook [Privileged:ClusterAdmin] should be able to convert from CR v1 to CR v2 [Conformance]",
    needs="W",
)
def test_an_object_is_read_in_another_version(kube: Client, namespace: str) -> None:
    with converting(kube, namespace, HOST_PORT, HOST_AND_PORT) as things:
        kube.create(things.path("v1", namespace), things.new("a", "v1", hostPort="localhost:8080"))
        read = kube.get(f"{things.path('v2', namespace)}/a")
        assert shown(read) == {
            "apiVersion": f"{things.group}/v2",
            "host": "localhost",
            "port": "8080",
        }


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourceConversionWebhook [Privileged:ClusterAdmin] should be able to convert a non homogeneous list of CRs [Conformance]",
    needs="W",
)
def test_a_list_of_objects_stored_in_different_versions(kube: Client, namespace: str) -> None:
    def store_the_other(crd: Json) -> None:
        for one in crd["spec"]["versions"]:
            one["storage"] = one["name"] == "v2"

    with converting(kube, namespace, HOST_PORT, HOST_AND_PORT) as things:
        v1, v2 = things.path("v1", namespace), things.path("v2", namespace)
        kube.create(v1, things.new("a", "v1", hostPort="a:1"))
        kube.update_on_conflict(things.crd, store_the_other)
        eventually(lambda: kube.create(v1, things.new("b", "v1", hostPort="b:2")), "a new object")
        assert [shown(one) for one in kube.get(v1)["items"]] == [
            {"apiVersion": f"{things.group}/v1", "hostPort": both} for both in ("a:1", "b:2")
        ]
        assert [shown(one) for one in kube.get(v2)["items"]] == [
            {"apiVersion": f"{things.group}/v2", "host": host, "port": port}
            for host, port in ("a1", "b2")
        ]


@pytest.mark.upstream(
    "[sig-api-machinery] CustomResourceFieldSelectors [Privileged:ClusterAdmin] CustomResourceFieldSelectors MUST list and watch custom resources matching the field selector [Conformance]",
    needs="W",
)
def test_custom_resources_are_selected_by_their_fields(kube: Client, namespace: str) -> None:
    versions = (
        {**HOST_PORT, "selectableFields": [{"jsonPath": ".hostPort"}]},
        {**HOST_AND_PORT, "selectableFields": [{"jsonPath": ".host"}, {"jsonPath": ".port"}]},
    )
    with contextlib.ExitStack() as until_the_end:
        things = until_the_end.enter_context(converting(kube, namespace, *versions))
        v1, v2 = things.path("v1", namespace), things.path("v2", namespace)

        def names(path: str, selector: str) -> set[str]:
            return set(kube.names(path, fieldSelector=selector))

        # What each selector shows at first, by a plain watch and by one that follows a list.
        selections = {
            (v2, "host=host1"): ["a", "b"],
            (v2, "host=host1,port=80"): ["a"],
            (v1, "hostPort=host1:80"): ["a"],
        }
        watches = {
            (selection, after): until_the_end.enter_context(
                kube.watch(selection[0], fieldSelector=selection[1], resourceVersion=after)
            )
            for selection in selections
            for after in (None, kube.get(v2)["metadata"]["resourceVersion"])
        }
        for name, fields in (
            ("a", {"host": "host1", "port": "80"}),
            ("b", {"host": "host1", "port": "8080"}),
            ("c", {"host": "host2"}),
        ):
            kube.create(v2, things.new(name, "v2", **fields))
        for (path, selector), expected in selections.items():
            assert names(path, selector) == set(expected)
        assert names(v1, "hostPort=host1:8080") == {"b"}

        kube.delete(v2, fieldSelector="host=host1,port=80")
        kube.patch(f"{v2}/b", {"host": "host2"})
        assert not names(v2, "host=host1")
        assert names(v2, "host=host2") == {"b", "c"}
        for (selection, _), events in watches.items():
            seen = [next(events) for _ in range(2 * len(selections[selection]))]
            reported = [(event["type"], event["object"]["metadata"]["name"]) for event in seen]
            expected = selections[selection]
            assert reported == [("ADDED", name) for name in expected] + [
                ("DELETED", name) for name in expected
            ]
        with pytest.raises(StatusError) as error:
            kube.get(v2, fieldSelector="hostPort=host1:80")
        assert error.value.code == 400, "a field of the other version"
