"""What a definition makes of the API: its kind lives like any other, and ends with it."""

import copy
from typing import Any

import orjson
import pytest

from podling.controlplane.apiserver.request import warning_headers
from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.kube.objects import conditions
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api, Ids, running_api
from tests.controlplane.apiserver.custom_resources.definitions import (
    CRDS,
    CRONTABS,
    crontab,
    define,
    definition,
    until,
    version,
)

TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


async def test_a_custom_object_lives_a_whole_life(api: Api) -> None:
    crd = await define(api)
    assert conditions.status_of(crd, "Established") == "True"
    path = f"{CRONTABS}/a"

    created = await api.create(CRONTABS, crontab(replicas=1))
    assert created["spec"] == {"schedule": "* * * * *", "replicas": 1}
    assert created["metadata"]["generation"] == 1
    assert (await api.get(path)).json == created
    listed = (await api.get(CRONTABS)).json
    assert (listed["kind"], listed["items"]) == ("CrontabList", [created])
    table = (await api.get(CRONTABS, accept=TABLE)).json
    assert [column["name"] for column in table["columnDefinitions"]] == ["Name", "Age"]

    changed = (await api.patch(path, {"spec": {"replicas": 2}})).json
    assert changed["metadata"]["generation"] == 2
    status = (await api.patch(f"{path}/status", {"status": {"replicas": 1}, "spec": None})).json
    assert (status["spec"], status["status"]) == (changed["spec"], {"replicas": 1})
    scale = (await api.patch(f"{path}/scale", {"spec": {"replicas": 3}})).json
    assert (scale["spec"], scale["status"]) == ({"replicas": 3}, {"replicas": 1})
    assert (await api.delete(path)).json["status"] == "Success"


async def test_bad_objects_are_refused_with_upstreams_words(api: Api) -> None:
    await define(api)
    refused = await api.post(CRONTABS, crontab(replicas=-1))
    assert refused.status == 422
    assert "spec.replicas in body should be greater than or equal to 0" in refused.json["message"]
    refused = await api.post(CRONTABS, crontab(replicas=10))
    assert refused.json["message"] == (
        'Crontab.stable.example.com "a" is invalid: spec: Invalid value: at most nine'
    )
    unknown = await api.post(f"{CRONTABS}?fieldValidation=Strict", crontab(other=1))
    assert (unknown.status, 'unknown field "spec.other"' in unknown.json["message"]) == (400, True)
    assert "other" not in (await api.create(CRONTABS, crontab(other=1)))["spec"]


async def test_no_user_can_apply_what_the_schema_does_not_know(api: Api) -> None:
    await define(api)
    refused = await api.ask(
        "PATCH",
        f"{CRONTABS}/a?fieldManager=me&fieldValidation=Ignore",
        crontab(other=1),
        content_type="application/apply-patch+yaml",
    )
    assert refused.status == 400
    assert ".spec.other: field not declared in schema" in refused.json["message"]


@pytest.mark.ci
async def test_a_new_default_is_in_every_list_from_then_on(api: Api) -> None:
    crd = await define(api)
    for number in range(300):
        await api.create(CRONTABS, crontab(f"c{number}"))
    for default in ("daily", "weekly"):
        schema = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
        schema["properties"]["when"] = {"type": "string", "default": default}
        await api.patch(f"{CRDS}/{crd['metadata']['name']}", {"spec": crd["spec"]})
        listed = (await api.get(CRONTABS)).json["items"]
        assert [item["spec"]["when"] for item in listed] == [default] * 300


async def test_clients_of_a_deprecated_version_are_warned(api: Api) -> None:
    old = version("v1beta1", storage=False, deprecated=True)
    older = version("v1alpha1", storage=False, deprecated=True, deprecationWarning="use v1")
    await define(api, definition(version(), old, older))
    for name, text in (
        ("v1", []),
        (
            "v1beta1",
            ["stable.example.com/v1beta1 Crontab is deprecated; use stable.example.com/v1 Crontab"],
        ),
        ("v1alpha1", ["use v1"]),
    ):
        listed = await api.get(CRONTABS.replace("v1", name))
        assert warning_headers.decode(listed.headers) == text


