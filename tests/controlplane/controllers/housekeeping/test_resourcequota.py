"""The controller keeps what quotas say is used."""

from typing import Any

import pytest

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects.errors import Forbidden
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.world import World, running

WIDGET = Kind("example.com", "v1", "Widget", "widgets", True)
WIDGETS = "count/widgets.example.com"


def quota(hard: Object, **spec: Any) -> Object:
    return {"metadata": {"name": "q"}, "spec": {"hard": hard, **spec}}


def definition() -> Object:
    schema = {"openAPIV3Schema": {"type": "object"}}
    return {
        "metadata": {"name": "widgets.example.com"},
        "spec": {
            "group": "example.com",
            "names": {"kind": "Widget", "plural": "widgets"},
            "scope": "Namespaced",
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


async def until_used(world: World, used: Object) -> None:
    async def holds() -> bool:
        found = await world.get(kinds.RESOURCE_QUOTA, "q")
        return (found.get("status") or {}).get("used") == used

    await world.until(f"the quota has {used}", holds)


async def test_use_is_counted_when_the_quota_comes_and_when_objects_go() -> None:
    async with running() as world:
        for name in "ab":
            await world.make(kinds.SECRET, {"metadata": {"name": name}})
        await world.make(kinds.RESOURCE_QUOTA, quota({"secrets": "2"}))
        await until_used(world, {"secrets": "2"})
        with pytest.raises(Forbidden, match="exceeded quota: q"):
            await world.make(kinds.SECRET, {"metadata": {"name": "c"}})
        await world.client.delete(kinds.SECRET, "a", "default")
        await until_used(world, {"secrets": "1"})
        await world.patch(kinds.RESOURCE_QUOTA, "q", {"spec": {"hard": {"configmaps": "9"}}})
        await until_used(world, {"secrets": "1", "configmaps": "1"})  # kube-root-ca.crt


async def test_custom_objects_are_counted_too() -> None:
    async with running() as world:
        await world.make(kinds.CUSTOM_RESOURCE_DEFINITION, definition())
        await world.make(kinds.RESOURCE_QUOTA, quota({WIDGETS: "5"}))
        await until_used(world, {WIDGETS: "0"})
        await world.make(WIDGET, {"metadata": {"name": "w"}})
        await until_used(world, {WIDGETS: "1"})
        await world.client.delete(WIDGET, "w", "default")
        await until_used(world, {WIDGETS: "0"})
