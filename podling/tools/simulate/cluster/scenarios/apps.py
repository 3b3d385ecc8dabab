"""Scenarios for Deployments, DaemonSets and the HorizontalPodAutoscaler."""

from podling.kube import kinds
from podling.kube.kinds import DAEMON_SET, DEPLOYMENT, POD
from podling.kube.objects import meta
from podling.tools.simulate.cluster.metrics import LOAD
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import User


async def rolled_out(user: User, name: str, count: int) -> None:
    """Wait as `kubectl rollout status` does for a Deployment."""
    await user.until_status(
        DEPLOYMENT, name, replicas=count, updatedReplicas=count, availableReplicas=count
    )


async def deployments(user: User) -> None:
    """Roll a Deployment behind a Service forward and back, evict within a budget, scale and
    recreate.
    """
    await user.create(DEPLOYMENT, "web", specs.workload("web", replicas=4, revisionHistoryLimit=1))
    await rolled_out(user, "web", 4)
    await user.create(kinds.SERVICE, "web", {"selector": {"app": "web"}, "ports": [{"port": 80}]})
    await user.until_count(kinds.ENDPOINT_SLICE, "web", 1)
    with user.always("three pods of web are ready", lambda: len(user.ready("web")) >= 3):
        for image in ("app:2", "app:1"):
            await user.change(DEPLOYMENT, "web", template=specs.template("web", image))
            await rolled_out(user, "web", 4)
        budget = specs.selecting("web", maxUnavailable=1)
        await user.create(kinds.POD_DISRUPTION_BUDGET, "web", budget)
        for pod in user.ready("web")[:2]:
            await user.evict(meta.name(pod))
    await user.until("the evicted pods are replaced", lambda: len(user.ready("web")) == 4)
    recreate = {"type": "Recreate", "rollingUpdate": None}
    await user.change(DEPLOYMENT, "web", replicas=2, strategy=recreate)
    await rolled_out(user, "web", 2)

    def images() -> set[str]:
        return {pod["spec"]["containers"][0]["image"] for pod in user.ready("web")}

    with user.always("one version runs at a time", lambda: len(images()) <= 1):
        await user.change(DEPLOYMENT, "web", template=specs.template("web", "app:3"))
        await rolled_out(user, "web", 2)


async def daemon_sets(user: User) -> None:
    """Roll out a DaemonSet without and with surge, then add a node and taint it."""

    async def runs_on(count: int) -> None:
        await user.until_status(
            DAEMON_SET, "agent", updatedNumberScheduled=count, numberAvailable=count
        )
        await user.until_count(POD, "agent", count)

    await user.create(DAEMON_SET, "agent", specs.workload("agent", revisionHistoryLimit=1))
    await runs_on(3)
    with user.always("two agents are ready", lambda: len(user.ready("agent")) >= 2):
        await user.change(DAEMON_SET, "agent", template=specs.template("agent", "app:2"))
        await runs_on(3)
    with user.always("three agents are ready", lambda: len(user.ready("agent")) >= 3):
        surge = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
        template = specs.template("agent", "app:3")
        await user.change(DAEMON_SET, "agent", template=template, updateStrategy=surge)
        await runs_on(3)
    node = await user.machines.create_instance(autoscaled=False)
    await runs_on(4)
    await user.change(kinds.NODE, node, taints=[{"key": "reserved", "effect": "NoExecute"}])
    await runs_on(3)


async def autoscaling(user: User) -> None:
    """Check that the autoscaler scales a Deployment up and down with its load."""
    await user.create(kinds.CONFIG_MAP, LOAD, data={"millicores": "1000"})
    await user.create(DEPLOYMENT, "shop", specs.workload("shop"))
    scaler = specs.autoscaler("shop", behavior={"scaleDown": {"stabilizationWindowSeconds": 30}})
    await user.create(kinds.HORIZONTAL_POD_AUTOSCALER, "shop", scaler)
    await rolled_out(user, "shop", 4)
    await user.client.patch(kinds.CONFIG_MAP, LOAD, {"data": {"millicores": "40"}}, "default")
    await rolled_out(user, "shop", 1)
