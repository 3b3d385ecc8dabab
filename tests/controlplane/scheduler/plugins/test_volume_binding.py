"""Which nodes a pod with claims may have, and that its volumes are bound before it is."""

from typing import Any

import pytest

from podling.controlplane.scheduler.plugins import volume_binding
from podling.controlplane.scheduler.plugins.volume_binding import PodVolumes
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta, volumes
from podling.kube.objects.meta import Object
from tests.controlplane.scheduler.objects import DATA, DELAYED, a_claim, a_node, a_pod, node, pod
from tests.controlplane.scheduler.rig import bound, make, refused, scheduling_with
from tests.manifests import an_owner
from tests.waiting import until

STATIC = {**DELAYED, "metadata": {"name": "static"}, "provisioner": volumes.NO_PROVISIONER}
CLASSES = {"delayed": DELAYED, "static": STATIC}
RESERVED = {"name": "data", "namespace": "default"}


def a_volume(name: str, on: str, class_name: str = "static", **spec: Any) -> Object:
    hostname = {"key": "kubernetes.io/hostname", "operator": "In", "values": [on]}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "1Gi"},
            "local": {"path": "/srv"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [hostname]}]}},
            "storageClassName": class_name,
            **spec,
        },
        "status": {"phase": "Available"},
    }


def prefilter(claim: Object | None, *there: Object) -> PodVolumes:
    by_name = {each["metadata"]["name"]: each for each in there}
    return volume_binding.prefilter(
        a_pod(volumes=DATA),
        lambda _: claim,
        by_name.get,
        lambda _: there,
        CLASSES,
    )


@pytest.mark.parametrize(
    ("claim", "refusal"),
    [
        (None, 'persistentvolumeclaim "data" not found'),
        (a_claim("at-once"), "pod has unbound immediate PersistentVolumeClaims"),
        (
            {**a_claim(volume="gone"), "status": {"phase": "Lost"}},
            'persistentvolumeclaim "data" bound to non-existent persistentvolume "gone"',
        ),
        (a_claim(), ""),
    ],
)
def test_a_pod_waits_for_its_claims(claim: Object | None, refusal: str) -> None:
    assert prefilter(claim).refusal == refusal


@pytest.mark.parametrize(
    ("claim", "there", "reasons"),
    [
        (a_claim(volume="v"), [a_volume("v", "n1")], []),
        (a_claim(volume="v"), [a_volume("v", "n2")], [volume_binding.NODE_CONFLICT]),
        (a_claim(volume="v"), [], [volume_binding.NO_VOLUME]),
        (a_claim("static"), [a_volume("v", "n1")], []),
        (a_claim("static"), [a_volume("v", "n2")], [volume_binding.BIND_CONFLICT]),
        (a_claim("delayed"), [], []),
        (a_claim("delayed", **{volumes.SELECTED_NODE: "n2"}), [], [volume_binding.BIND_CONFLICT]),
        (a_claim(), [a_volume("v", "n2", claimRef=RESERVED)], [volume_binding.BIND_CONFLICT]),
        (
            a_claim("static"),
            [a_volume("v", "n2", claimRef=RESERVED), a_volume("free", "n1")],
            [volume_binding.BIND_CONFLICT],
        ),
        # The claim will never get what is too small for it.
        (a_claim(), [a_volume("v", "n2", claimRef=RESERVED, capacity={"storage": "1Mi"})], []),
    ],
)
def test_a_node_has_to_reach_the_volumes(
    claim: Object, there: list[Object], reasons: list[str]
) -> None:
    assert volume_binding.filter_reasons(prefilter(claim, *there), a_node("n1").facts) == reasons


def test_a_claim_that_a_pod_names_twice_needs_one_volume() -> None:
    twice = a_pod(volumes=[*DATA, {**DATA[0], "name": "again"}])
    claim, volume = a_claim("static"), a_volume("v", "n1")
    found = volume_binding.prefilter(twice, lambda _: claim, {}.get, lambda _: [volume], CLASSES)
    assert volume_binding.filter_reasons(found, a_node("n1").facts) == []


async def provide(client: Client, *free: Object) -> None:
    for volume in free:
        created = await client.create(kinds.PERSISTENT_VOLUME, volume)
        await client.update(
            kinds.PERSISTENT_VOLUME, created | {"status": volume["status"]}, "status"
        )


async def holders(client: Client) -> list[str]:
    """The volumes that are reserved, once there is one."""

    async def reserved() -> list[str]:
        found = (await client.list(kinds.PERSISTENT_VOLUME)).items
        return [meta.name(each) for each in found if each["spec"].get("claimRef")]

    return await until(reserved, "a volume is reserved")


async def complete(client: Client, volume: str) -> None:
    """What the controller does last."""
    annotations = {volumes.BIND_COMPLETED: "yes"}
    patch = {"metadata": {"annotations": annotations}, "spec": {"volumeName": volume}}
    await client.patch(kinds.PERSISTENT_VOLUME_CLAIM, "data", patch, "default")


