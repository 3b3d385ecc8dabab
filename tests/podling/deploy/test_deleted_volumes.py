"""A project's volume outlasts the deletion of its claim, on a simulated cluster."""

import asyncio

import pytest

from podling.deploy.live import CLAIM
from podling.deploy.model import ProjectError
from podling.kube import kinds
from podling.kube.objects import meta, volume_retention
from podling.kube.objects.errors import BadRequest, NotFound
from podling.tools.simulate.cluster.scenarios import specs
from tests.podling.deploy.simulated_projects import DATA, service
from tests.podling.deploy.simulated_sites import VOLUME, Site, with_disks


@pytest.mark.ci
@with_disks
async def test_a_release_that_would_stop_the_pods_of_a_claim_being_deleted_is_refused(
    user, tmp_path
):
    site = await Site.deployed(user, tmp_path)
    volume, database = await site.volume(), site.pods("db")
    annotations = {"podling.io/copy-interval": "5m"}
    await user.client.patch(CLAIM, "data", {"metadata": {"annotations": annotations}}, "shop")
    await site.client.delete(CLAIM, "data", "shop")

    for change in (
        lambda: site.deploy(service("db", "2", claims=DATA), service("web")),
        lambda: site.deploy(service("db", claims=DATA, replicas=0), service("web")),
        lambda: site.deploy(service("web")),
        lambda: site.env(A="b"),
        site.down,
    ):
        with pytest.raises(ProjectError, match="podling volume undelete shop/data"):
            await change()
    await site.deploy(service("db", claims=DATA), service("web", "2"))
    assert site.pods("db") == database
    with pytest.raises(BadRequest, match="only when its pods have stopped"):
        await site.deleted.discard("data", "")

    others = site.pods("web")
    await site.deleted.undelete("data", "", 60)
    await site.until_served_from(volume)
    assert site.pods("web") == others
    assert annotations.items() <= meta.annotations((await site.listed(CLAIM))["data"]).items()
    await site.deploy(service("db", "2", claims=DATA), service("web"))
    await site.until_served_from(volume)


@pytest.mark.ci
@with_disks
async def test_undelete_swaps_a_claim_s_new_empty_volume_for_its_deleted_one(user, tmp_path):
    site = await Site.deployed(user, tmp_path)
    first = await site.lose_the_claim()
    await site.deploy(service("db", "2", claims=DATA))
    second = await site.volume()
    assert second != first
    assert any("starts empty" in each and "undelete shop/data" in each for each in site.said)

    await site.deleted.undelete("data", "", 60)
    await site.until_served_from(first)
    await site.until_set_aside(second)  # The claim of that name is now another one.
    await site.lose_the_claim()
    with pytest.raises(ProjectError, match=f"--volume: {second} until .*, {first} until"):
        await site.deleted.discard("data", "")
    await site.deleted.discard("data", second)
    await user.until("it is erased", lambda: [*site.volumes()] == [first])
    with pytest.raises(
        ProjectError, match="shop has no deleted volume 'other'; it has these: data"
    ):
        await site.deleted.undelete("other", "", 60)


@with_disks
async def test_the_volume_of_a_deleted_claim_is_erased_after_a_week(user, tmp_path):
    site = await Site.deployed(user, tmp_path)
    volume = await site.lose_the_claim()
    await site.down()
    until = volume_retention.of(site.volumes()[volume]).until
    assert until - user.clock() == pytest.approx(7 * 86400, abs=60)
    await user.client.delete(VOLUME, volume)

    soon = volume_retention.Retention(format=1, until=user.clock() + 100)
    stored = await user.client.get(VOLUME, volume)
    await user.client.update(VOLUME, volume_retention.recorded(stored, soon))
    await asyncio.sleep(90)
    assert volume in site.volumes()
    await user.until("it is erased", lambda: not site.volumes())


@pytest.mark.ci
@with_disks
async def test_only_an_administrator_can_undelete_a_volume_of_a_deleted_namespace(user, tmp_path):
    site = await Site.deployed(user, tmp_path)
    volume = await site.volume()
    await user.client.delete(VOLUME, volume)
    await user.delete(kinds.NAMESPACE, "shop")
    await site.until_set_aside(volume)

    later = await Site.granted(user)
    with pytest.raises(ProjectError, match="use an administrator's kubeconfig"):
        await later.deleted.undelete("data", volume, 60)
    for action in ("undelete", "discard"):
        with pytest.raises(NotFound):
            await later.client.raw("POST", f"/podling/v1/projects/shop/volumes/{volume}/{action}")
    await user.delete(kinds.NAMESPACE, "shop")

    admin = Site(user)
    await admin.deleted.undelete("data", "", 60)
    await admin.deploy(service("db", claims=DATA))
    await admin.until_served_from(volume)


@with_disks
async def test_deploy_down_with_volumes_erases_current_volumes_but_not_those_deleted_earlier(
    user, tmp_path
):
    site = await Site.deployed(user, tmp_path)
    first = await site.lose_the_claim()
    await site.deploy(service("db", "2", claims=DATA))
    with pytest.raises(BadRequest, match="still has the volume"):
        path = f"/podling/v1/projects/shop/volumes/{await site.volume()}/discard"
        await site.client.raw("POST", path)

    await site.down(with_volumes=True)

    await user.until("it is erased", lambda: [*site.volumes()] == [first])
    assert any("podling volume discard shop/data" in each for each in site.said)


@with_disks
async def test_the_volume_of_a_deleted_claim_outside_any_project_is_erased_at_once(user):
    await user.create(CLAIM, "data", specs.claim())
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    await user.create(kinds.POD, "db", specs.template("db", volumes=volumes)["spec"])
    await user.until("the pod runs", lambda: user.ready("db"))
    await user.delete(kinds.POD, "db")
    await user.delete(CLAIM, "data")
    await user.until("it is erased", lambda: not user.state.of(VOLUME))
