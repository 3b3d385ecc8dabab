"""Garbage collection, running against the real API server."""

import pytest

from podling.controlplane.controllers.housekeeping import removed_kinds
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.custom_resources.definitions import definition
from tests.controlplane.controllers.objects import deployment
from tests.controlplane.controllers.world import World, running
from tests.manifests import owner_reference


def config_map(name: str, **metadata: object) -> Object:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, **metadata}}


def namespace(name: str, **metadata: object) -> Object:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, **metadata}}


async def owned_pair(world: World) -> None:
    owner = await world.client.create(kinds.CONFIG_MAP, config_map("owner"), "default")
    reference = {**owner_reference(owner), "controller": False}
    dependent = config_map("dependent", ownerReferences=[reference])
    await world.client.create(kinds.CONFIG_MAP, dependent, "default")


@pytest.mark.parametrize("policy", ["Background", "Foreground"])
async def test_what_lost_its_owner_is_deleted(policy: str) -> None:
    async with running() as world:
        await owned_pair(world)
        await world.client.delete(kinds.CONFIG_MAP, "owner", "default", propagation_policy=policy)
        await world.until("the dependent", lambda: world.gone(kinds.CONFIG_MAP, "dependent"))
        await world.until("the owner", lambda: world.gone(kinds.CONFIG_MAP, "owner"))


async def test_orphans_stay_without_owner() -> None:
    async with running() as world:
        await owned_pair(world)
        await world.client.delete(kinds.CONFIG_MAP, "owner", "default", propagation_policy="Orphan")
        await world.until("the owner", lambda: world.gone(kinds.CONFIG_MAP, "owner"))
        dependent = await world.get(kinds.CONFIG_MAP, "dependent")
        assert meta.owner_references(dependent) == []


async def test_an_owner_that_never_was_is_found_out() -> None:
    async with running() as world:
        reference = {
            "apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": "never",
        }  # fmt: skip
        dependent = config_map("dependent", ownerReferences=[reference])
        await world.client.create(kinds.CONFIG_MAP, dependent, "default")
        await world.until("it is gone", lambda: world.gone(kinds.CONFIG_MAP, "dependent"))


@pytest.mark.slow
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


async def complaints(world: World, namespace: str = "default") -> list[str]:
    """The messages of the Events about owners in other namespaces."""
    return [
        event["message"]
        for event in await world.list(kinds.EVENT, namespace)
        if (event["type"], event["reason"]) == ("Warning", "OwnerRefInvalidNamespace")
    ]


async def owned_from_afar(world: World, kind: Kind, dependent: Object) -> Object:
    """Make `dependent`, whose owner is a ConfigMap in the namespace `afar`; returns the owner."""
    await world.client.create(kinds.NAMESPACE, namespace("afar"))
    owner = await world.client.create(kinds.CONFIG_MAP, config_map("owner"), "afar")
    references = [*meta.owner_references(dependent), owner_reference(owner)]
    dependent["metadata"]["ownerReferences"] = references
    await world.client.create(kind, dependent, "default" if kind.namespaced else "")
    return owner


@pytest.mark.parametrize("policy", ["Background", "Foreground"])
async def test_a_namespace_never_goes_with_an_object_in_another(policy: str) -> None:
    async with running() as world:
        owner = await owned_from_afar(world, kinds.NAMESPACE, namespace("shared-db"))

        async def reported() -> bool:
            return bool(await complaints(world))

        await world.until("an Event says that the reference is wrong", reported)
        assert await complaints(world) == [
            f"ownerRef [v1/ConfigMap, namespace: , name: owner, uid: {meta.uid(owner)}] "
            'does not exist in namespace ""'
        ]
        await world.client.delete(kinds.CONFIG_MAP, "owner", "afar", propagation_policy=policy)
        # What is made later is dealt with later: the namespace has been looked at by then.
        await owned_pair(world)
        await world.client.delete(kinds.CONFIG_MAP, "owner", "default")
        await world.until("another one", lambda: world.gone(kinds.CONFIG_MAP, "dependent"))
        found = await world.get(kinds.NAMESPACE, "shared-db")
        assert found["status"]["phase"] == "Active"


async def test_an_owner_in_another_namespace_counts_as_absent() -> None:
    async with running() as world:
        owner = await owned_from_afar(world, kinds.CONFIG_MAP, config_map("dependent"))
        await world.until("the dependent", lambda: world.gone(kinds.CONFIG_MAP, "dependent"))
        [message] = await complaints(world)
        assert f"uid: {meta.uid(owner)}] does not exist" in message
        assert not await world.gone(kinds.CONFIG_MAP, "owner", "afar")


async def test_who_has_another_owner_only_loses_the_wrong_reference() -> None:
    async with running() as world:
        right = await world.client.create(kinds.CONFIG_MAP, config_map("right"), "default")
        reference = {**owner_reference(right), "controller": False}
        dependent = config_map("dependent", ownerReferences=[reference])
        await owned_from_afar(world, kinds.CONFIG_MAP, dependent)

        async def right_alone() -> bool:
            found = await world.get(kinds.CONFIG_MAP, "dependent")
            return [one["name"] for one in meta.owner_references(found)] == ["right"]

        await world.until("the wrong reference is gone", right_alone)


@pytest.mark.parametrize("count", [2, 3])
async def test_a_circle_of_owners_goes_in_foreground_deletion(count: int) -> None:
    async with running() as world:
        made = [
            await world.client.create(kinds.CONFIG_MAP, config_map(f"c{number}"), "default")
            for number in range(count)
        ]
        for number, owner in enumerate(made):
            references = {"metadata": {"ownerReferences": [owner_reference(owner)]}}
            await world.patch(kinds.CONFIG_MAP, f"c{(number + 1) % count}", references)
        await world.client.delete(
            kinds.CONFIG_MAP, "c0", "default", propagation_policy="Foreground"
        )

        async def nothing() -> bool:
            left = await world.list(kinds.CONFIG_MAP)
            return [meta.name(one) for one in left] == ["kube-root-ca.crt"]

        await world.until("nothing is left of the circle", nothing)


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


@pytest.mark.slow
async def test_deleting_a_definition_collects_what_its_objects_owned() -> None:
    async with running() as world:
        name = await owned_by_custom_object(world, 200)
        await world.client.delete(CRDS, name)
        await until_no_dependents(world)


@pytest.mark.slow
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
