"""Server-side apply over HTTP; who owns what is tested with `kube/patches/managed_fields`."""

import asyncio
from typing import Any

import pytest

from podling.controlplane.apiserver.storage.interface import WriteResult
from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import CONFIG_MAPS, Api, Reply, config_map, running_api
from tests.controlplane.apiserver.custom_resources import definitions
from tests.controlplane.apiserver.smallest import smallest

URL = f"{CONFIG_MAPS}/a"


async def apply(api: Api, manager: str, data: dict[str, str], query: str = "") -> Reply:
    url = f"{URL}?fieldManager={manager}{query}"
    return await api.ask(
        "PATCH", url, config_map("a", data), content_type="application/apply-patch+yaml"
    )


def owners(obj: Any) -> dict[str, str]:
    return {entry["manager"]: entry["operation"] for entry in obj["metadata"]["managedFields"]}


async def test_what_is_not_there_is_made_and_the_same_again_changes_nothing(api: Api) -> None:
    first = await apply(api, "me", {"a": "1"})
    assert first.status == 201
    assert owners(first.json) == {"me": "Apply"}
    again = await apply(api, "me", {"a": "1"})
    assert (again.status, again.json) == (200, first.json)


async def test_a_manifest_with_the_resource_version_of_another_cluster_creates(api: Api) -> None:
    assert (await api.apply(URL, config_map("a", resourceVersion="123456"))).status == 201


async def test_managers_share_an_object_and_what_one_leaves_out_goes(api: Api) -> None:
    await apply(api, "me", {"a": "1", "b": "1"})
    both = await apply(api, "you", {"c": "1"})
    assert both.json["data"] == {"a": "1", "b": "1", "c": "1"}
    assert (await apply(api, "me", {"a": "1"})).json["data"] == {"a": "1", "c": "1"}


async def test_a_conflict_names_the_manager_and_force_takes_the_field(api: Api) -> None:
    await apply(api, "me", {"a": "1"})
    refused = await apply(api, "you", {"a": "2"})
    assert refused.status == 409
    assert refused.json["message"] == ('Apply failed with 1 conflict: conflict with "me": .data.a')
    assert refused.json["details"]["causes"][0]["reason"] == "FieldManagerConflict"
    assert (await apply(api, "you", {"a": "2"}, "&force=true")).json["data"] == {"a": "2"}


async def test_every_other_write_is_remembered_by_its_client(api: Api) -> None:
    made = await api.post(CONFIG_MAPS, config_map("a", {"a": "1"}), user_agent="kopf/1.0 linux")
    assert owners(made.json) == {"kopf": "Update"}
    await api.ask(
        "PATCH", f"{URL}?fieldManager=other", {"data": {"b": "1"}},
        content_type="application/merge-patch+json",
    )  # fmt: skip
    assert owners((await api.get(URL)).json) == {"kopf": "Update", "other": "Update"}


async def test_a_manager_is_demanded(api: Api) -> None:
    refused = await apply(api, "", {"a": "1"})
    assert refused.status == 422
    assert "is required for apply patch" in refused.json["message"]


async def test_who_applies_an_empty_field_owns_it_though_the_object_lacks_it(api: Api) -> None:
    path = kinds.DEPLOYMENT.path("default", "a")
    applied = smallest(kinds.DEPLOYMENT)
    applied["spec"] = {**applied["spec"], "paused": False, "minReadySeconds": 0}
    first = await api.apply(path, applied, "one")
    assert first.status == 201, first.json["message"]
    assert "paused" not in first.json["spec"]
    assert (await api.apply(path, applied, "one")).json == first.json
    assert (await api.patch(path, {"metadata": {"labels": {"a": "b"}}})).status == 200
    other = {**applied, "spec": {"paused": True}}
    refused = await api.ask(
        "PATCH", f"{path}?fieldManager=two", other, content_type="application/apply-patch+yaml"
    )
    assert refused.status == 409
    assert [cause["field"] for cause in refused.json["details"]["causes"]] == [".spec.paused"]


SCALABLE = (
    kinds.DEPLOYMENT, kinds.REPLICA_SET, kinds.REPLICATION_CONTROLLER, kinds.STATEFUL_SET,
    Kind("stable.example.com", "v1", "Crontab", "crontabs", True),
)  # fmt: skip


