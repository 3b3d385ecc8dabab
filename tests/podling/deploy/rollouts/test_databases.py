"""A release that changes PostgreSQL's version or password, on a simulated cluster."""

import pytest

from podling.deploy.model import Claim, File, Mount, ProjectError, Service
from podling.deploy.rollouts import databases
from podling.deploy.rollouts.failure import DeployFailed
from podling.deploy.settings import Recipe
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.project_labels import SETS_PASSWORD
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy.simulated_projects import DATA, Shop, broken, service

PASSWORD = "POSTGRES_PASSWORD"


def db(image="postgres:15", password="one", claim="pg"):
    claims = [Claim(claim, "/var/lib/postgresql/data", is_written=True)]
    return Service("db", image, recipe=Recipe(files=[{PASSWORD: password}]), claims=claims)


async def sets_password(shop, name="db"):
    pods = (await shop.listed(kinds.POD)).values()
    (pod,) = (it for it in pods if meta.name(it).startswith(name) and not meta.is_deleting(it))
    return "postStart" in pod["spec"]["containers"][0].get("lifecycle", {})


@pytest.mark.parametrize(
    ("image", "version"),
    [
        ("postgres:17", "17"),
        ("example.com:5000/library/postgres:16.4-alpine3.20@sha256:12", "16"),
        ("postgis/postgis:15-3.4", "15"),
        ("pgvector/pgvector:0.8.0-pg17", "17"),
        ("timescale/timescaledb:latest-pg16", "16"),
        ("postgres", ""),
        ("postgres:9.6", ""),
        ("postgres:alpine", ""),
        ("shop/postgres:2026", ""),
        ("shop/my-postgres:12", ""),
    ],
)
def test_the_major_version_in_a_tag(image, version):
    assert databases.version_in_name(image) == version


@pytest.mark.ci
@simulated()
async def test_another_major_version_is_refused_before_anything_changes(user):
    shop = Shop(user)
    await shop.deploy(db(), service("web", replicas=2))
    pods, running = shop.pods(), await shop.running()
    with pytest.raises(
        ProjectError, match=r"is PostgreSQL 18, .* of PostgreSQL 15 in the volume pg"
    ):
        await shop.deploy(db("postgres:18"), service("web", "2"))
    assert (shop.pods(), await shop.running()) == (pods, running)
    assert await shop.outcomes() == {1: "succeeded"}
    said = "\n".join(shop.said)
    assert "pg-18:/var/lib/postgresql, and repeat this deploy with --scale web=0." in said
    assert "  podling project scale --context far shop web=2\n" in said

    await shop.deploy(db("postgres:15.8"), service("web"))
    await shop.deploy(db("postgres:18", claim="pg-18"), service("web"))
    assert not await sets_password(shop)


@pytest.mark.ci
@simulated()
async def test_a_database_sets_its_password_from_the_first_change_on_also_on_the_way_back(user):
    shop = Shop(user)
    uploads = service("web", claims=DATA)
    await shop.deploy(db(), uploads)
    assert not await sets_password(shop)
    with pytest.raises(DeployFailed):
        await shop.deploy(db(password="two"), uploads, broken("worker", needs=["db"]))
    assert await sets_password(shop)
    assert "lifecycle" not in await shop.container("db")

    notes = {"metadata": {"annotations": {SETS_PASSWORD: "true"}}}
    await user.client.patch(kinds.PERSISTENT_VOLUME_CLAIM, "data", notes, "shop")
    await shop.deploy(db(), service("web", "2", claims=DATA))
    assert not await sets_password(shop, "web")


@simulated()
async def test_a_password_that_changed_while_the_project_was_down_is_set(user):
    shop = Shop(user)
    await shop.deploy(db())
    await shop.down()
    await shop.deploy(db(password="two"))
    assert await sets_password(shop)


@simulated()
async def test_a_changed_password_file_counts_and_another_changed_file_does_not(user):
    def with_files(password, other):
        made = db()
        made.recipe = Recipe(literals={f"{PASSWORD}_FILE": "/run/secrets/db"})
        files = {"/run/secrets/db": password, "/run/secrets/other": other}
        made.mounts = [Mount(path, {"": File(content)}) for path, content in files.items()]
        return made

    shop = Shop(user)
    await shop.deploy(with_files(b"one", b"a"))
    await shop.deploy(with_files(b"one", b"b"))
    assert not await sets_password(shop)
    await shop.deploy(with_files(b"two", b"b"))
    assert await sets_password(shop)


@simulated()
async def test_an_emptied_password_is_refused(user):
    shop = Shop(user)
    await shop.deploy(db())
    with pytest.raises(ProjectError, match="db would get an empty POSTGRES_PASSWORD"):
        await shop.deploy(db(password=""))
    assert await shop.outcomes() == {1: "succeeded"}


@simulated()
async def test_a_rollback_restores_the_password_of_a_database_that_keeps_its_image(user):
    shop = Shop(user)
    await shop.deploy(db("postgres:15.1"))
    first = (await shop.container("db"))["envFrom"]
    await shop.deploy(db("postgres:15.2", "two"))
    back = await shop.rollback()
    container = await shop.container("db")
    assert (container["image"], container["envFrom"]) == ("postgres:15.2", first)
    assert back.settings.values("db") == {PASSWORD: "one"}
