"""Which nodes a pod with claims may have."""

from typing import Any

import pytest

from podling.controlplane.scheduler.plugins import volume_binding
from podling.controlplane.scheduler.plugins.volume_binding import PodVolumes
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube.objects import meta, volumes
from podling.kube.objects.meta import Object
from tests.controlplane.scheduler.objects import (
    DATA,
    DELAYED,
    a_claim,
    a_node,
    a_pod,
    mounts,
    verdicts,
)
from tests.twin import objects as a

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


def test_a_class_provisions_only_in_its_topologies() -> None:
    def term(**labels: str) -> Object:
        return {"matchLabelExpressions": [{"key": k, "values": [v]} for k, v in labels.items()]}

    limited = DELAYED | {"allowedTopologies": [term(zone="a", rack="1"), term(zone="b"), term()]}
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


def judged(claims, there=(), wanted=None, capacities=None):
    """What speaks against `n1`, or against the pod, for these claims by name."""
    named = {f"default/{name}": a.meta(each, name=name) for name, each in claims.items()}
    user = a_pod(volumes=wanted or mounts(*claims))
    by_name = {meta.name(each): each for each in there}
    found = volume_binding.prefilter(
        user, named.get, by_name.get, lambda _: there, CLASSES, capacities=lambda _: capacities
    )
    return (
        found.refusal or verdicts(volume_binding.VolumeBinding(lambda _: found), user, a_node())[0]
    )


def test_a_missing_claim_is_reported_before_any_other_problem():
    claims = {"old": a.meta(a_claim(), deletionTimestamp="now"), "p-tmp": a_claim()}
    own = [{"name": "tmp", "ephemeral": {}}]
    assert judged(claims) == 'persistentvolumeclaim "old" is being deleted'
    assert judged(claims, wanted=mounts("old", "x")) == 'persistentvolumeclaim "x" not found'
    assert judged({}, wanted=own + mounts("x")) == 'persistentvolumeclaim "x" not found'
    assert (
        judged(claims, wanted=own)
        == "PVC default/p-tmp was not created for pod default/p (pod is not owner)"
    )


def test_a_claim_that_names_its_volume_does_not_wait_for_a_consumer():
    named = a.claim(storageClassName="delayed", volumeName="v")
    assert judged({"data": named}) == "pod has unbound immediate PersistentVolumeClaims"


def test_every_bound_volume_must_be_within_reach():
    claims = {name: a_claim(volume=name) for name in "xy"}
    found = judged(claims, [a_volume("x", "n1"), a_volume("y", "n2")])
    assert found == ["node(s) didn't match PersistentVolume's node affinity"]


def test_a_claim_with_a_selected_node_takes_no_free_volume():
    claim = a_claim(**{volumes.SELECTED_NODE: "n1"})
    found = volume_binding.plan(prefilter(claim, a_volume("v", "n1", "delayed")), a_node().facts)
    assert found == volume_binding.Bindings(static=(), provisioned=(claim,))


AWAY = {"capacity": "9Gi", "nodeTopology": {"matchLabels": {a.HOST: "n2"}}}


@pytest.mark.parametrize(
    ("capacity", "fits"),
    [
        ({"capacity": "1Gi"}, True),
        ({"capacity": "1023Mi"}, False),
        ({}, False),
        ({"capacity": "9Gi", "maximumVolumeSize": "1023Mi"}, False),
        ({"capacity": "1Mi", "maximumVolumeSize": "1Gi"}, True),
        ({"capacity": "9Gi", "nodeTopology": None}, False),
        ({"capacity": "9Gi", "nodeTopology": {"matchLabels": {a.HOST: "n1"}}}, True),
    ],
)
def test_a_new_volume_needs_room_in_the_topology_of_the_node(capacity, fits):
    found = judged({"data": a_claim()}, capacities=[AWAY, {"nodeTopology": {}} | capacity])
    assert found == ([] if fits else ["node(s) did not have enough free storage"])


def test_only_the_claims_that_find_no_volume_need_room():
    free = [a_volume("v", "n1", "delayed")]
    assert judged({"x": a_claim()}, free, capacities=[]) == []
    assert judged({"x": a_claim(), "y": a_claim()}, free, capacities=[]) == [
        volume_binding.NO_SPACE
    ]


def test_a_pod_without_claims_is_not_filtered():
    plugin = volume_binding.VolumeBinding(lambda _: volume_binding.NO_VOLUMES)
    assert plugin.prepare(a_pod(), Snapshot.of([])) is None
