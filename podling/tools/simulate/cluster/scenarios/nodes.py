"""Scenarios in which nodes fail, are added or removed, or are full."""

import asyncio

from podling.kube import kinds
from podling.kube.client.client import STRATEGIC_MERGE_PATCH
from podling.kube.kinds import DEPLOYMENT, JOB, NODE, POD
from podling.kube.objects import disruption, pod_state
from podling.tools.simulate.cluster.faults import LAG
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.scenarios.apps import rolled_out
from podling.tools.simulate.cluster.user import User

DISRUPTIONS_IGNORED = {
    "rules": [{"action": "Ignore", "onPodConditions": [{"type": disruption.TARGET}]}]
}


async def node_failure(user: User) -> None:
    """Check that pods leave a node that stops responding, and then one whose machine is deleted."""

    async def run_on(node: str) -> None:
        await user.change(NODE, node, unschedulable=False)
        await user.until(
            f"all pods are on {node}",
            lambda: [pod_state.node_name(pod) for pod in user.ready("")] == [node] * 3,
        )
        await user.until_count(POD, "", 3)

    for node in ("node-2", "node-3"):
        await user.change(NODE, node, unschedulable=True)
    await user.until(
        "the cordons are known", lambda: user.state.get(NODE, "node-3")["spec"].get("taints")
    )
    await asyncio.sleep(LAG)  # also to a scheduler on another replica
    await user.create(DEPLOYMENT, "web", specs.workload("web", replicas=2))
    job = specs.job(10_000, backoffLimit=0, podFailurePolicy=DISRUPTIONS_IGNORED)
    await user.create(JOB, "work", job)
    await run_on("node-1")
    user.machines.stop_kubelet("node-1")
    await run_on("node-2")
    await user.machines.delete_instance("node-2")
    await run_on("node-3")
    await user.until_count(NODE, "", 2)
    user.machines.start_kubelet("node-1")
    await user.until_condition(NODE, "node-1", "Ready")


async def node_autoscaling(user: User) -> None:
    """Check that a node is added for a pending pod, and drained once its pods fit elsewhere."""
    await user.create(POD, "never-fits", specs.pod(cpu="100"))
    for number in range(3):
        await user.create(POD, f"large-{number}", specs.pod(cpu="4"))
        await user.until_condition(POD, f"large-{number}", "Ready")
    await user.create(DEPLOYMENT, "web", specs.workload("web", replicas=2))
    await user.create(kinds.POD_DISRUPTION_BUDGET, "web", specs.selecting("web", minAvailable=1))
    await rolled_out(user, "web", 2)
    await user.until_count(NODE, "", 4)
    with user.always("a pod of web is ready", lambda: user.ready("web")):
        await user.delete(POD, "large-0")
        await user.until_count(NODE, "", 3)


async def preemption(user: User) -> None:
    """Check that no node is overcommitted and that a high-priority pod preempts exactly one other.

    Also check that a pod loses its DisruptionTarget condition if it is not deleted afterwards.
    """
    await user.machines.create_instance(autoscaled=False)  # Now no more can be added.
    await user.create(kinds.PRIORITY_CLASS, "high", value=1000)
    low = specs.workload("low", replicas=8, template=specs.template("low", cpu="2"))
    await user.create(kinds.REPLICA_SET, "low", low)
    await user.until_status(kinds.REPLICA_SET, "low", readyReplicas=8)
    await user.create(POD, "high", specs.pod(cpu="2", priorityClassName="high"))
    await user.until_condition(POD, "high", "Ready")
    marked = {"status": {"conditions": [{"type": disruption.TARGET, "status": "True"}]}}
    await user.client.patch(
        POD, "high", marked, "default", content_type=STRATEGIC_MERGE_PATCH, subresource="status"
    )
    await user.until_condition(POD, "high", disruption.TARGET, "False")
    await user.delete(POD, "high")
    await user.until("all pods run again", lambda: len(user.ready("low")) == 8)


async def devices(user: User) -> None:
    """Check that two pods take turns using the only available device."""
    await user.machines.create_instance(autoscaled=False)  # Now no more can be added.
    pool = {"name": "node-1", "generation": 1, "resourceSliceCount": 1}
    offer = {"driver": "gpu.example.com", "nodeName": "node-1", "devices": [{"name": "gpu"}]}
    wanted = {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu"}}]}}
    await user.create(kinds.DEVICE_CLASS, "gpu", {"selectors": []})
    await user.create(kinds.RESOURCE_SLICE, "gpu", offer | {"pool": pool})
    await user.create(kinds.RESOURCE_CLAIM_TEMPLATE, "gpu", {"spec": wanted})
    job = specs.job(completions=2, parallelism=2)
    job["template"]["spec"]["resourceClaims"] = [
        {"name": "gpu", "resourceClaimTemplateName": "gpu"}
    ]
    with user.always("one pod has the device", lambda: len(user.ready("train")) <= 1):
        await user.create(JOB, "train", job)
        await user.until_condition(JOB, "train", "Complete")
    await user.until_count(kinds.RESOURCE_CLAIM, "", 0)