async def test_pods_that_share_a_claim_follow_its_volume(client: Client) -> None:
    await make(client, STATIC, a_claim("static"), node("n1"), node("n2"))
    await provide(client, a_volume("n1", "n1"), a_volume("n2", "n2"))
    await make(
        client, *(pod(name, volumes=DATA, owner=an_owner("ReplicaSet", "web")) for name in "ab")
    )
    async with scheduling_with(client):
        [chosen] = await holders(client)
        await complete(client, chosen)
        await bound(client, a=chosen, b=chosen)


async def test_a_pod_follows_a_claim_that_gets_its_volume_elsewhere(client: Client) -> None:
    await make(client, STATIC, a_claim("static"), node("n1"), node("n2"), pod("db", volumes=DATA))
    await provide(client, a_volume("planned", "n1"))
    async with scheduling_with(client):
        await holders(client)
        await make(client, a_volume("other", "n2"))
        await complete(client, "other")
        await bound(client, db="n2")


async def test_a_pod_does_not_wait_for_a_volume_that_it_has_lost(client: Client) -> None:
    await make(client, STATIC, a_claim("static"), node("n1"), pod("db", volumes=DATA))
    await provide(client, a_volume("one", "n1"))
    async with scheduling_with(client):
        await holders(client)
        await client.patch(kinds.PERSISTENT_VOLUME, "one", {"spec": {"claimRef": {"name": "x"}}})
        await refused(client, "db", f"0/1 nodes are available: 1 {volume_binding.BIND_CONFLICT}.")


async def test_a_pod_is_bound_after_its_volumes(client: Client) -> None:
    """The test is the controller that binds claims."""
    claims = kinds.PERSISTENT_VOLUME_CLAIM
    async with scheduling_with(client) as informers:
        await make(client, node("n1"), pod("db", volumes=DATA))
        text = '0/1 nodes are available: persistentvolumeclaim "data" not found.'
        await refused(client, "db", text)
        await make(client, DELAYED, a_claim())

        seen = informers.informer(claims)

        def is_selected() -> bool:
            found = seen.get("default/data") or {"metadata": {}}
            return (found["metadata"].get("annotations") or {}).get(volumes.SELECTED_NODE) == "n1"

        await until(is_selected, "the scheduler selects a node")
        claim = await client.get(claims, "data", "default")
        assert "nodeName" not in (await client.get(kinds.POD, "db", "default"))["spec"]
        claim["metadata"]["annotations"][volumes.BIND_COMPLETED] = "yes"
        claim["spec"]["volumeName"] = "made"
        await make(client, a_volume("made", "n1"))
        await client.update(claims, claim)
        await bound(client, db="n1")


def test_a_class_provisions_only_in_its_topologies() -> None:
    def term(**labels: str) -> Object:
        return {"matchLabelExpressions": [{"key": k, "values": [v]} for k, v in labels.items()]}

    limited = DELAYED | {"allowedTopologies": [term(zone="a", rack="1"), term(zone="b")]}
    wanted = volume_binding.PodVolumes(
        unbound=(volume_binding.UnboundClaim(a_claim(), limited, ()),)
    )
    nodes = [a_node(labels={"zone": zone, "rack": rack}) for zone, rack in ("a1", "a2", "b2")]
    assert [bool(volume_binding.plan(wanted, each.facts)) for each in nodes] == [True, False, True]


def test_two_claims_need_two_volumes_and_the_smaller_chooses_first() -> None:
    def plan(*free: Object):
        unbound = (volume_binding.UnboundClaim(each, STATIC, free) for each in (large, small))
        return volume_binding.plan(
            volume_binding.PodVolumes(unbound=tuple(unbound)), a_node().facts
        )

    large, small = a_claim("static"), a_claim("static")
    small["spec"]["resources"]["requests"]["storage"] = "1Mi"
    one, two = a_volume("one", "n1"), a_volume("two", "n1", capacity={"storage": "2Gi"})
    assert plan(one) is None
    assert plan(two, one).static == ((one, small), (two, large))


@pytest.mark.parametrize(
    ("owner", "refusal"),
    [(None, "waiting for ephemeral"), ("other", "PVC default/p-tmp was"), ("uid-p", "")],
)
def test_the_claim_of_an_ephemeral_volume_must_belong_to_the_pod(owner, refusal) -> None:
    claim = a_claim()
    claim["metadata"]["ownerReferences"] = [{"uid": owner, "controller": True}]
    user = a_pod(volumes=[{"name": "tmp", "ephemeral": {"volumeClaimTemplate": {}}}])
    found = volume_binding.prefilter(user, lambda _: owner and claim, {}.get, lambda _: (), CLASSES)
    assert found.refusal.split()[:3] == refusal.split()
