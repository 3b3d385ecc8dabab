"""The scheduler against the simulated API server."""

from typing import Any

import orjson
import pytest

from podling.controlplane.scheduler.configuration.loading import SchedulerConfig
from podling.controlplane.scheduler.plugins.node_resources_fit import (
    NodeResourcesFit,
    most_allocated,
)
from podling.controlplane.scheduler.profiles import (
    EnabledPlugin,
    Listers,
    Profile,
    default_profile,
)
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects.meta import Object
from tests.controlplane.scheduler.objects import expression, node, node_affinity, pod
from tests.controlplane.scheduler.rig import (
    Server,
    bound,
    make,
    refused,
    reported,
    scheduling_with,
    until_pods,
)
from tests.manifests import an_owner


async def test_waiting_pods_are_spread_over_the_nodes(client: Client) -> None:
    await make(client, *(node(f"n{number}") for number in range(3)))
    await make(
        client, *(pod(f"p{number}", owner=an_owner("ReplicaSet", "web")) for number in range(3))
    )
    async with scheduling_with(client):
        await bound(client, p0="", p1="", p2="")
        found = await client.list(kinds.POD, "default")
        assert len({each["spec"]["nodeName"] for each in found.items}) == 3


async def test_a_finished_pod_leaves_its_room(client: Client) -> None:
    await make(client, node("n1", cpu="1"), pod("first", requests={"cpu": "1"}))
    async with scheduling_with(client):
        await bound(client, first="n1")
        await make(client, pod("second", requests={"cpu": "1"}))
        await refused(client, "second", "0/1 nodes are available: 1 Insufficient cpu.")
        done = {"status": {"phase": "Succeeded"}}
        await client.patch(kinds.POD, "first", done, "default", subresource="status")
        await bound(client, second="n1")


async def test_a_pod_is_woken_by_the_pod_that_it_wants_near(client: Client) -> None:
    await make(client, node("n1", labels={"zone": "a"}))
    term = {"labelSelector": {"matchLabels": {"app": "cache"}}, "topologyKey": "zone"}
    rules = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    async with scheduling_with(client):
        await make(client, pod("web", affinity=rules))
        message = "0/1 nodes are available: 1 node(s) didn't match pod affinity rules."
        await refused(client, "web", message)
        await make(client, pod("cache", labels={"app": "cache"}))
        await bound(client, web="n1", cache="n1")


async def test_affinity_follows_the_labels_of_namespaces(client: Client) -> None:
    await make(client, node("n1", labels={"zone": "a"}), pod("cache", nodeName="n1"))
    team = {"team": "shop"}
    term = {"labelSelector": {}, "namespaceSelector": {"matchLabels": team}, "topologyKey": "zone"}
    rules = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    async with scheduling_with(client):
        await make(client, pod("web", affinity=rules))
        message = "0/1 nodes are available: 1 node(s) didn't match pod affinity rules."
        await refused(client, "web", message)
        await client.patch(kinds.NAMESPACE, "default", {"metadata": {"labels": team}})
        await client.patch(kinds.POD, "web", {"metadata": {"labels": {"try": "again"}}}, "default")
        await bound(client, web="n1")


async def test_a_preemptor_whose_node_is_lost_makes_room_on_another(client: Client) -> None:
    core = {"cpu": "1"}
    stuck = pod("stuck", requests=core, nodeName="n1")
    other = pod("other", requests=core, nodeName="n2", priority=1, terminationGracePeriodSeconds=0)
    await make(client, node("n1", cpu="1"), node("n2", cpu="1"), stuck, other)
    async with scheduling_with(client):
        await make(client, pod("high", requests=core, priority=9))
        await reported(client, "Preempted")
        lost = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}
        await client.patch(kinds.NODE, "n1", {"spec": {"taints": [lost]}})
        await bound(client, high="n2")


