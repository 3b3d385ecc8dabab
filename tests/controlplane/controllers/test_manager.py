"""Terms of leadership, and which controllers run in them."""

import asyncio
from dataclasses import replace

import pytest

from podling.controlplane.controllers import selection
from podling.controlplane.controllers.manager import ControllerConfig, ControllerManager
from podling.kube import kinds
from podling.tools.simulate.api_server import TOKEN_KEY
from tests.controlplane.bench import Bench, on_bench
from tests.controlplane.controllers.objects import deployment
from tests.controlplane.controllers.world import CONFIG, running
from tests.twin import objects as a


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


class Part:
    def __init__(self, name, log):
        self.name = name
        self.log = log

    async def start(self):
        self.log.append(f"start {self.name}")

    async def stop(self):
        self.log.append(f"stop {self.name}")


@pytest.mark.parametrize("controllers", ["", "serviceaccount-token"])
@on_bench("")
def test_a_standby_only_fills_its_caches_and_a_term_leaves_nothing_behind(bench, controllers):
    async def serve():
        config = replace(bench.config, controllers=controllers, discovery_period=4)
        config = replace(config, service_account_key=TOKEN_KEY)
        manager = ControllerManager(
            config, bench.context, others=lambda: [Part(n, log) for n in "ab"]
        )
        await manager.start()
        await asyncio.sleep(1)
        assert (log, roles) == ([], {"controllers": False})
        assert ("GET serviceaccounts" in bench.asked) == bool(controllers)
        term = asyncio.get_running_loop().create_task(manager.lead())
        await asyncio.sleep(4)
        assert roles == {"controllers": True}
        term.cancel()
        await asyncio.wait([term])
        await manager.stop()

    bench.stop()
    log = []
    roles = bench.clock.activity.roles
    roles.clear()
    with bench.refusing("GET secrets", 500):  # Their key may be away.
        bench.step(serve(), 9)
    assert bench.asked.count("GET /apis") == 1
    assert log == (["start a", "start b", "stop b", "stop a"] if controllers else [])


@on_bench("")
def test_no_controller_acts_before_all_caches_are_filled(bench):
    bench.stop()
    bench.create(a.replica_set(1))
    bench.config = replace(bench.config, controllers="replicaset")
    with bench.refusing("GET pods", 500):
        bench.start()
        assert not bench.writes
    bench.wait(9)
    assert bench.sent("POST pods")


@pytest.mark.parametrize(
    ("controllers", "leaves", "served"),
    [("job", False, True), ("job", True, False), ("", False, False)],
)
def test_a_made_up_node_gets_a_network_only_in_a_whole_cluster(controllers, leaves, served):
    with Bench(controllers, leaves_test_nodes=leaves, node_cidr_mask_size=17).running() as bench:
        bench.create(*a.nodes("abc"))
        assert ("podCIDR" in bench.get("Node")["spec"]) is served
        assert bench.sources == ({"cidrAllocator"} if served else set())


@pytest.mark.parametrize(
    "name",
    [
        "service-cidr-controller",
        "storage-version-migrator-controller",
        "taint-eviction",
        "volumeattributesclass-protection",
    ],
)
def test_an_unknown_name_is_answered_with_the_newer_controllers_too(name):
    with pytest.raises(ValueError, match=rf" {name}(,|$)"):
        selection.enabled("-*")
    assert selection.enabled(name) == {f"{name.removesuffix('-controller')}-controller"}
