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
from tests.controlplane.bench import on_bench
from tests.manifests import owner_reference
from tests.twin import objects as a


def cache(kind: Kind, *objects: Object) -> Informer:
    informer = Informer(Source(kind))
    informer.add_index(CONTROLLER_INDEX, by_controller)
    for obj in objects:
        informer.put(obj, orjson.dumps(obj))
    return informer


@on_bench("")
def test_only_an_owner_that_still_exists_adopts(bench) -> None:
    def claim(owner, *pods):
        informer = cache(kinds.POD, *pods)
        return bench.step(claim_children(bench.context.client, kinds.REPLICA_SET, owner, informer))

    bench.create(a.meta(a.replica_set(0), finalizers=a.HOLD), *map(a.pod, "pqr"))
    owner = bench.get("ReplicaSet")
    p, q, r = bench.all("Pod")
    bench.delete("Pod/p")
    [adopted] = claim(owner, p, q)
    assert bench.asked == ["GET replicasets/web", "PATCH pods/p", "PATCH pods/q"]
    assert meta.owner_references(adopted) == [owner_reference(owner)]
    assert claim(owner, a.meta(adopted, labels={})) == []
    assert bench.asked == ["PATCH pods/q"]
    assert not meta.owner_references(bench.get("Pod/q"))
    for outdated in (a.meta(owner, name="gone"), a.meta(owner, uid="earlier")):
        with pytest.raises(NotFound):
            claim(outdated, r)
    bench.delete("ReplicaSet")
    with pytest.raises(NotFound):
        claim(owner, r)
    assert bench.get("Pod/r") == r
