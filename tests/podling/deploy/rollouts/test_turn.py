"""One deploy at a time changes a project."""

import asyncio
import contextlib

import pytest

from podling.aiokit.system.ids import random_uuid
from podling.aiokit.timing.clock import system_wall_clock
from podling.deploy import own_objects
from podling.deploy.rollouts.project_objects import ProjectObjects
from podling.deploy.rollouts.turn import LEASE_SECONDS, NoTurn, Turn
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.tools.simulate.api_link import ApiLink
from tests.lean_api import LeanApiServer
from tests.virtual_time import in_virtual_time


class Deploy:
    def __init__(self, api, project="shop"):
        self.link, self.said = ApiLink(api), []
        self.client = Client(self.link, user_agent="test")
        self.turn = Turn(self.client, project, system_wall_clock)
        self.objects = ProjectObjects(self.client, project, self.turn, str)

    def taken(self, seconds=60):
        return self.turn.taken(seconds, self.said.append)


@contextlib.asynccontextmanager
async def server():
    async with LeanApiServer(system_wall_clock, random_uuid) as api:
        for name in ("shop", "blog"):
            await Client(api, user_agent="test").create(
                kinds.NAMESPACE, {"metadata": {"name": name}}
            )
        yield api


@in_virtual_time
async def test_deploys_that_begin_together_run_one_after_another_and_leave_no_lease():
    steps = []

    async def run(deploy):
        async with deploy.taken(180):
            steps.append("begin")
            await asyncio.sleep(2 * LEASE_SECONDS)
            steps.append("end")

    async with server() as api:
        deploys = [Deploy(api) for _ in range(3)]
        await asyncio.gather(*map(run, deploys))
        assert steps == ["begin", "end"] * 3
        assert not (await deploys[0].client.list(kinds.LEASE)).items


@in_virtual_time
async def test_a_deploy_gives_up_waiting_and_another_project_does_not_wait():
    async with server() as api, (first := Deploy(api)).taken():
        async with (blog := Deploy(api, "blog")).taken():
            assert not blog.said
        with pytest.raises(NoTurn, match=r"of shop \(process \d+ on .*\) is still running"):
            async with (second := Deploy(api)).taken(1):
                pass
        (said,) = second.said
        assert said.startswith("waiting for another deploy of shop")
        await first.turn.confirm()


@in_virtual_time
async def test_a_deploy_outlasts_a_long_outage_if_no_other_one_comes():
    async with server() as api, (deploy := Deploy(api)).taken():
        deploy.link.down = True
        await asyncio.sleep(4 * LEASE_SECONDS)
        deploy.link.down = False
        await deploy.turn.confirm()


@in_virtual_time
async def test_a_silent_deploy_is_outwaited_and_changes_nothing_when_it_returns():
    async def assert_changes_nothing():
        with pytest.raises(NoTurn, match="has taken shop over"):
            await silent.objects.patch(kinds.DEPLOYMENT, "web", {})
        with pytest.raises(NoTurn):
            await silent.objects.delete(own_objects.own(kinds.SECRET, "shop", "a"))

    now = asyncio.get_running_loop().time
    async with server() as api, contextlib.AsyncExitStack() as held:
        silent, second = Deploy(api), Deploy(api)
        await held.enter_async_context(silent.taken())
        silent.link.down, began = True, now()
        async with second.taken(1):
            assert LEASE_SECONDS <= now() - began <= LEASE_SECONDS + 1
            silent.link.down = False
            await assert_changes_nothing()
            await held.aclose()
            await second.turn.confirm()
        await assert_changes_nothing()