async def test_a_definition_ends_with_its_objects(api: Api) -> None:
    crd = await define(api)
    await api.create(CRONTABS, crontab())
    path = f"{CRDS}/{crd['metadata']['name']}"
    watch = await api.watch(f"{CRDS}?resourceVersion={crd['metadata']['resourceVersion']}")
    marked = (await api.delete(path)).json
    assert conditions.status_of(marked, "Terminating") == "True"
    assert "deletionGracePeriodSeconds" not in marked["metadata"]
    assert marked["metadata"]["generation"] == crd["metadata"]["generation"]
    events = await watch.events(3)
    assert [(what, conditions.of(obj, "Terminating")["reason"]) for what, obj in events] == [
        ("MODIFIED", "InstanceDeletionPending"),
        ("MODIFIED", "InstanceDeletionInProgress"),
        ("DELETED", "InstanceDeletionInProgress"),
    ]
    assert (await api.get(path)).status == 404
    assert (await api.get(CRONTABS)).status == 404
    await define(api)
    assert (await api.get(CRONTABS)).json["items"] == []


async def test_whatever_is_written_into_a_status_costs_only_that_definition(api: Api) -> None:
    crd = await define(api)
    status = f"{CRDS}/{crd['metadata']['name']}/status"
    for conditions_ in ([{"message": "no type"}], ["no object"], [{"type": 1}], []):
        await api.patch(status, {"status": {"conditions": conditions_}})
        await api.reached()
    other = await define(api, definition(plural="others"))
    assert conditions.status_of(other, "Established") == "True"


async def test_versions_with_the_same_fields_are_views_of_the_same_objects(api: Api) -> None:
    await define(api, definition(version("v1"), version("v2", storage=False)))
    in_v2 = CRONTABS.replace("/v1/", "/v2/")
    watch = await api.watch(in_v2)
    created = await api.create(CRONTABS, crontab(replicas=1))
    expected = created | {"apiVersion": "stable.example.com/v2"}
    assert (await api.get(f"{in_v2}/a")).json == expected
    assert (await api.get(in_v2)).json["items"] == [expected]
    assert await watch.events(1) == [("ADDED", expected)]
    changed = await api.patch(f"{in_v2}/a", {"spec": {"replicas": 2}})
    assert (await api.get(f"{CRONTABS}/a")).json["spec"] == changed.json["spec"]
    deleted = (await api.delete(in_v2)).json["items"]
    assert [each["apiVersion"] for each in deleted] == ["stable.example.com/v2"]


async def test_a_new_kind_is_served_at_once_by_every_server_and_documented() -> None:
    storage = MemoryStorage()
    async with running_api(storage) as one, running_api(storage, ids=Ids("other")) as other:
        for plural in ("crontabs", "others"):
            await define(one, definition(plural=plural))
            assert (await other.get(CRONTABS.replace("crontabs", plural))).status == 200
        group = "apis/stable.example.com/v1"
        listed = (await other.get(f"/{group}")).json["resources"]
        assert [each["name"] for each in listed][:3] == [
            "crontabs",
            "crontabs/scale",
            "crontabs/status",
        ]
        schemas = (await other.get(f"/openapi/v3/{group}")).json["components"]["schemas"]
        spec = schemas["com.example.stable.v1.Crontab"]["properties"]["spec"]
        assert spec["properties"]["schedule"]["default"] == "* * * * *"


async def test_of_two_definitions_with_the_same_kind_the_first_one_has_it() -> None:
    storage = MemoryStorage()
    async with running_api(storage) as one, running_api(storage, ids=Ids("other")) as other:
        await one.create(CRDS, definition(kind="Same"))
        await other.create(CRDS, definition(plural="others", kind="Same"))
        first = await until(one, "crontabs.stable.example.com", "Established")
        second = await until(other, "others.stable.example.com", "Established")
        assert conditions.status_of(first, "Established") == "True"
        assert conditions.status_of(second, "Established") == "False"
        assert conditions.of(second, "NamesAccepted")["reason"] == "ListKindConflict"
        await one.delete(f"{CRDS}/{first['metadata']['name']}")
        watch = await one.watch(f"{CRDS}?fieldSelector=metadata.name=others.stable.example.com")
        count = 1
        while conditions.status_of((await watch.events(count))[-1][1], "Established") != "True":
            count += 1