class Scaled:
    """An object with three replicas that `applier` applied."""

    def __init__(self, api: Api, kind: Kind) -> None:
        self._api, self._path, self.kind = api, kind.path("default", "a"), kind

    async def prepare(self) -> None:
        if self.kind not in kinds.BUILT_IN:
            await definitions.define(self._api)
        whole = definitions.crontab() if self.kind not in kinds.BUILT_IN else smallest(self.kind)
        whole["spec"]["replicas"] = 3
        assert (await self._api.apply(self._path, whole)).status == 201

    async def apply(self, manager: str, query: str = "", **spec: int) -> Reply:
        url = f"{self._path}/scale?fieldManager={manager}{query}"
        scale = {"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {"name": "a"}}
        content_type = "application/apply-patch+yaml"
        return await self._api.ask("PATCH", url, scale | {"spec": spec}, content_type=content_type)

    async def replicas(self) -> tuple[int, set[str]]:
        """How many there are, and who owns their number."""
        obj: Object = (await self._api.get(self._path)).json
        entries = obj["metadata"]["managedFields"]
        owning = {
            each["manager"]
            for each in entries
            if "f:replicas" in each["fieldsV1"].get("f:spec", {})
        }
        return obj["spec"].get("replicas", 0), owning


@pytest.mark.parametrize("kind", SCALABLE, ids=str)
async def test_a_scale_is_applied_to_the_number_of_replicas(api: Api, kind: Kind) -> None:
    scaled = Scaled(api, kind)
    await scaled.prepare()
    refused = await scaled.apply("scaler", replicas=7)
    assert refused.status == 409
    assert 'conflict with "applier": .spec.replicas' in refused.json["message"]
    forced = await scaled.apply("scaler", "&force=true", replicas=7)
    assert (forced.status, forced.json["kind"], forced.json["spec"]) == (
        200,
        "Scale",
        {"replicas": 7},
    )
    assert await scaled.replicas() == (7, {"scaler"})
    assert (await scaled.apply("other", replicas=7)).status == 200
    assert await scaled.replicas() == (7, {"scaler", "other"})
    assert (await scaled.apply("other")).status == 200
    assert await scaled.replicas() == (7, {"scaler"})
    assert (await scaled.apply("scaler")).json["spec"].get("replicas", 0) == 0


@pytest.mark.parametrize(
    ("query", "body", "status"),
    [
        ("", {"spec": {"replicas": 1}}, 422),
        ("fieldManager=me&force=true", {"spec": {"replicas": -1}}, 422),
        ("fieldManager=me", {"spec": {"replicas": "three"}}, 400),
        ("fieldManager=me", {"kind": "Deployment", "apiVersion": "apps/v1"}, 400),
        ("fieldManager=me", {"metadata": {"name": "b"}}, 400),
        ("fieldManager=me", {"metadata": {"managedFields": [{}]}}, 400),
        ("fieldManager=me&fieldValidation=Strict", {"spec": {"copies": 1}}, 400),
        ("fieldManager=me", b"[]", 400),
    ],
)
async def test_a_bad_scale_is_not_applied(api: Api, query: str, body: Any, status: int) -> None:
    scaled = Scaled(api, kinds.DEPLOYMENT)
    await scaled.prepare()
    reply = await api.ask(
        "PATCH", f"{kinds.DEPLOYMENT.path('default', 'a')}/scale?{query}", body,
        content_type="application/apply-patch+yaml",
    )  # fmt: skip
    assert (reply.status, reply.json["kind"]) == (status, "Status"), reply.body
    assert await scaled.replicas() == (3, {"applier"})


async def test_an_unchanged_scale_leaves_a_duplicate_manager_until_the_next_write(api: Api) -> None:
    path = kinds.DEPLOYMENT.path("default", "a")
    await api.post(kinds.DEPLOYMENT.path("default"), smallest(kinds.DEPLOYMENT))
    await api.patch(f"{path}/scale", {"spec": {"replicas": 1}})
    scaled = (await api.get(path)).json["metadata"]
    duplicate, creator = scaled["managedFields"]
    assert duplicate["manager"] == creator["manager"]
    assert duplicate["fieldsV1"] == {"f:spec": {"f:replicas": {}}}

    patched = (await api.patch(path, {"spec": {}})).json["metadata"]
    assert patched["managedFields"] == [creator]
    assert patched["resourceVersion"] != scaled["resourceVersion"]
    assert (await api.patch(path, {"spec": {}})).json["metadata"] == patched


async def test_nothing_is_made_by_applying_its_scale(api: Api) -> None:
    assert (await Scaled(api, kinds.DEPLOYMENT).apply("me", replicas=1)).status == 404


class YieldingStorage(MemoryStorage):
    """Lets other requests run before a write, as a real store does."""

    async def put(self, key: bytes, value: bytes, **options: Any) -> WriteResult:
        await asyncio.sleep(0)
        return await super().put(key, value, **options)


async def test_concurrent_applies_of_a_new_object_all_succeed() -> None:
    async with running_api(YieldingStorage()) as api:
        managers = [f"m{number}" for number in range(20)]
        replies = await asyncio.gather(*(apply(api, name, {name: "1"}) for name in managers))
        assert sorted(reply.status for reply in replies) == [200] * 19 + [201]
        assert set((await api.get(URL)).json["data"]) == set(managers)


async def test_an_apply_with_a_uid_does_not_recreate_a_deleted_object(api: Api) -> None:
    refused = await api.apply(URL, config_map("a", uid="gone"))
    assert refused.status == 409
    assert "uid mismatch: the provided object specified uid gone" in refused.json["message"]


async def test_false_as_python_spells_it_does_not_force(api: Api) -> None:
    await apply(api, "me", {"a": "1"})
    assert (await apply(api, "you", {"a": "2"}, "&force=False")).status == 409


async def test_only_an_apply_can_be_forced(api: Api) -> None:
    await apply(api, "me", {"a": "1"})
    refused = await api.patch(f"{URL}?force=true", {"data": {"a": "2"}})
    assert refused.status == 422
    assert "force: Forbidden: may not be specified for non-apply patch" in refused.json["message"]
