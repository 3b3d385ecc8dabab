"""Projects that a release has deployed go on as they are, on a simulated cluster."""

import json

import pytest

from podling.deploy import checks, overview, own_objects
from podling.deploy.live import Live
from podling.deploy.model import ProjectError
from podling.deploy.reading.folder import Folder, Past
from podling.deploy.releases.history import History
from podling.deploy.releases.release import Summary
from podling.kube import kinds
from podling.kube.objects import limited_reach, pod_state
from podling.kube.objects.project_users import LIMITED
from podling.tools.simulate.cluster.machines import RUNS_FOR
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy.packing.made_projects import write
from tests.podling.deploy.simulated_projects import Shop
from tests.releases import RELEASES
from tests.releases.deployed_folders import CODE, FOLDERS

STORED = RELEASES["fec184f9"]


def ending(objects):
    for each in objects:
        if each["kind"] == "Job":
            each["spec"]["template"]["metadata"]["annotations"] = {RUNS_FOR: "1"}
    return objects


def with_ending(draft):
    ending(draft.release.objects)
    return draft


async def deploy(shop, folder):
    def draft(drafts):
        project = Folder(folder, {}).project(
            past=Past(drafts.history.current.settings, {"data": ""})
        )
        return with_ending(drafts.deploy(project, {str(folder): CODE}, Summary("")))

    await shop.releaser().release(draft)


def stored(kind):
    return ending(json.loads((STORED / "deployed.json").read_text())[kind])


async def run(user, shop, objects):
    for each in objects:
        await user.client.create(own_objects.kind_of(each), each)
    count = sum(it["spec"].get("replicas", 1) for it in objects if "template" in it.get("spec", {}))
    await user.until("all pods", lambda: len(shop.pods()) == count)


@pytest.mark.ci
@pytest.mark.parametrize("kind", FOLDERS)
@simulated()
async def test_redeploying_a_project_without_release_records_keeps_its_pods_and_variables(
    user, kind, tmp_path
):
    shop, folder = Shop(user), write(tmp_path / "shop", FOLDERS[kind])
    objects = stored(kind)
    for each in (it for it in objects if it["kind"] == "Deployment"):
        # Only this annotation makes a deploy replace the pods, as the next test shows.
        each["spec"]["template"]["metadata"].setdefault("annotations", {})[LIMITED] = "true"
    await run(user, shop, objects)
    pods = shop.pods()
    assert [each.release.summary.action for each in await overview.projects(user.client, "")] == [
        "adopted"
    ]

    (folder / ".env").unlink()
    if kind == "compose":
        with pytest.raises(ProjectError, match="POSTGRES_PASSWORD, URL would be lost"):
            await deploy(shop, folder)
        write(folder, FOLDERS[kind])
    await deploy(shop, folder)

    assert shop.pods() == pods
    assert await shop.outcomes() == {1: "succeeded", 2: "succeeded"}
    await shop.rollback(1)
    assert shop.pods() == pods
    await shop.releaser().release(lambda drafts: with_ending(drafts.env({"NEW": "1"}, ())))
    assert checks.asks((await shop.listed(kinds.DEPLOYMENT))["web"])


@pytest.mark.ci
@simulated()
async def test_pods_from_an_older_podling_stay_unrestricted_only_until_the_next_deploy(
    user, tmp_path
):
    async def are_of_earlier_deploy():
        pods = filter(pod_state.is_active, (await shop.listed(kinds.POD)).values())
        return {limited_reach.is_of_earlier_deploy(each, "shop") for each in pods}

    shop = Shop(user)
    await run(user, shop, stored("compose"))
    assert await are_of_earlier_deploy() == {True}
    await deploy(shop, write(tmp_path / "shop", FOLDERS["compose"]))
    assert await are_of_earlier_deploy() == {False}


def test_a_release_record_of_format_1_is_still_read():
    secret, record = json.loads((STORED.parent / "formats/release-1.json").read_text())
    release = History(Live("shop", {kinds.SECRET: [secret], kinds.CONFIG_MAP: [record]})).previous
    summary = release.summary
    assert (release.number, summary.author, summary.commit) == (7, "ann@vm1", "abc")
    assert str(summary.origin) == "the compose file of example.com/ann/shop/docker"
    assert (summary.needs["web"], summary.images["web"]) == (["migrate"], CODE)
    assert list(release.workloads) == ["db", "migrate", "web"]
    assert release.settings.values("web") == {"URL": "postgres://hush@db", "KEY": "set"}