async def test_built_in_kinds_cannot_be_replaced(api: Api) -> None:
    crd = definition(plural="ingresses", kind="Ingress")
    crd["spec"]["group"] = "networking.k8s.io"
    approved = {"api-approved.kubernetes.io": "unapproved, a test"}
    crd["metadata"] = {"name": "ingresses.networking.k8s.io", "annotations": approved}
    path = "/openapi/v3/apis/networking.k8s.io/v1"
    before = (await api.get(path)).json
    await define(api, crd)
    assert (await api.get(path)).json == before
    await api.delete(f"{CRDS}/ingresses.networking.k8s.io")
    await api.reached()
    assert (await api.get("/apis/networking.k8s.io/v1/ingresses")).status == 200


def with_maximum(name: str, maximum: int, **fields: Any) -> Object:
    """A version whose `spec.replicas` has a maximum, and whose `spec.kind` a default of its own."""
    made = copy.deepcopy(version(name, **fields))
    properties = made["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
    properties["replicas"]["maximum"] = maximum
    properties["origin"] = {"type": "string", "default": name}
    return made


async def test_each_version_has_its_own_defaults_and_demands(api: Api) -> None:
    await define(api, definition(with_maximum("v1", 3), with_maximum("v2", 5, storage=False)))
    in_v2 = CRONTABS.replace("/v1/", "/v2/")
    assert (await api.post(CRONTABS, crontab("a", replicas=4))).status == 422
    assert (await api.post(in_v2, crontab("a", "v2", replicas=6))).status == 422
    created = await api.create(in_v2, crontab("a", "v2", replicas=4))
    assert created["spec"]["origin"] == "v2"
    assert (await api.patch(f"{in_v2}/a", {"spec": {"replicas": 5}})).status == 200
    assert (await api.patch(f"{in_v2}/a/scale", {"spec": {"replicas": 6}})).status == 422
    # What is wrong in the other version already may stay there.
    assert (await api.patch(f"{CRONTABS}/a", {"spec": {"schedule": "b"}})).status == 200
    assert (await api.patch(f"{CRONTABS}/a", {"spec": {"replicas": 4}})).status == 422


async def test_a_rule_that_is_new_only_warns_of_what_an_update_leaves_alone(api: Api) -> None:
    crd = await define(api)
    await api.create(CRONTABS, crontab(replicas=5))
    rules = [{"rule": "!has(self.replicas) || self.replicas < 4", "message": "at most three"}]
    schema = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    schema["properties"]["spec"]["x-kubernetes-validations"] = rules
    path = f"{CRDS}/{crd['metadata']['name']}"
    assert (await api.patch(path, {"spec": crd["spec"]})).status == 200
    await api.reached()
    labelled = await api.patch(f"{CRONTABS}/a", {"metadata": {"labels": {"a": "b"}}})
    assert labelled.status == 200
    assert warning_headers.decode(labelled.headers) == ["spec: Invalid value: at most three"]
    assert (await api.patch(f"{CRONTABS}/a", {"spec": {"schedule": "b"}})).status == 422


async def test_what_a_late_server_took_for_a_definition_is_not_there_in_the_next(api: Api) -> None:
    late = {**crontab("late"), "apiVersion": "stable.example.com/v1"}
    key = b"/registry/stable.example.com/crontabs/default/late"
    await api.storage.put(key, orjson.dumps(late), expected_revision=0)
    await define(api)
    assert (await api.get(CRONTABS)).json["items"] == []
    assert (await api.create(CRONTABS, crontab("late")))["metadata"]["name"] == "late"
