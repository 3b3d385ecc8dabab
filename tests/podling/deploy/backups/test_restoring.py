"""The switch to restored volumes, on a simulated cluster."""

import asyncio

import pytest

from podling.deploy.backups.restoring import Restore, affected
from podling.deploy.live import CLAIM
from podling.deploy.model import Claim, ProjectError
from podling.deploy.rollouts.project_objects import look
from podling.kube import kinds
from podling.kube.objects import own_volumes, volume_retention, volume_switch, volumes
from podling.operate.project_backups import messages
from tests.podling.deploy.simulated_projects import DATA, job, service
from tests.podling.deploy.simulated_sites import VOLUME, Site, with_disks

FILES = [Claim("files", "/files", is_written=True)]


async def deployed(user, folder):
    site = await Site.deployed(user, folder)
    await Site(user).deploy(  # A project's user may not say how simulated Jobs behave.
        service("db", claims=DATA),
        service("store", claims=FILES, needs=["db"]),
        service("web", needs=["db"], replicas=2),
        service("cache"),
        job(schedule="0 0 1 1 *"),
    )
    return site


async def new_volumes(site, unusable=""):
    """Add what an upload makes. No pod can run with the volume `unusable`."""
    namespace = await site.user.client.get(kinds.NAMESPACE, "shop")
    for name, claim in (await site.listed(CLAIM)).items():
        spec = site.volumes()[claim["spec"]["volumeName"]]["spec"]
        node = own_volumes.node_of(own_volumes.folder(spec["csi"]))
        spec = spec | {"csi": own_volumes.source(own_volumes.LOCAL, f"new-{name}", node)}
        spec["claimRef"] = spec["claimRef"] | {"uid": "none"}
        spec |= {"nodeAffinity": own_volumes.node_affinity("none")} if name == unusable else {}
        metadata = {"name": f"new-{name}", "annotations": {volumes.PROVISIONED_BY: "a"}}
        kept = volume_retention.new(claim, namespace)
        await site.user.client.create(
            VOLUME, volume_retention.recorded({"metadata": metadata, "spec": spec}, kept)
        )
    return {"data": "new-data", "files": "new-files"}


async def bound(site):
    return {name: it["spec"]["volumeName"] for name, it in (await site.listed(CLAIM)).items()}


async def switch(site, wanted):
    restore = Restore(site.client, "shop", 60, site.said.append)
    return await restore.switch(await look(site.client, "shop"), wanted)


@pytest.mark.ci
@with_disks
async def test_a_switch_restarts_the_users_and_clients_and_can_be_undone(user, tmp_path):
    site = await deployed(user, tmp_path)
    await site.client.patch(kinds.DEPLOYMENT, "web", {"spec": {"replicas": 3}}, "shop")
    former, cache, web = await bound(site), site.pods("cache"), site.pods("web")
    live = await look(site.client, "shop")
    assert affected(live, {*former}) == ({"db", "store"}, {"store", "web"})
    restored = await switch(site, wanted := await new_volumes(site))
    assert await bound(site) == wanted
    assert {each.claim: each.former_volume for each in restored} == former
    assert site.pods("cache") == cache and len(site.pods("web") - web) == 3
    await site.until_set_aside(former["data"])
    await site.deleted.undelete("data", former["data"], 60)
    await site.until_served_from(former["data"])


@pytest.mark.ci
@with_disks
async def test_the_cluster_finishes_a_switch_whose_command_is_gone(user, tmp_path):
    site = await deployed(user, tmp_path)
    former, wanted = await bound(site), await new_volumes(site)
    body = b'{"volumes": ["new-data", "new-files"], "clients": ["web"]}'
    await site.client.raw("POST", messages.path("shop", "switch"), body=body)
    has_paused = False
    while volume_switch.of(await user.client.get(VOLUME, "new-data")):
        present = {each["spec"].get("volumeName") for each in user.state.of(CLAIM)}
        assert not (present & {*former.values()} and present & {*wanted.values()})
        has_paused |= user.state.of(kinds.CRON_JOB)[0]["spec"]["suspend"] and not site.pods("web")
        await asyncio.sleep(0.05)
    await user.until("the site runs", lambda: len(site.pods("web")) == 2)
    assert has_paused and await bound(site) == wanted
    assert not (await site.listed(kinds.CRON_JOB))["migrate"]["spec"]["suspend"]


@pytest.mark.ci
@with_disks
async def test_a_service_that_does_not_start_gets_its_former_data_back(user, tmp_path):
    site = await deployed(user, tmp_path)
    former, wanted = await bound(site), await new_volumes(site, unusable="data")
    with pytest.raises(ProjectError, match="db did not start with the restored data"):
        await switch(site, wanted)
    assert await bound(site) == former and user.ready("db-") and user.ready("web-")
