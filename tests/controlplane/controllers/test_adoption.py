"""Adoption against the real API server, with a cache that the test fills by hand."""

import orjson
import pytest

from podling.controlplane.controllers.adoption import claim_children
from podling.controlplane.controllers.indexes import CONTROLLER_INDEX, by_controller
from podling.kube import kinds
from podling.kube.control.informer import Informer
from podling.kube.control.reflector import Source
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.objects import deployment, pod, replica_set
from tests.controlplane.controllers.world import World, running
from tests.manifests import owner_reference


def cache(kind: Kind, *objects: Object) -> Informer:
    informer = Informer(Source(kind))
    informer.add_index(CONTROLLER_INDEX, by_controller)
    for obj in objects:
        informer.put(obj, orjson.dumps(obj))
    return informer


async def labelled(world: World, kind: Kind, obj: Object) -> Object:
    obj["metadata"]["labels"] = {"app": "web"}
    return await world.make(kind, obj)


@pytest.mark.parametrize(
    ("kind", "owner", "child_kind", "child"),
    [
        (kinds.DEPLOYMENT, deployment(0), kinds.REPLICA_SET, replica_set("orphan", 0)),
        (kinds.REPLICA_SET, replica_set("r", 0), kinds.POD, pod("orphan", nodeName="")),
    ],
)
async def test_an_owner_that_is_gone_adopts_nothing(
    kind: Kind, owner: Object, child_kind: Kind, child: Object
) -> None:
    async with running() as world:
        await world.end_term()
        orphan = await labelled(world, child_kind, child)
        with pytest.raises(NotFound):
            await claim_children(world.client, kind, owner, cache(child_kind, orphan))
        found = await world.get(child_kind, "orphan")
        assert meta.owner_references(found) == []
        alive = await world.make(kind, owner)
        [adopted] = await claim_children(world.client, kind, alive, cache(child_kind, orphan))
        assert meta.is_controlled_by(adopted, alive)
        world.begin_term()


async def test_what_lies_in_another_namespace_is_nobodys_child() -> None:
    owner = replica_set("r", 0)
    stranger = pod("stranger", owner=owner)
    stranger["metadata"]["namespace"] = "elsewhere"
    assert stranger["metadata"]["ownerReferences"] == [owner_reference(owner)]
    async with running() as world:
        pods = cache(kinds.POD, stranger)
        assert await claim_children(world.client, kinds.REPLICA_SET, owner, pods) == []