async def test_many_preemptors_each_get_room_of_their_own(client: Client) -> None:
    """Each preempts one pod, no more, and all are placed where they were nominated."""
    await make(client, *(node(f"n{number}", cpu="2") for number in range(4)))
    lesser = [
        pod(
            f"low{number}",
            requests={"cpu": "1"},
            nodeName=f"n{number // 2}",
            phase="Running",
            terminationGracePeriodSeconds=0,
        )
        for number in range(8)
    ]
    await make(client, *lesser)
    async with scheduling_with(client):
        names = [f"high{number}" for number in range(4)]
        await make(client, *(pod(name, requests={"cpu": "1"}, priority=9) for name in names))
        await bound(client, **dict.fromkeys(names, ""))
        found = await client.list(kinds.POD, "default")
        assert sum(each["metadata"]["name"].startswith("low") for each in found.items) == 4


async def test_a_node_that_evens_out_a_spread_wakes_a_pod_that_it_cannot_take(
    client: Client,
) -> None:
    app = {"app": "x"}
    rule = {"topologyKey": "zone", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    spread = [rule | {"labelSelector": {"matchLabels": app}}]
    nodes = node("n1", labels={"zone": "a"}), node("n2", labels={"zone": "b"}, unschedulable=True)
    waits = pod(labels=app, topologySpreadConstraints=spread)
    await make(client, *nodes, pod("there", labels=app, nodeName="n1"), waits)
    async with scheduling_with(client):
        await reported(client, "FailedScheduling")
        await client.patch(kinds.NODE, "n2", {"metadata": {"labels": {"zone": "a"}}})
        await bound(client, p="n1")


async def test_each_scheduler_name_has_its_own_plugins(client: Client) -> None:
    def profiles(listers: Listers) -> list[Profile]:
        packing = EnabledPlugin(NodeResourcesFit(most_allocated))
        return [default_profile(listers), Profile((packing,), "packing")]

    there = pod("there", requests={"cpu": "1"}, nodeName="n1", phase="Running")
    await make(client, node("n1"), node("n2"), there)
    async with scheduling_with(client, SchedulerConfig(profiles)):
        await make(client, pod("packed", requests={"cpu": "1"}, schedulerName="packing"))
        await bound(client, packed="n1")
        await make(client, pod("spread", requests={"cpu": "1"}))
        await bound(client, spread="n2")


async def test_decisions_do_not_wait_for_bindings_and_never_fill_a_node_twice(
    client: Client,
) -> None:
    await make(client, *(node(f"n{number}", cpu="2") for number in range(2)))
    await make(client, *(pod(f"p{number}", requests={"cpu": "1"}) for number in range(6)))
    async with scheduling_with(client):

        def four_bound(pods: dict[str, Object]) -> bool:
            return sum("nodeName" in each["spec"] for each in pods.values()) == 4

        await until_pods(client, four_bound, "four pods bound")
        waiting = [
            each
            for each in (await client.list(kinds.POD, "default")).items
            if "nodeName" not in each["spec"]
        ]
        for each in waiting:
            await refused(
                client,
                each["metadata"]["name"],
                "0/2 nodes are available: 2 Insufficient cpu.",
            )


async def test_a_binding_that_failed_is_tried_again(client: Client, server: Server) -> None:
    server.before.append(TransportError("connection refused"))
    await make(client, node("n1"), pod("p"))
    async with scheduling_with(client):
        await bound(client, p="n1")
        assert server.bindings == 2
        (message,) = await reported(client, "FailedScheduling")
        assert message == 'running Bind plugin "DefaultBinder": connection refused'


async def test_a_binding_of_unknown_outcome_is_settled_by_what_is_seen(
    client: Client, server: Server
) -> None:
    server.after.append(TransportError("no answer"))
    await make(client, node("n1", cpu="1"), pod("p", requests={"cpu": "1"}))
    async with scheduling_with(client):
        await bound(client, p="n1")
        await make(client, pod("q", requests={"cpu": "1"}))
        await refused(client, "q", "0/1 nodes are available: 1 Insufficient cpu.")


async def test_a_pod_deleted_and_made_again_under_its_name_is_a_new_pod(
    client: Client, server: Server
) -> None:
    await make(client, node("n1", cpu="1"))
    async with scheduling_with(client):
        for _ in range(3):
            await make(client, pod("p", requests={"cpu": "1"}))
            await bound(client, p="n1")
            await client.delete(kinds.POD, "p", "default", grace_period_seconds=0)


async def test_a_pod_is_not_kept_out_by_an_earlier_one_whose_deletion_was_missed(
    client: Client,
) -> None:
    """As after a watch has expired: the new list has another pod under the same name."""
    await make(client, node("n1"))
    async with scheduling_with(client) as informers:
        await informers.wait_synced()
        earlier = pod("db", host_port=5432, nodeName="n1")
        earlier["metadata"]["resourceVersion"] = "1"
        informers.informer(kinds.POD).put(earlier, orjson.dumps(earlier))
        await make(client, pod("db", host_port=5432))
        await bound(client, db="n1")


@pytest.mark.release
async def test_many_pods_are_bound_within_the_bound_of_bindings_in_flight(
    client: Client, server: Server
) -> None:
    await make(client, *(node(f"n{number}", pods="200") for number in range(3)))
    await make(
        client, *(pod(f"p{number}", owner=an_owner("ReplicaSet", "web")) for number in range(150))
    )
    config = SchedulerConfig(bindings_in_flight=4)
    async with scheduling_with(client, config):
        await bound(client, **{f"p{number}": "" for number in range(150)})
    assert server.bindings == 150


WORD = node_affinity("required", {"nodeSelectorTerms": [
    {"matchExpressions": [expression("a", "Gt", "x")]}
]})  # fmt: skip
NO_VALUES = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
    {"topologyKey": "zone", "labelSelector": {"matchExpressions": [expression("a", "In")]}}
]}}  # fmt: skip


