"""Garbage collection, running against the real API server."""

import pytest

from podling.controlplane.controllers.housekeeping import removed_kinds
from podling.controlplane.controllers.housekeeping.owner_graph import OwnerGraph
from podling.controlplane.controllers.housekeeping.owner_lookup import Owner, OwnerLookup
from podling.controlplane.controllers.served_kinds import ServedKinds
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.custom_resources.definitions import definition
from tests.controlplane.bench import on_bench
from tests.controlplane.controllers.objects import deployment
from tests.controlplane.controllers.world import World, running
from tests.manifests import owner_reference
from tests.twin import objects as a

READS_ORPHANING = "GET namespaces/kube-system/configmaps/garbage-collector-orphaning-owners.v1"


def config_map(name: str, **metadata: object) -> Object:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, **metadata}}


async def owned_pair(world: World) -> None:
    owner = await world.client.create(kinds.CONFIG_MAP, config_map("owner"), "default")
    reference = {**owner_reference(owner), "controller": False}
    dependent = config_map("dependent", ownerReferences=[reference])
    await world.client.create(kinds.CONFIG_MAP, dependent, "default")


@pytest.mark.release
async def test_a_deleted_deployment_takes_replica_sets_and_pods_with_it() -> None:
    async with running() as world:
        world.run_pods()
        await world.make(kinds.DEPLOYMENT, deployment(2))
        await world.until_counts("web", availableReplicas=2)
        await world.client.delete(
            kinds.DEPLOYMENT, "web", "default", propagation_policy="Background"
        )

        async def nothing() -> bool:
            return not await world.list(kinds.POD) and not await world.list(kinds.REPLICA_SET)

        await world.until("nothing is left", nothing)


CRDS = kinds.CUSTOM_RESOURCE_DEFINITION


