"""Decisions that are taken from the one before are as good as those made from scratch."""

from random import Random

import pytest

from podling.controlplane.scheduler.batch import Batch
from podling.controlplane.scheduler.decide import Placement, decide
from podling.controlplane.scheduler.node_info import node_facts
from podling.controlplane.scheduler.plugins import node_resources_fit as fit
from podling.controlplane.scheduler.plugins.pod_topology_spread import ZONE
from podling.controlplane.scheduler.plugins.volume_binding import PodVolumes
from podling.controlplane.scheduler.profiles import Profile
from podling.controlplane.scheduler.snapshot import Cluster
from tests.controlplane.scheduler.objects import a_pod, a_profile, mounts, node
from tests.manifests import an_owner

WEB = an_owner("ReplicaSet")


@pytest.mark.parametrize("strategy", [fit.least_allocated, fit.most_allocated])
@pytest.mark.parametrize(("owner", "zones"), [(None, 0), (WEB, 0), (WEB, 3)])
def test_each_pod_gets_one_of_the_best_nodes(
    strategy: fit.Strategy, owner: dict | None, zones: int
) -> None:
    cluster, rng = Cluster(), Random(3)
    for number in range(9):
        labels = {ZONE: str(number // zones)} if zones else {}
        cluster.set_node(node_facts(node(f"n{number}", labels=labels)))
    profile, batch = a_profile().using(fit.NodeResourcesFit(strategy)), Batch(cluster, rng)
    for number in range(60):
        if number % 13 == 0:
            cluster.remove_pod(f"default/p{number // 4}")
        pod = a_pod(f"p{number}", owner=owner, requests={"cpu": "1", "memory": "2Gi"})
        expected = decide(pod, cluster.snapshot(), profile, rng)
        verdict = batch.decide(pod, profile)
        if isinstance(expected, Placement) and isinstance(verdict, Placement):
            best = [expected.node_name, *(each.facts.name for each in expected.as_good)]
            assert verdict.node_name in best
            cluster.assume(pod, verdict.node_name)
        else:
            assert verdict == expected


def cluster_of(names: str) -> Cluster:
    cluster = Cluster()
    for name in names:
        cluster.set_node(node_facts(node(name)))
    return cluster


@pytest.mark.parametrize("profile", [a_profile(), Profile(())])
def test_replicas_take_the_equally_good_nodes_in_turn_without_a_new_draw(profile) -> None:
    cluster = cluster_of("abcde")
    rng = Random(1)
    batch = Batch(cluster, rng)
    draws = set()
    for name in "vwxyz":
        cluster.assume(a_pod(name), batch.decide(a_pod(name), profile).node_name)
        draws.add(rng.getstate())
    assert [len(each.pods) for each in cluster.snapshot().nodes] == [1] * 5
    assert len(draws) == 1


def test_a_refusal_is_repeated_only_for_a_like_pod_without_claims() -> None:
    batch = Batch(cluster_of("a"), Random(1))
    first, second = (batch.decide(a_pod(name, requests={"cpu": "9"}), a_profile()) for name in "pq")
    assert first is second
    assert batch.decide(a_pod(), a_profile()) == Placement("a", 1)
    pod = a_pod(volumes=mounts("data"))
    assert batch.decide(pod, a_profile(PodVolumes("unbound"))).rejected_by == {"VolumeBinding"}
    assert batch.decide(pod, a_profile()) == Placement("a", 1)