@pytest.mark.parametrize(
    ("odd", "message"),
    [
        (
            pod("odd", affinity=WORD),
            "0/1 nodes are available: 1 node(s) didn't match Pod's node affinity/selector.",
        ),
        (
            pod("odd", affinity=NO_VALUES),
            "0/1 nodes are available: parsing pod: values: Invalid value: []: "
            "for 'in', 'notin' operators, values set can't be empty.",
        ),
        (pod("odd", requests={"cpu": "lots"}), "the pod cannot be read: "),
    ],
)
@pytest.mark.parametrize("before", [True, False])
async def test_a_pod_that_cannot_be_read_costs_only_itself(
    client: Client, server: Server, odd: Object, message: str, before: bool
) -> None:
    """Whether it is there when a scheduler begins to lead, or comes later."""
    await make(client, node("n1"))
    if before:
        await server.store(kinds.POD, odd)
    async with scheduling_with(client):
        if not before:
            await server.store(kinds.POD, odd)
        await make(client, pod("plain"))
        await bound(client, plain="n1")
        [said] = await reported(client, "FailedScheduling")
        assert said.startswith(message)


async def test_a_pod_whose_wishes_cannot_be_read_still_takes_its_room(
    client: Client, server: Server
) -> None:
    there = pod("odd", affinity=NO_VALUES, nodeName="n1", requests={"cpu": "1"})
    await make(client, node("n1", cpu="1"))
    await server.store(kinds.POD, there)
    async with scheduling_with(client):
        await make(client, pod("next", requests={"cpu": "1"}))
        await refused(client, "next", "0/1 nodes are available: 1 Insufficient cpu.")


async def test_a_pod_that_cannot_be_decided_about_does_not_stop_the_others(
    client: Client, caplog: pytest.LogCaptureFixture
) -> None:
    class Faulty(NodeResourcesFit):
        def prepare(self, pod: Any, snapshot: Any) -> Any:
            if pod.key == "default/odd":
                raise ZeroDivisionError
            return pod

    config = SchedulerConfig(lambda _: [Profile((EnabledPlugin(Faulty()),))], bindings_in_flight=1)
    await make(client, node("n1"), pod("odd", priority=1), pod("plain"))
    async with scheduling_with(client, config):
        await bound(client, plain="n1")
        await refused(client, "odd", "cannot decide: ZeroDivisionError()")
    assert "cannot schedule default/odd" in caplog.text
