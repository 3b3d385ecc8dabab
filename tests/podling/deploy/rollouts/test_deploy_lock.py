"""One deploy at a time changes a project."""

import asyncio
import contextlib

import pytest

from podling.aiokit.system.ids import random_uuid
from podling.aiokit.timing.clock import system_wall_clock
from podling.deploy import own_objects
from podling.deploy.rollouts.deploy_lock import LEASE_SECONDS, DeployLock, LockNotHeld
from podling.deploy.rollouts.project_objects import ProjectObjects
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.tools.simulate.api_link import ApiLink
from tests.lean_api import LeanApiServer
from tests.virtual_time import in_virtual_time


class Deploy:
    def __init__(self, api, project="shop"):
        self.link, self.said = ApiLink(api), []
        self.client = Client(self.link, user_agent="test")
        self.lock = DeployLock(self.client, project, system_wall_clock)
        self.objects = ProjectObjects(self.client, project, self.lock, str)

    def acquired(self, seconds=60):
        return self.lock.acquired(seconds, self.said.append)


@contextlib.asynccontextmanager
async def server():
    async with LeanApiServer(system_wall_clock, random_uuid) as api:
        for name in ("shop", "blog"):
            await Client(api, user_agent="test").create(
                kinds.NAMESPACE, {"metadata": {"name": name}}
            )
        yield api


@in_virtual_time
async def test_concurrent_deploys_of_one_project_run_one_after_another():
    steps = []

    async def run(deploy):
        async with deploy.acquired(180):
            steps.append("begin")
            await asyncio.sleep(2 * LEASE_SECONDS)
            steps.append("end")

    async with server() as api:
        deploys = [Deploy(api) for _ in range(3)]
        await asyncio.gather(*map(run, deploys))
        assert steps == ["begin", "end"] * 3
        assert not (await deploys[0].client.list(kinds.LEASE)).items


@in_virtual_time
async def test_a_deploy_times_out_waiting_for_the_lock_of_its_own_project_only():
    async with server() as api, (first := Deploy(api)).acquired():
        async with (blog := Deploy(api, "blog")).acquired():
            assert not blog.said
        with pytest.raises(LockNotHeld, match=r"of shop \(process \d+ on .*\) is still running"):
            async with (second := Deploy(api)).acquired(1):
                pass
        (said,) = second.said
        assert said.startswith("waiting for another deploy of shop")
        await first.lock.renew()


@in_virtual_time
async def test_a_deploy_keeps_its_lock_through_an_api_outage_if_no_other_deploy_takes_it():
    async with server() as api, (deploy := Deploy(api)).acquired():
        deploy.link.down = True
        await asyncio.sleep(4 * LEASE_SECONDS)
        deploy.link.down = False
        await deploy.lock.renew()


@in_virtual_time
async def test_a_deploy_whose_expired_lock_was_taken_over_can_change_nothing():
    async def assert_changes_nothing():
        with pytest.raises(LockNotHeld, match="has taken shop over"):
            await silent.objects.patch(kinds.DEPLOYMENT, "web", {})
        with pytest.raises(LockNotHeld):
            await silent.objects.delete(own_objects.own(kinds.SECRET, "shop", "a"))

    now = asyncio.get_running_loop().time
    async with server() as api, contextlib.AsyncExitStack() as held:
        silent, second = Deploy(api), Deploy(api)
        await held.enter_async_context(silent.acquired())
        silent.link.down, began = True, now()
        async with second.acquired(1):
            assert LEASE_SECONDS <= now() - began <= LEASE_SECONDS + 1
            silent.link.down = False
            await assert_changes_nothing()
            await held.aclose()
            await second.lock.renew()
        await assert_changes_nothing()
