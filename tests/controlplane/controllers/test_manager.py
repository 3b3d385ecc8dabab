"""Terms of leadership, and which controllers run in them."""

from dataclasses import replace

import pytest

from podling.controlplane.controllers import selection
from podling.controlplane.controllers.manager import ControllerConfig
from podling.kube import kinds
from tests.controlplane.controllers.objects import deployment
from tests.controlplane.controllers.world import CONFIG, running


async def test_what_happened_between_two_terms_is_made_up_for() -> None:
    async with running() as world:
        world.run_pods()
        await world.make(kinds.DEPLOYMENT, deployment(2))
        await world.until_counts("web", availableReplicas=2)
        await world.end_term()
        await world.patch(kinds.DEPLOYMENT, "web", {"spec": {"replicas": 3}})
        world.begin_term()
        await world.until_counts("web", availableReplicas=3)
        await world.end_term()
        await world.client.delete(
            kinds.DEPLOYMENT, "web", "default", propagation_policy="Background"
        )
        world.begin_term()

        async def nothing() -> bool:
            return not await world.list(kinds.POD)

        await world.until("the garbage is collected", nothing)


async def test_a_range_that_cannot_be_cut_is_refused_before_anything_runs() -> None:
    with pytest.raises(ValueError, match="cannot be divided"):
        async with running(ControllerConfig(cluster_cidr="127.9.64.0/28")):
            raise AssertionError("it runs")
    assert CONFIG.node_cidr_mask_size == 24


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ("", set()),
        ("-job", set()),
        ("podgc, job-controller", {"pod-garbage-collector-controller", "job-controller"}),
        ("job,-job-controller", {"job-controller"}),
        ("-job,*", selection.NAMES.keys() - {"job-controller"}),
    ],
)
def test_controllers_are_selected_by_name_or_alias(given: str, expected: set[str]) -> None:
    assert selection.enabled(given) == expected


async def test_a_disabled_controller_watches_nothing() -> None:
    async with running(replace(CONFIG, controllers="serviceaccount")) as world:
        assert world.informers.informer(kinds.NAMESPACE).synced
        assert not world.informers.informer(kinds.DEPLOYMENT).synced


def test_the_short_names_are_those_of_kube_controller_manager() -> None:
    aliases = """bootstrapsigner csrsigning cloud-node clusterrole-aggregation cronjob daemonset
        deployment disruption endpoint endpointslice endpointslicemirroring ephemeral-volume
        garbagecollector horizontalpodautoscaling job namespace nodelifecycle attachdetach
        persistentvolume-binder persistentvolume-expander pv-protection pvc-protection podgc
        replicaset replicationcontroller resource-claim-controller resourcequota service
        serviceaccount serviceaccount-token statefulset"""
    assert len(selection.enabled(",".join(aliases.split()))) == len(aliases.split())
    with pytest.raises(ValueError, match=r'"jobs" is not in the list .* job, namespace'):
        selection.enabled("jobs")
