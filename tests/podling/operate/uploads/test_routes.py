"""The API server's routes for a project show its user nothing of other projects."""

import copy

import msgspec
import pytest

from podling.aiokit.concurrency.on_demand import Lazy
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import Layout
from podling.kube import kinds
from podling.kube.objects import meta, project_code, volume_retention
from podling.kube.objects.errors import NotFound
from podling.kube.objects.volume_retention import Retention
from podling.operate.uploads.upload_service import UploadService
from podling.programs.replica.projects.dispatch import ProjectRoutes
from tests.podling.deploy.users.granted import granted
from tests.podling.operate.uploads.made_uploads import Laptop

SHOP = "/podling/v1/projects/shop"


@pytest.fixture
def layout(tmp_path):
    layout = Layout(tmp_path / "cluster")
    layout.image_store.mkdir(parents=True)
    return layout


@pytest.fixture
async def cluster(layout):
    async with granted() as found:
        routes = ProjectRoutes(layout, found.server.core)
        found.server.core.hooks.paths.attach({project_code.CONTROL: Lazy(lambda: routes.handle)})
        yield found


async def add_deleted_volume(cluster, name, namespace, namespace_uid):
    claim = {"namespace": namespace, "name": "data", "uid": "gone"}
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1"},
        "claimRef": claim,
        "hostPath": {"path": "/unused"},
        "persistentVolumeReclaimPolicy": "Delete",
    }
    volume = {"metadata": {"name": name}, "spec": spec}
    retention = Retention(format=1, namespace_uid=namespace_uid, until=cluster.now + 60)
    await cluster.admin.create(
        kinds.PERSISTENT_VOLUME, volume_retention.recorded(volume, retention)
    )


async def listed(client):
    answer = await client.raw("GET", f"{SHOP}/volumes")
    return sorted(each["name"] for each in msgspec.json.decode(answer.body))


async def test_a_project_user_cannot_see_deleted_volumes_of_an_earlier_namespace_of_the_same_name(
    cluster,
):
    uid = meta.uid(await cluster.admin.get(kinds.NAMESPACE, "shop"))
    await add_deleted_volume(cluster, "own", "shop", uid)
    await add_deleted_volume(cluster, "of-earlier-shop", "shop", "earlier")
    await add_deleted_volume(cluster, "of-blog", "blog", uid)

    assert await listed(cluster.ci) == ["own"]
    assert await listed(cluster.admin) == ["of-earlier-shop", "own"]
    for name in ("of-earlier-shop", "of-blog"):
        for action in ("undelete", "discard"):
            with pytest.raises(NotFound):
                await cluster.ci.raw("POST", f"{SHOP}/volumes/{name}/{action}")


async def test_a_project_user_cannot_get_the_code_of_another_project_by_naming_its_digest(
    cluster, layout, tmp_path
):
    laptop, blog = (
        Laptop(tmp_path),
        UploadService(layout, "blog", system_wall_clock, sees_all=False),
    )
    of_blog = laptop.offer("blog")
    while missing := blog.offer(of_blog).missing:
        for each in missing:
            blog.write(each.blob, each.offset, laptop.content(each))
    offer = copy.replace(of_blog, name=of_blog.name.replace("/blog@", "/shop@"))

    async def must_upload(client):
        answer = await client.raw("POST", f"{SHOP}/images", body=msgspec.json.encode(offer))
        return bool(msgspec.json.decode(answer.body)["missing"])

    assert await must_upload(cluster.ci)
    assert not await must_upload(cluster.admin)
