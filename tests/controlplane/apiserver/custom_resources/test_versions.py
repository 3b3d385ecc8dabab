"""Writes to a custom resource in several versions. The expected values are kube-apiserver's."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from podling.kube.objects.meta import Object
from podling.kube.patches import field_sets, manager_entries
from tests.controlplane.apiserver.api import Api, Reply
from tests.controlplane.apiserver.custom_resources.definitions import CRDS, define
from tests.controlplane.apiserver.custom_resources.webhook import Webhook, running_webhook
from tests.controlplane.apiserver.custom_resources.widgets import GROUP, Widgets, convert

CRD = f"{CRDS}/widgets.{GROUP}"


class Client:
    """Works on the widget `a`, and on its definition."""

    def __init__(self, api: Api, widgets: Widgets) -> None:
        self.api, self.widgets = api, widgets
        self.v1, self.v2 = widgets.versions.values()

    def url(self, version: str) -> str:
        return f"{self.widgets.url(version)}/a"

    async def redefine(self) -> None:
        reply = await self.api.patch(CRD, {"spec": self.widgets.definition()["spec"]})
        assert reply.status == 200, reply.body
        await self.api.reached()

    async def trim(self) -> None:
        stored = {"status": {"storedVersions": [self.widgets.storage]}}
        assert (await self.api.patch(f"{CRD}/status", stored)).status == 200
        await self.api.reached()

    async def get(self, version: str) -> Object:
        return (await self.api.get(self.url(version))).json

    async def create(self, version: str, **fields: Any) -> Object:
        url = f"{self.widgets.url(version)}?fieldManager=creator"
        return await self.api.create(url, self.widgets.widget(version, **fields))

    async def apply(self, manager: str, version: str, **spec: Any) -> Reply:
        return await self.api.ask(
            "PATCH",
            f"{self.url(version)}?fieldManager={manager}",
            self.widgets.widget(version, spec=spec),
            content_type="application/apply-patch+yaml",
        )

    async def rewrite(self, version: str) -> Object:
        return (await self.api.put(self.url(version), await self.get(version))).json


@pytest.fixture
async def webhook(tmp_path: Path) -> AsyncIterator[Webhook]:
    async with running_webhook(tmp_path, convert=convert) as running:
        yield running


@pytest.fixture
async def hooked(api: Api, webhook: Webhook) -> Client:
    """The webhook renames `old` in v1 to `new` in v2, and `count` to `size`."""
    widgets = Widgets(webhook.client_config)
    await define(api, widgets.definition())
    return Client(api, widgets)


@pytest.fixture
async def plain(api: Api) -> Client:
    await define(api, Widgets().definition())
    return Client(api, Widgets())


def owned(obj: Object) -> dict[str, list[str]]:
    return {
        f"{entry['manager']} {entry['apiVersion'][-2:]}": list(field_sets.paths(entry["fieldsV1"]))
        for entry in manager_entries.of(obj)
    }


async def test_an_object_of_one_version_takes_every_write_in_the_other(hooked: Client) -> None:
    api, url = hooked.api, hooked.url("v1")
    await hooked.create("v2", spec={"new": "x"}, metadata={"finalizers": ["example.com/x"]})
    replies = [
        await api.put(f"{url}/status", await hooked.get("v1") | {"status": {"phase": "x"}}),
        await api.patch(url, {"metadata": {"labels": {"x": "y"}}}),
        await hooked.apply("a", "v1", k="x"),
        await api.patch(f"{url}/scale", {"spec": {"replicas": 2}}),
        await api.delete(url),
        await api.patch(url, {"metadata": {"finalizers": None}}),
    ]
    assert [reply.status for reply in replies] == [200] * 6
    assert replies[-1].json["spec"] == {"old": "x", "k": "x", "count": 2}
    assert (await api.get(url)).status == 404


@pytest.mark.parametrize("is_rewritten", [True, False])
async def test_objects_outlive_a_change_of_the_storage_version(
    hooked: Client, is_rewritten: bool
) -> None:
    await hooked.create("v1", spec={"old": "x"})
    hooked.widgets.storage = "v2"
    await hooked.redefine()
    if is_rewritten:
        await hooked.rewrite("v2")
    await hooked.trim()
    watch = await hooked.api.watch(hooked.widgets.url("v2"))
    listed = (await hooked.api.get(hooked.widgets.url("v2"))).json["items"]
    for seen in (await hooked.get("v2"), listed[0], (await watch.events(1))[0][1]):
        assert (seen["apiVersion"], seen["spec"]) == (f"{GROUP}/v2", {"new": "x"})
    patched = await hooked.api.patch(f"{hooked.url('v2')}/status", {"status": {"phase": "x"}})
    assert owned(patched.json)["creator v1"] == [".spec", ".spec.old"]


async def test_an_apply_leaves_what_another_manager_owns_in_another_version(hooked: Client) -> None:
    await hooked.apply("b", "v1", old="x")
    await hooked.apply("a", "v2", new="x", k="x")
    left = (await hooked.apply("a", "v2", k="x")).json
    assert left["spec"] == {"new": "x", "k": "x"}
    assert owned(left) == {"a v2": [".spec.k"], "b v1": [".spec.old"]}


async def test_an_apply_removes_what_it_applied_in_another_version(hooked: Client) -> None:
    await hooked.apply("a", "v1", old="x", k="x")
    left = (await hooked.apply("a", "v2", k="x")).json
    assert (left["spec"], owned(left)) == ({"k": "x"}, {"a v2": [".spec.k"]})


async def test_a_manager_of_a_version_that_is_not_served_keeps_its_fields(hooked: Client) -> None:
    await hooked.apply("a", "v1", old="x")
    hooked.v1.served = False
    await hooked.redefine()
    refused = await hooked.apply("b", "v2", new="y")
    assert refused.status == 409
    assert refused.json["message"].endswith('conflict with "a": .spec.old')


async def test_an_entry_has_the_version_of_the_last_apply(plain: Client) -> None:
    await plain.apply("a", "v1", k="x")
    assert owned((await plain.apply("a", "v2", k="x")).json) == {"a v2": [".spec.k"]}


async def test_an_apply_that_changes_no_value_records_no_time(plain: Client) -> None:
    await plain.apply("a", "v1", k="x")
    entries = manager_entries.of((await plain.apply("b", "v1", k="x")).json)
    assert {entry["manager"]: "time" in entry for entry in entries} == {"a": True, "b": False}


@pytest.mark.parametrize("versions", [("v1",), ("v1", "v2")])
async def test_a_put_stores_the_defaults_that_a_get_showed(
    plain: Client, versions: tuple[str, ...]
) -> None:
    plain.widgets.versions = {name: plain.widgets.versions[name] for name in versions}
    await plain.create("v1", spec={})
    plain.v1.default = "first"
    await plain.redefine()
    written = await plain.rewrite("v1")
    assert written["metadata"]["generation"] == 1
    plain.v1.default = "second"
    await plain.redefine()
    assert (await plain.get("v1"))["spec"] == {"mode": "first"}
    assert await plain.rewrite("v1") == written


async def test_a_read_has_the_defaults_of_the_stored_version_only(plain: Client) -> None:
    await plain.create("v1", spec={"extra": "x"})
    plain.v2.default, plain.v2.has_extra, plain.widgets.storage = "x", False, "v2"
    await plain.redefine()
    assert (await plain.get("v2"))["spec"] == {}
    assert (await plain.get("v1"))["spec"] == {"extra": "x"}


async def test_a_change_that_the_storage_version_cannot_hold_is_not_stored(plain: Client) -> None:
    plain.v1.has_extra = False
    await plain.redefine()
    assert (await plain.create("v2", spec={"extra": "x"}))["spec"] == {}


async def test_a_field_that_an_old_managers_version_lacks_stops_an_apply(plain: Client) -> None:
    await plain.apply("a", "v1", k="x")
    plain.v1.has_extra, plain.v2.extra_default, plain.widgets.storage = False, "x", "v2"
    await plain.redefine()
    await plain.apply("a", "v1", k="y")
    refused = await plain.apply("a", "v2", k="z")
    assert refused.status == 500
    assert refused.json["message"].endswith(".spec.extra: field not declared in schema")


async def test_so_does_such_a_field_that_the_apply_would_replace(plain: Client) -> None:
    plain.v1.has_extra, plain.widgets.storage = False, "v2"
    await plain.redefine()
    await plain.apply("a", "v1", steps=[{}])
    plain.v2.extra_default = "x"
    await plain.redefine()
    refused = await plain.apply("a", "v2", steps=[{}])
    assert refused.status == 500
    assert ".spec.steps[0].extra: field not declared in schema" in refused.json["message"]


async def test_a_removed_version_stops_applies_until_another_write(plain: Client) -> None:
    await plain.apply("a", "v2", k="x")
    del plain.widgets.versions["v2"]
    await plain.redefine()
    refused = await plain.apply("a", "v1", k="y")
    text = f"request to convert CR to an invalid group/version: {GROUP}/v2"
    assert (refused.status, refused.json["message"]) == (500, text)
    assert owned((await plain.api.patch(plain.url("v1"), {"spec": {"k": "y"}})).json) == {}
    assert (await plain.apply("a", "v1", k="y")).status == 200


async def test_the_storage_version_takes_updates_while_the_webhook_fails(
    hooked: Client, webhook: Webhook
) -> None:
    created = await hooked.create("v2", spec={"new": "x"})
    webhook.broken = True
    patched = await hooked.api.patch(hooked.url("v1"), {"spec": {"k": "x"}})
    assert (patched.status, owned(patched.json)) == (200, owned(created))
    assert (await hooked.apply("a", "v1", k="x")).status == 500


async def test_a_scale_takes_the_count_from_its_manager_in_any_version(hooked: Client) -> None:
    await hooked.apply("a", "v1", count=1, k="x")
    await hooked.api.patch(f"{hooked.url('v2')}/scale?fieldManager=b", {"spec": {"replicas": 2}})
    assert owned(await hooked.get("v1")) == {"a v1": [".spec.k"], "b v2": [".spec.size"]}
    await hooked.api.patch(f"{hooked.url('v1')}/scale?fieldManager=b", {"spec": {"replicas": 3}})
    scaled = await hooked.get("v1")
    assert owned(scaled) == {"a v1": [".spec.k"], "b v1": [".spec.count"]}
    await hooked.api.patch(f"{hooked.url('v2')}/scale?fieldManager=b", {"spec": {"replicas": 3}})
    assert owned(await hooked.get("v1")) == {"a v1": [".spec.k"], "b v2": [".spec.size"]}


async def test_a_scale_needs_a_count(plain: Client) -> None:
    await plain.create("v1", spec={})
    url = f"{plain.url('v1')}/scale"
    assert (await plain.api.get(url)).status == 500
    assert (await plain.api.patch(url, {"spec": {}})).status == 400
    assert (await plain.api.patch(url, {"spec": {"replicas": 0}})).json["spec"] == {}
    assert (await plain.get("v1"))["spec"] == {"count": 0}


async def test_the_owners_of_a_part_own_all_of_what_becomes_atomic(plain: Client) -> None:
    await plain.apply("a", "v1", tags=["p"], limits={"p": "x"})
    plain.v1.is_atomic = True
    await plain.redefine()
    changed = (await plain.apply("b", "v1", k="x")).json
    assert owned(changed)["a v1"] == [".spec.limits", ".spec.tags"]


async def test_a_list_that_an_apply_empties_under_another_manager_is_null(plain: Client) -> None:
    await plain.apply("a", "v1", k="x", ports=[{"name": "p"}])
    await plain.api.patch(plain.url("v1"), {"spec": {"ports": [{"name": "p", "port": 1}]}})
    refused = await plain.apply("a", "v1", k="x")
    assert refused.status == 422
    assert "spec.ports in body must be of type array" in refused.json["message"]
