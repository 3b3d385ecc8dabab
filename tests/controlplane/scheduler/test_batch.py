"""Decisions that are taken from the one before are as good as those made from scratch."""

from random import Random

import pytest

from podling.controlplane.scheduler.batch import Batch
from podling.controlplane.scheduler.decide import Placement, decide
from podling.controlplane.scheduler.node_info import node_facts
from podling.controlplane.scheduler.plugins import node_resources_fit as fit
from podling.controlplane.scheduler.plugins.pod_topology_spread import ZONE
from podling.controlplane.scheduler.snapshot import Cluster
from tests.controlplane.scheduler.objects import a_pod, a_profile, node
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