async def owned_by_custom_object(world: World, count: int) -> str:
    """Makes a definition, one object of it and its dependents; returns the definition's name."""
    made = await world.client.create(CRDS, definition())
    spec = made["spec"]
    names, version = spec["names"], spec["versions"][0]["name"]
    kind = Kind(spec["group"], version, names["kind"], names["plural"], True)
    owner = {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": {"name": "owner"}}

    async def created() -> bool:
        try:
            owner.update(await world.client.create(kind, owner, "default"))
        except NotFound:
            return False
        return True

    await world.until("the kind is served", created)
    for number in range(count):
        dependent = config_map(f"dependent-{number}", ownerReferences=[owner_reference(owner)])
        await world.client.create(kinds.CONFIG_MAP, dependent, "default")
    return meta.name(made)


async def until_no_dependents(world: World) -> None:
    async def collected() -> bool:
        return not any(map(meta.owner_references, await world.list(kinds.CONFIG_MAP)))

    await world.until("the dependents are collected", collected)


async def until_recorded(world: World) -> None:
    async def recorded() -> bool:
        return not await world.gone(kinds.CONFIG_MAP, removed_kinds.RECORD, "kube-system")

    await world.until("the owner's kind is recorded", recorded)


@pytest.mark.release
async def test_deleting_a_definition_collects_what_its_objects_owned() -> None:
    async with running() as world:
        name = await owned_by_custom_object(world, 200)
        await world.client.delete(CRDS, name)
        await until_no_dependents(world)


@pytest.mark.release
async def test_the_next_leader_collects_after_a_definition_that_went_between_terms() -> None:
    async with running() as world:
        name = await owned_by_custom_object(world, 3)
        await until_recorded(world)
        await world.end_term()
        await world.client.delete(CRDS, name)
        await world.until("the definition is gone", lambda: world.gone(CRDS, name))
        world.begin_term()
        await until_no_dependents(world)


async def test_owners_of_an_unknown_kind_or_an_unserved_version_are_not_taken_for_gone() -> None:
    async with running() as world:
        name = await owned_by_custom_object(world, 1)
        await until_recorded(world)
        unknown = {"apiVersion": "other.example/v1", "kind": "Thing", "name": "x", "uid": "u"}
        await world.make(kinds.CONFIG_MAP, config_map("foreign", ownerReferences=[unknown]))
        versions = (await world.get(CRDS, name))["spec"]["versions"]
        await world.patch(CRDS, name, {"spec": {"versions": [{**versions[0], "served": False}]}})
        await world.end_term()
        world.begin_term()
        # What is made later is dealt with later: both have been looked at by then.
        await owned_pair(world)
        await world.client.delete(kinds.CONFIG_MAP, "owner", "default")
        await world.until("another one", lambda: world.gone(kinds.CONFIG_MAP, "dependent"))
        assert not await world.gone(kinds.CONFIG_MAP, "foreign")
        assert not await world.gone(kinds.CONFIG_MAP, "dependent-0")


def blocks(name):
    return a.owner(f"ConfigMap/{name}", blockOwnerDeletion=True)


def owners(bench, target):
    return [each["name"] for each in meta.owner_references(bench.get(target))]


@on_bench("garbagecollector")
def test_an_owner_in_another_namespace_is_absent_or_cannot_be_looked_up(bench):
    def complaint(namespace):
        return (
            f"Warning OwnerRefInvalidNamespace: ownerRef [v1/ConfigMap, namespace: {namespace}, "
            f'name: far, uid: {uid}] does not exist in namespace "{namespace}"'
        )

    bench.create(a.config_map("far", namespace="kube-system"), a.config_map("near"), a.node("a"))
    uid = meta.uid(bench.get("ConfigMap/far"))
    bench.create(
        a.config_map("right", blocks("near"), a.owner("Node/node-a")),
        a.meta(a.node("b"), ownerReferences=[a.owner("Node/node-a")]),
    )
    assert bench.asked == bench.told == bench.timers == []
    bench.create(a.config_map("alone", blocks("far")))
    assert bench.asked == ["GET configmaps/far", READS_ORPHANING, "DELETE configmaps/alone"]
    assert bench.told == [complaint("default")]
    bench.create(a.config_map("shared", blocks("near"), blocks("far")))
    assert owners(bench, "ConfigMap/shared") == ["near"]
    bench.create(a.config_map("mistaken", a.owner("Node/node-a", kind="Secret")))
    assert (bench.writes, bench.told) == (["DELETE configmaps/mistaken"], [])

    bench.create(
        a.meta(a.thing("Namespace"), ownerReferences=[blocks("far"), a.owner("Node/node-a")])
    )
    assert bench.told == [complaint("")]
    assert bench.timers == [(30, "REPEATING")]
    for policy in ("Foreground", "Background"):
        bench.delete("ConfigMap/far", policy=policy)
        assert bench.asked == bench.told == []
    bench.delete("Node/node-a")
    assert sorted(bench.writes) == ["DELETE nodes/node-b", "PATCH configmaps/right"]


@on_bench("garbagecollector", concurrent_syncs=1)
def test_an_absent_owner_is_looked_up_once_and_again_for_a_newer_dependent(bench):
    bench.create(a.config_map("top"))
    owner = blocks("top") | {"uid": meta.uid(bench.get("ConfigMap/top"))}
    bench.create(a.config_map("first", owner), a.config_map("second", owner))
    bench.delete("ConfigMap/top")
    assert bench.asked == [
        "GET configmaps/top",
        READS_ORPHANING,
        "DELETE configmaps/first",
        "DELETE configmaps/second",
    ]
    assert not bench.remembers("default/first")
    with bench.refusing("DELETE *", 404):
        bench.create(a.config_map("restored", owner))
        assert bench.asked == ["GET configmaps/top", "DELETE configmaps/restored"]

    with bench.lagging("Secret"):
        bench.create(
            a.meta(a.thing("Secret", "held"), finalizers=a.HOLD),
            a.meta(a.thing("Secret", "lives"), finalizers=["foregroundDeletion"]),
        )
        bench.delete("Secret/held")
        bench.create(*(a.config_map(name, a.owner(f"Secret/{name}")) for name in ("held", "lives")))
        assert bench.asked == ["GET secrets/held", "GET secrets/lives"]


@on_bench("garbagecollector")
def test_a_circle_of_owners_goes_in_foreground_deletion(bench):
    for names in (["c0", "c1"], ["c0", "c1", "c2"]):
        bench.create(*map(a.config_map, names))
        for number, name in enumerate(names):
            references = [blocks(names[number - 1])]
            bench.patch(f"ConfigMap/{name}", metadata={"ownerReferences": references})
        bench.delete("ConfigMap/c0", policy="Foreground")
        assert not bench.all("ConfigMap/c?")


@on_bench("garbagecollector")
def test_an_object_stops_blocking_only_between_two_foreground_deletions(bench):
    for policy in ("Background", "Foreground"):
        bench.create(a.config_map("top"))
        bench.create(a.config_map("middle", blocks("top")))
        bench.create(a.config_map("low", blocks("middle")), a.config_map("idle", blocks("middle")))
        bench.create(a.config_map("leaf", blocks("low"), finalizers=a.HOLD))
        bench.delete("ConfigMap/low", policy="Foreground")
        assert bench.writes == ["DELETE configmaps/leaf"]
        bench.stop()
        references = [blocks("top"), a.owner("ConfigMap/never", uid="0")]
        bench.patch("ConfigMap/middle", metadata={"ownerReferences": references})
        bench.delete("ConfigMap/top", policy=policy)
        bench.start()
        patches = [meta.owner_references(each) for each in bench.sent("PATCH */middle")]
        blocking = [one.get("blockOwnerDeletion") for each in patches[:1] for one in each]
        assert blocking == ([False, None] if policy == "Foreground" else [])
        assert not bench.all("ConfigMap/top")
        bench.patch("ConfigMap/leaf", metadata={"finalizers": None})


@on_bench("garbagecollector")
def test_a_waiting_owner_collects_late_dependents_at_its_next_check(bench):
    bench.create(a.config_map("top"))
    bench.create(a.config_map("middle", blocks("top")))
    bench.create(a.config_map("leaf", blocks("middle"), finalizers=a.HOLD))
    bench.delete("ConfigMap/top", policy="Foreground")
    assert set(bench.writes) == {"DELETE configmaps/middle", "DELETE configmaps/leaf"}
    bench.create(a.config_map("late", blocks("top")))
    assert not bench.asked
    bench.patch("ConfigMap/leaf", metadata={"finalizers": None})
    assert bench.sent("DELETE */late")[0]["propagationPolicy"] == "Background"
    assert not bench.all("ConfigMap/top")


@on_bench("garbagecollector")
def test_pods_are_orphaned_last_and_a_dependent_that_is_gone_is_no_obstacle(bench):
    bench.create(a.config_map("top"))
    bench.create(
        a.pod(ownerReferences=[blocks("top")]),
        a.meta(a.thing("Secret"), ownerReferences=[blocks("top")]),
    )
    with bench.lagging("Secret"):
        bench.delete("Secret")
        bench.delete("ConfigMap/top", policy="Orphan")
        assert bench.writes[:3] == ["PATCH secrets/web", "PATCH pods/p", "PATCH configmaps/top"]
    assert owners(bench, "Pod") == bench.all("ConfigMap/top") == []


@on_bench("garbagecollector")
def test_the_finalizer_for_orphaning_takes_effect_only_at_the_deletion(bench):
    bench.create(a.config_map("top"))
    bench.create(a.config_map("middle", blocks("top"), finalizers=["orphan"]))
    assert not bench.asked
    bench.create(a.config_map("leaf", blocks("middle")))
    bench.delete("ConfigMap/top")
    assert bench.all("ConfigMap/middle") == owners(bench, "ConfigMap/leaf") == []


@on_bench("garbagecollector")
def test_dependents_that_go_or_are_replaced_during_an_orphaning_are_skipped(bench):
    bench.create(a.config_map("top"))
    bench.create(
        *(a.config_map(name, blocks("top")) for name in ("first", "gone", "replaced", "last"))
    )
    bench.create(a.config_map("earlier"))
    bench.delete("ConfigMap/earlier", policy="Orphan")  # The first orphaning reads discovery.
    bench.link.answer_delay = 5
    bench.delete("ConfigMap/top", policy="Orphan")
    bench.link.answer_delay = 0
    bench.delete("ConfigMap/gone")
    bench.delete("ConfigMap/replaced")
    bench.create(a.config_map("replaced"))
    bench.wait(2)
    assert bench.writes[:2] == ["PATCH configmaps/last", "PATCH configmaps/top"]


@on_bench("")
def test_only_the_last_thousand_absent_owners_are_remembered(bench):
    async def look_up():
        lookup = OwnerLookup(bench.context, OwnerGraph(), ServedKinds(bench.context, [kinds.NODE]))
        for number in (*range(1001), 1, 0):
            reference = a.owner(f"Node/n{number}", uid="0")
            assert await lookup.state(reference, a.pod()) is Owner.ABSENT

    with bench.refusing("GET nodes/*", 404):
        bench.step(look_up())
    assert bench.asked[1000:] == ["GET nodes/n1000", "GET nodes/n0"]
