"""What the feed of findings says when it cannot check everything."""

import asyncio
import contextlib
import json

import pytest

from podling.kube.client import kubeconfig
from podling.kube.objects import conditions
from podling.tools.ui import session
from podling.tools.ui.views.cluster.findings_feed import FindingsFeed
from tests.e2e.web_pods import web

pytestmark = pytest.mark.e2e


@contextlib.asynccontextmanager
async def followed(config, layout=None):
    async with (
        asyncio.timeout(90),
        session.opened(kubeconfig.load(config), layout) as opened_session,
        contextlib.aclosing(FindingsFeed(opened_session).follow({})) as pictures,
    ):
        yield pictures


@pytest.mark.ci
async def test_a_user_who_may_list_only_some_kinds_is_told_which_are_missing(podling_api):
    podling_api.apply(*web())
    grant = "--clusterrole=view", "--serviceaccount=default:default"
    podling_api.kubectl("create", "clusterrolebinding", "viewer", *grant)
    async with followed(podling_api.kubeconfig_for("default")) as pictures:
        picture = await anext(pictures)
    assert (picture["tone"], picture["findings"]) == ("idle", [])
    [reason] = picture["notChecked"]
    assert "persistentvolumes" in reason
    assert "pods" not in reason


@pytest.mark.release
async def test_a_user_who_may_not_read_logs_gets_the_finding_without_them(podling_api):
    podling_api.pods.fail(logs="private\n")
    podling_api.apply(web()[0])
    rights = "--verb=list,watch", "--resource=*.*"
    podling_api.kubectl("create", "clusterrole", "lister", *rights)
    grant = "--clusterrole=lister", "--serviceaccount=default:default"
    podling_api.kubectl("create", "clusterrolebinding", "lister", *grant)
    async with followed(podling_api.kubeconfig_for("default")) as pictures:
        picture = await anext(each async for each in pictures if each["findings"])
    assert "private" not in json.dumps(picture)
    assert "forbidden" in picture["notChecked"][0]


@pytest.mark.release
async def test_a_cluster_that_stops_responding_is_no_longer_called_well(podling_api):
    async with followed(podling_api.kubeconfig) as pictures:
        assert (await anext(pictures))["tone"] == "good"
        identifier = podling_api.directory.name.removeprefix("fork-")
        podling_api._parent.api.control("DELETE", f"forks/{identifier}")
        assert (await anext(pictures))["headline"] == "Applications: not checked"


@pytest.mark.release
@pytest.mark.podling(fresh=True, replicas=1, nodes=1, timings="upstream")
async def test_a_dead_node_is_noticed_while_the_api_calls_it_ready(podling_cluster):
    async with followed(podling_cluster.kubeconfig) as pictures:
        await anext(each async for each in pictures if each["tone"] == "good")
        podling_cluster.chaos.kill("node-1")
        await anext(each async for each in pictures if "1 node down" in each["headline"])
    node = podling_cluster.get("node/node-1")
    assert conditions.status_of(node, "Ready") == "True"


@pytest.mark.release
@pytest.mark.podling(fresh=True, replicas=3, nodes=1)
async def test_the_headline_is_not_checked_within_seconds_of_losing_the_quorum(podling_cluster):
    loop, layout = asyncio.get_running_loop(), podling_cluster.launcher.layout
    async with followed(podling_cluster.kubeconfig, layout) as pictures:
        await anext(each async for each in pictures if each["tone"] == "good")
        podling_cluster.chaos.pause("replica-1")
        podling_cluster.chaos.pause("replica-2")
        began = loop.time()
        await anext(each async for each in pictures if "not checked" in each["headline"])
        assert loop.time() - began < 12
        podling_cluster.chaos.resume("replica-1")
        podling_cluster.chaos.resume("replica-2")
        await anext(each async for each in pictures if each["tone"] == "good")
