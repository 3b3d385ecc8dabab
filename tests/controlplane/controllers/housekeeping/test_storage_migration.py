"""StorageVersionMigrations."""

import orjson
import pytest

from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.kube import kinds
from podling.kube.objects import conditions, meta
from podling.tools.simulate.cluster.scenarios.housekeeping import WIDGET, WIDGETS
from tests.controlplane.bench import on_bench, refusal
from tests.controlplane.controllers.world import running
from tests.twin import objects as a
from tests.waiting import until

DEFINITIONS, MIGRATIONS = kinds.CUSTOM_RESOURCE_DEFINITION, kinds.STORAGE_VERSION_MIGRATION
NAME = "widgets.example.com"
RESOURCE = {"resource": {"group": WIDGET.group, "resource": WIDGET.plural}}


@pytest.mark.release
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


MIGRATION = "StorageVersionMigration"
on_migrator = on_bench("storage-version-migrator-controller")


def migration(resource, name="web", group=""):
    return a.thing(MIGRATION, name, spec={"resource": {"resource": resource, "group": group}})


@on_migrator
def test_a_resource_that_cannot_be_listed_and_patched_is_awaited_for_thirty_seconds(bench):
    bench.create(migration("bindings"))
    assert bench.timers == [(1, "EXACT")]
    bench.skip(28)
    assert not bench.writes
    bench.wait(1)
    [failed] = bench.status(MIGRATION)["conditions"]
    assert (failed["type"], failed["message"]) == ("Failed", "resource does not exist in discovery")
    bench.restart()
    assert not bench.asked


@on_migrator
def test_a_migration_fails_on_a_refusal_and_skips_what_has_changed_or_gone(bench):
    def outcome(name, patched, read=None):
        bench.link.answers = {"PATCH secrets/web": refusal(patched)}
        if read:
            bench.link.answers["GET secrets/web"] = read
        bench.create(migration("secrets", name))
        last = bench.status(f"{MIGRATION}/{name}")["conditions"][-1]
        return last["message"] if last["type"] == "Failed" else last["type"]

    bench.create(a.thing("Secret"))
    for code in (400, 403, 405):
        assert outcome(f"refused-{code}", code) == "migration encountered unhandled error: no"
    assert outcome("denied", 404).endswith('secrets "web" is forbidden: no')
    assert outcome("gone", 404, refusal(404)) == "Succeeded"
    assert outcome("changed", 409, (200, {"metadata": {"resourceVersion": "999"}})) == "Succeeded"
    assert outcome("retried", 500) == "Running"
    assert len(bench.sent("PUT *")) == 1


@on_migrator
def test_a_migration_stops_when_it_is_deleted_replaced_or_ended(bench):
    bench.create(a.thing("Secret"))
    bench.stop()
    bench.create(migration("secrets"))
    made = bench.get(MIGRATION)
    ended = made | {"status": {"conditions": [{"type": "Failed", "status": "True"}]}}
    for answer in (refusal(404), (200, a.meta(made, uid="other")), (200, ended)):
        bench.link.answers["GET storageversionmigrations/web"] = answer
        bench.restart()
        assert bench.asked[-1] == "GET storageversionmigrations/web"
        assert not bench.writes


@on_migrator
def test_a_migration_starts_over_if_the_definition_changes_meanwhile(bench):
    [first] = a.DEFINITION["spec"]["versions"]
    bench.create(a.DEFINITION)
    bench.create(a.thing("Widget"), migration("widgets", group="example.com"))
    assert not bench.writes
    change = {"spec": {"versions": [first | {"storage": False}, first | {"name": "v2"}]}}
    bench.run(bench.client.patch(DEFINITIONS, NAME, change))
    bench.wait(1)
    assert list(bench.conditions(MIGRATION)) == ["Running"]
    version = meta.resource_version(bench.get("CustomResourceDefinition"))
    bench.wait(2)
    assert bench.sent("PATCH customresourcedefinitions/*/status") == [
        {"metadata": {"resourceVersion": version}, "status": {"storedVersions": ["v2"]}}
    ]
