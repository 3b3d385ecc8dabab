"""A pod with an identity or a claim is not replaced while it may still run."""

import asyncio

import pytest

from podling.controlplane.controllers import fencing
from podling.kube.kinds import NODE, PERSISTENT_VOLUME_CLAIM, POD, STATEFUL_SET
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import User
from tests.controlplane.controllers.simulated import events, simulated
from tests.twin import objects as a

two_nodes = simulated(nodes=2, max_nodes=2, heartbeat=60)


async def cut_off(user: User) -> tuple[Object, str]:
    """Silence the node of db-0 for longer than any grace period, and return that pod and node."""
    await user.until_condition(POD, "db-0", "Ready")
    pod = user.state.get(POD, "db-0")
    user.machines.stop_kubelet(pod_state.node_name(pod))
    await asyncio.sleep(400)
    assert stays(user, pod) and meta.is_deleting(user.state.get(POD, "db-0"))
    return pod, pod_state.node_name(pod)


def stays(user: User, pod: Object) -> bool:
    return meta.uid(user.state.get(POD, "db-0")) == meta.uid(pod)


@pytest.mark.ci
@pytest.mark.parametrize("grace", [0, pytest.param(30, marks=pytest.mark.release)])
@two_nodes
async def test_a_stateful_set_waits_for_the_word_of_the_node(user: User, grace: int) -> None:
    template = specs.template("db", terminationGracePeriodSeconds=grace)
    await user.create(STATEFUL_SET, "db", specs.workload("db", template=template))
    pod, node = await cut_off(user)
    assert events(user, "db-0", "WaitingForNode")
    user.machines.start_kubelet(node)
    await user.until("it is replaced", lambda: user.ready("db-0") and not stays(user, pod))


@pytest.mark.ci
@two_nodes
async def test_a_bare_pod_with_a_claim_waits_for_the_out_of_service_taint(user: User) -> None:
    await user.create(PERSISTENT_VOLUME_CLAIM, "data", specs.claim())
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    await user.create(POD, "db-0", specs.pod(volumes=[volume]))
    _, node = await cut_off(user)
    fence = {"key": "node.kubernetes.io/out-of-service", "effect": "NoSchedule"}
    await user.change(NODE, node, taints=[fence])
    await user.until_count(POD, "db-0", 0)


@pytest.mark.ci
@two_nodes
async def test_deleting_the_node_object_is_no_proof_while_its_machine_runs(user: User) -> None:
    await user.create(STATEFUL_SET, "db", specs.workload("db"))
    pod, node = await cut_off(user)
    await user.delete(NODE, node)
    await asyncio.sleep(60)
    assert stays(user, pod)
    await user.machines.delete_instance(node)
    await user.until("it is replaced", lambda: user.ready("db-0") and not stays(user, pod))


@pytest.mark.ci
@two_nodes
async def test_the_silence_of_a_node_that_podling_does_not_run_is_no_proof(user: User) -> None:
    status = {
        "nodeInfo": {"containerRuntimeVersion": "containerd://2"},
        "conditions": [{"type": "Ready", "status": "True"}],
    }
    await user.create(NODE, "foreign", status=status)
    for name in ("db", "queue"):  # The second is decided by the remembered answer for the first.
        template = specs.template(name, nodeName="foreign")
        await user.create(STATEFUL_SET, name, specs.workload(name, template=template))
    await user.until_count(POD, "", 2)
    with user.always("both pods stay", lambda: len(user.state.of(POD, "")) == 2):
        await asyncio.sleep(400)
    assert events(user, "db-0", "WaitingForNode") and events(user, "queue-0", "WaitingForNode")


def test_only_a_node_that_is_not_ready_can_be_declared_out_of_service() -> None:
    other = a.taint("NoExecute")
    fence = a.taint("NoSchedule", "node.kubernetes.io/out-of-service")
    assert fencing.is_out_of_service({"spec": {"taints": [other, fence]}})
    for node in ({}, {"spec": {"taints": [other]}}, a.node("a", taints=[fence])):
        assert not fencing.is_out_of_service(node)
        assert not fencing.has_kubelet(node)
    assert fencing.has_kubelet({"status": {"nodeInfo": {"containerRuntimeVersion": "x://1"}}})
