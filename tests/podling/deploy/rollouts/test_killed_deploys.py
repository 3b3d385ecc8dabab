"""If a deploy is killed at any of its writes, the cluster ends up running one complete release."""

import asyncio
import contextlib
import itertools

import pytest

from podling.aiokit.concurrency.tasks import TaskSet
from podling.deploy import own_objects
from podling.deploy.rollouts.failure import DeployFailed
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.deployments import release_labels
from podling.kube.objects import meta
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy.simulated_projects import DATA, Shop, broken, job, service

pytestmark = pytest.mark.ci


class Killed:
    """A transport that hangs forever after a given number of writes, like a killed client."""

    def __init__(self, transport, changes):
        self._transport, self._left = transport, changes
        self.stream = transport.stream
        self.is_dead = asyncio.Event()

    async def request(self, request, *, timeout):
        is_change = request.method != "GET" and "dryRun" not in request.query
        self._left -= is_change and "/leases" not in request.path
        if self._left < 0:
            self.is_dead.set()
            await asyncio.Event().wait()
        return await self._transport.request(request, timeout=timeout)

    def abandon(self):
        self.request = self._refuse

    async def _refuse(self, *_, **__):
        raise asyncio.CancelledError


async def is_killed_after(user, changes, services):
    async def deploy():
        with contextlib.suppress(DeployFailed):
            await Shop(user, Client(link, user_agent="test")).deploy(*services)

    link = Killed(user.client.transport, changes)
    async with TaskSet("test") as tasks:
        ends = tasks.spawn(deploy(), name="deploy"), tasks.spawn(link.is_dead.wait(), name="kill")
        await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        link.abandon()
    return link.is_dead.is_set()


def serving(user):
    """Return the `envFrom` of each service with pods, or None while any rollout is in progress."""
    deployments = user.state.of(kinds.DEPLOYMENT)
    if not all(
        release_labels.is_complete(each) and len(meta.labels(each)) == 2 for each in deployments
    ):
        return None
    running = (each for each in deployments if each["spec"]["replicas"])
    return {meta.name(each): own_objects.container(each)["envFrom"] for each in running}


@pytest.mark.parametrize("step", [3, pytest.param(1, marks=pytest.mark.release)])
@pytest.mark.parametrize("is_good", [False, True])
@simulated()
async def test_a_minute_after_a_deploy_is_killed_all_services_run_the_last_successful_release(
    user, is_good, step
):
    shop = Shop(user)
    first = service("db", claims=DATA), service("web", needs=["db"], replicas=2)
    web = (
        service("web", "2", port=81, needs=["migrate"])
        if is_good
        else broken("web", needs=["migrate"])
    )
    second = service("db", "2", claims=DATA), job(needs=["db"]), web, service("new")
    for changes in itertools.count(0, step):
        await shop.deploy(*first)
        was_killed, at = await is_killed_after(user, changes, second), user.clock()
        await user.until(f"an end after {changes} changes", lambda: serving(user))
        assert user.clock() - at < 60
        previous = (await shop.history()).previous
        wanted = {n: own_objects.container(it)["envFrom"] for n, it in previous.workloads.items()}
        wanted.pop("migrate", None)
        assert serving(user) == wanted
        assert is_good or (
            "new" not in wanted and len(user.state.of(kinds.REPLICA_SET, "web")) == 1
        )
        if not was_killed:
            break
    assert "unfinished" not in (await shop.outcomes()).values()
    assert changes > 10 and ("new" in wanted) == is_good


@simulated()
async def test_forged_rollback_labels_cannot_restore_the_template_of_another_deployment(user):
    shop = Shop(user)
    await shop.deploy(service("web"), service("admin", image="powerful"))
    with pytest.raises(DeployFailed):
        await shop.deploy(broken("web"), service("admin", image="powerful"))
    [other] = user.state.of(kinds.REPLICA_SET, "admin")
    labels = release_labels.PendingRelease(2, meta.labels(other)["pod-template-hash"], 1).labels()
    await user.client.patch(kinds.DEPLOYMENT, "web", {"metadata": {"labels": labels}}, "shop")
    await user.until(
        "the labels", lambda: release_labels.of(*user.state.of(kinds.DEPLOYMENT, "web"))
    )
    await user.until("their end", lambda: serving(user))
    assert (await shop.container("web"))["image"] == "app"
