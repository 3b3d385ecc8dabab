"""History, rollbacks and variables, on a simulated cluster."""

import base64
import contextlib

import pytest

from podling.deploy import overview
from podling.deploy.model import Claim, ProjectError
from podling.deploy.rollouts.failure import DeployFailed
from podling.kube import kinds
from podling.node.images import packed_names
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy.simulated_projects import DATA, Shop, broken, job, service

pytestmark = pytest.mark.ci


async def variables(shop, name):
    [source] = (await shop.container(name))["envFrom"]
    data = (await shop.listed(kinds.SECRET))[source["secretRef"]["name"]]["data"]
    return {key: base64.b64decode(value).decode() for key, value in data.items()}


@simulated()
async def test_a_rollback_restores_all_services_and_runs_no_migration(user):
    shop = Shop(user)
    await shop.deploy(job(), service("web", needs=["migrate"]), service("old"))
    with pytest.raises(ProjectError, match="no earlier release"):
        await shop.rollback()
    with pytest.raises(DeployFailed):
        await shop.deploy(broken("web"))
    await shop.deploy(job("3"), service("web", "3", replicas=2), service("new"))
    migration = shop.pods("migrate")
    with pytest.raises(ProjectError, match="release 2 has never served"):
        await shop.rollback(2)

    assert (await shop.rollback()).summary.action == "rollback to 1"

    deployments = await shop.listed(kinds.DEPLOYMENT)
    assert {name: it["spec"]["replicas"] for name, it in deployments.items()} == {
        "old": 1,
        "web": 2,
    }
    assert await variables(shop, "web") == await variables(shop, "old") == {"V": "1"}
    assert shop.pods("migrate") == migration
    assert any("leaves data alone" in each for each in shop.said)


@simulated()
async def test_a_rollback_deletes_the_job_of_a_failed_migration(user):
    shop = Shop(user)
    await shop.deploy(job(), service("web"))
    with pytest.raises(DeployFailed):
        await shop.deploy(job("2"), service("web"), code=1)
    await shop.rollback(1)
    assert not await shop.listed(kinds.JOB)


@simulated()
async def test_a_rollback_downgrades_a_database_only_with_the_option_downgrade(user):
    shop = Shop(user)
    await shop.deploy(service("db", image="postgres:15", claims=DATA), service("web"))
    await shop.deploy(service("db", "2", image="postgres:16", claims=DATA), service("web", "2"))
    database = shop.pods("db")
    await shop.rollback()
    await shop.env(A="b")
    assert shop.pods("db") == database and await variables(shop, "web") == {"V": "1", "A": "b"}

    await shop.rollback(1, ["db"])
    assert (await shop.container("db"))["image"] == "postgres:15"
    await shop.deploy(service("renamed", image="postgres:16", claims=DATA))
    with pytest.raises(ProjectError, match="--downgrade db"):
        await shop.rollback()


@simulated()
async def test_a_rollback_restores_an_old_built_image_unless_it_holds_a_database(user):
    def services(version):
        image = packed_names.of_built("shop", f"sha256:{version * 64}")
        web = service("web", image=image, claims=[Claim("uploads", "/uploads", True)])
        return web, service("db", image=image, claims=[Claim("db", "/var/lib/mysql", True)])

    shop = Shop(user)
    await shop.deploy(*services("1"))
    await shop.deploy(*services("2"))
    await shop.rollback()
    assert [(await shop.container(each))["image"][-1] for each in ("web", "db")] == ["1", "2"]


@simulated()
async def test_project_env_makes_a_release_whose_values_appear_only_in_secrets(user):
    shop = Shop(user)
    await shop.deploy(service("web"), service("db", image="postgres"))
    database = shop.pods("db")
    await shop.env(PIN="hush-hush")
    assert await variables(shop, "web") == {"V": "1", "PIN": "hush-hush"}
    assert shop.pods("db") == database and "variables added: PIN" in shop.said
    visible = [
        shop.said,
        (await shop.history()).current.objects,
        await shop.listed(kinds.CONFIG_MAP),
    ]
    assert "hush" not in str(visible)
    await shop.env("PIN")
    assert await variables(shop, "web") == {"V": "1"}

    await shop.down()
    assert [each.state for each in await overview.projects(user.client, "")] == ["down"]
    await shop.rollback(2)
    assert await variables(shop, "web") == {"V": "1", "PIN": "hush-hush"}


@simulated()
async def test_the_history_keeps_ten_releases_including_the_last_two_successful_ones(user):
    shop = Shop(user)
    for version in "123":
        await shop.deploy(service(f"web{version}", version))
    for _ in range(10):
        with contextlib.suppress(DeployFailed):
            await shop.deploy(service("web3", "4"), timeout=0.5)
    assert list(await shop.outcomes()) == [2, 3, *range(6, 14)]
    names = [name.rpartition("-")[0] for name in await shop.listed(kinds.SECRET)]
    assert sorted(names) == [*["podling-release"] * 10, "web2-env", "web3-env", "web3-env"]
    await shop.rollback()
    assert await variables(shop, "web2") == {"V": "2"}


@simulated()
async def test_a_rollback_does_not_remove_a_volume_that_a_database_has_gained(user):
    shop = Shop(user)
    await shop.deploy(service("db", image="postgres"), service("web"))
    await shop.deploy(service("db", image="postgres", claims=DATA), service("web", "2"))
    database = shop.pods("db")
    await shop.rollback()
    assert shop.pods("db") == database and await variables(shop, "web") == {"V": "1"}


@simulated()
async def test_project_env_refuses_to_restart_a_database_whose_data_is_not_on_a_volume(user):
    shop = Shop(user)
    await shop.deploy(service("db", image="postgres"))
    await user.client.delete(kinds.CONFIG_MAP, "podling-release-1", "shop")
    with pytest.raises(ProjectError, match="a new pod would empty it"):
        await shop.env(V="2")


@pytest.mark.parametrize("remedy", ["volume", "deletion", "--volumes"])
@simulated()
async def test_deploy_down_refuses_to_delete_a_database_whose_data_is_not_on_a_volume(user, remedy):
    shop = Shop(user)
    await shop.deploy(service("db", image="postgres"), service("web"))
    await user.client.delete(kinds.CONFIG_MAP, "podling-release-1", "shop")
    pods = shop.pods()
    with pytest.raises(ProjectError, match=r"db has no volume.* delete deployment db"):
        await shop.down()
    assert shop.pods() == pods

    if remedy == "volume":
        await shop.deploy(service("db", image="postgres", claims=DATA))
    elif remedy == "deletion":
        await user.client.delete(kinds.DEPLOYMENT, "db", "shop")
    assert await shop.down(with_volumes=remedy == "--volumes")
    assert not await shop.listed(kinds.DEPLOYMENT)
