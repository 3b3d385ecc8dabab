"""StorageVersionMigrations."""

import orjson
import pytest

from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.kube import kinds
from podling.kube.objects import conditions
from podling.simulate.cluster.scenarios.housekeeping import WIDGET, WIDGETS
from podling.simulate.cluster.user import User
from tests.controlplane.controllers.simulated import simulated
from tests.controlplane.controllers.world import running
from tests.waiting import until

DEFINITIONS, MIGRATIONS = kinds.CUSTOM_RESOURCE_DEFINITION, kinds.STORAGE_VERSION_MIGRATION
NAME = "widgets.example.com"
RESOURCE = {"resource": {"group": WIDGET.group, "resource": WIDGET.plural}}


@pytest.mark.slow
async def test_objects_are_rewritten_in_the_new_storage_version() -> None:
    async def stored() -> list[str]:
        found = await storage.list(b"/registry/example.com/", b"/registry/example.com0")
        return [orjson.loads(kv.value)["apiVersion"] for kv in found.kvs]

    async def has(kind: kinds.Kind, condition: str) -> bool:
        return conditions.status_of(await world.get(kind, NAME), condition) == "True"

    storage = MemoryStorage()
    async with running(storage=storage) as world:
        await world.make(DEFINITIONS, {"metadata": {"name": NAME}, "spec": WIDGETS})
        await until(lambda: has(DEFINITIONS, "Established"))
        for number in range(25):
            widget = {"apiVersion": WIDGET.api_version, "kind": WIDGET.kind}
            await world.make(WIDGET, {**widget, "metadata": {"name": f"w{number}"}})
        (old,) = WIDGETS["versions"]
        versions = [{**old, "storage": False}, {**old, "name": "v2"}]
        await world.patch(DEFINITIONS, NAME, {"spec": {"versions": versions}})
        assert await stored() == ["example.com/v1"] * 25
        await world.make(MIGRATIONS, {"metadata": {"name": NAME}, "spec": RESOURCE})
        await until(lambda: has(MIGRATIONS, "Succeeded"))
        assert not await has(MIGRATIONS, "Running")
        assert await stored() == ["example.com/v2"] * 25
        assert (await world.get(DEFINITIONS, NAME))["status"]["storedVersions"] == ["v2"]


@simulated()
async def test_a_migration_of_a_resource_that_is_not_served_fails(user: User) -> None:
    await user.create(MIGRATIONS, "none", RESOURCE)
    await user.until_condition(MIGRATIONS, "none", "Failed")
    found = conditions.of(user.state.get(MIGRATIONS, "none"), "Failed") or {}
    assert found["message"] == "resource does not exist in discovery"
