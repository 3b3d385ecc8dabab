"""Who gets a project's status, and what it leaves out."""

import asyncio
import base64

import msgspec
import pytest

from podling.aiokit.concurrency.on_demand import Lazy
from podling.cluster.layout import Layout
from podling.deploy import overview, own_objects
from podling.deploy.model import Domain, ProjectError, Tls
from podling.deploy.releases import release
from podling.deploy.settings import Recipe, Settings
from podling.deploy.status import report
from podling.deploy.users import accounts
from podling.deploy.users.rights import ProjectUser
from podling.diagnosis.local_volumes import LAST_BACKUP, LAST_PROJECT_BACKUP
from podling.kube import kinds
from podling.kube.objects import acme, own_volumes, project_code, volume_switch
from podling.kube.objects.errors import Forbidden, TooManyRequests, Unauthorized
from podling.kube.objects.volume_switch import Switch
from podling.programs.replica.projects.dispatch import ProjectRoutes
from podling.programs.replica.projects.status import AT_ONCE
from tests.podling.deploy import made_projects
from tests.podling.deploy.simulated_projects import service
from tests.podling.deploy.users.granted import granted, signed_in

READER = ProjectUser("shop", "reader")
VALUE = "hunter2-hunter2"


@pytest.fixture
async def cluster(tmp_path):
    """Its client `ci` is a read-only user of the project `shop`."""
    async with granted() as found:
        routes = ProjectRoutes(Layout(tmp_path), found.server.core)
        found.server.core.hooks.paths.attach({project_code.CONTROL: Lazy(lambda: routes.handle)})
        await found.grant(READER, is_read_only=True)
        yield found


async def deploy(cluster, *, is_recorded=True):
    web = service("web", command=["serve", VALUE])
    domains = [Domain("shop.example.com", "web", Tls("tls", is_acme=True))]
    objects = [*made_projects.objects(web, domains=domains)]
    settings = Settings(file={"KEY": VALUE}, recipes={"web": Recipe()})
    made = release.Release(
        1, release.Summary("deploy"), release.SUCCEEDED, objects=objects, settings=settings
    )
    for each in (*objects, *(release.encode("shop", made) if is_recorded else ())):
        if each["kind"] == "Ingress" and "tls" in each["spec"]:
            problem = "shop.example.com belongs to the older Ingress blog/site.\nEdit blog/site."
            each["metadata"]["annotations"][acme.PROBLEM] = problem
        await cluster.admin.create(own_objects.kind_of(each), each)


@pytest.mark.parametrize("is_recorded", [True, False])
async def test_a_read_only_user_gets_no_value_and_no_other_project(cluster, is_recorded):
    assert await report.read(cluster.ci, "shop") is None
    await deploy(cluster, is_recorded=is_recorded)
    settings = {"metadata": {"name": acme.SETTINGS, "namespace": acme.NAMESPACE}}
    await cluster.admin.create(kinds.CONFIG_MAP, settings)
    cluster.now += 600

    body = (await cluster.ci.raw("GET", "/podling/v1/projects/shop/status")).body
    for hidden in (VALUE.encode(), base64.b64encode(VALUE.encode()), b"blog", b"containers"):
        assert hidden not in body
    found = msgspec.json.decode(body, type=report.Report)
    assert found.domains[0].note == "shop.example.com belongs to another project"
    assert "acme-certificate" in [each.cause for each in found.findings]
    assert (found.standing.differences, found.not_checked) == ([], [])
    assert "services are not ready: web" in found.problems

    [listed] = await overview.projects(cluster.ci, "shop")
    assert (listed.name, listed.state) == ("shop", "0 of 1 services ready")
    assert await overview.releases(cluster.ci, "shop") == [listed.release]


async def test_only_the_project_s_volumes_are_shown_with_their_last_backups(cluster):
    await deploy(cluster)
    size = {"storage": "1"}
    for project in ("shop", "blog"):
        spec = {"accessModes": ["ReadWriteOnce"], "capacity": size}
        spec["claimRef"] = {"namespace": project, "name": "data"}
        spec["csi"] = {"driver": own_volumes.SHARED, "volumeHandle": project}
        notes = {LAST_BACKUP: "2027-01-01T00:00:00Z", LAST_PROJECT_BACKUP: "2027-01-02T00:00:00Z"}
        made = {"metadata": {"name": f"of-{project}", "annotations": notes}, "spec": spec}
        await cluster.admin.create(kinds.PERSISTENT_VOLUME, made)
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": size}}
    claim = {"metadata": {"name": "data", "namespace": "shop"}, "spec": spec}
    await cluster.admin.create(kinds.PERSISTENT_VOLUME_CLAIM, claim)

    found = await report.read(cluster.ci, "shop")
    [volume] = found.volumes
    assert (volume.name, volume.copy) == ("data", "not checked")
    assert [volume.last_backup, volume.last_project_backup] == [*notes.values()]
    assert "the copies of volumes" in found.not_checked[-1], "there is no cluster to ask"
    assert not found.is_restoring

    uid = (await cluster.admin.get(kinds.NAMESPACE, "shop"))["metadata"]["uid"]
    switch = Switch(format=1, namespace_uid=uid, claims=[], users={}, clients={}, cron_jobs=[])
    await cluster.admin.patch(kinds.PERSISTENT_VOLUME, "of-shop", volume_switch.patch(switch))
    assert "a restore is switching" in (await report.read(cluster.ci, "shop")).problems[0]


async def test_the_user_of_another_project_and_a_revoked_one_are_refused(cluster):
    token = cluster.token
    await cluster.grant(ProjectUser("blog", "ci"))
    for read in (report.read, report.read_standing):
        with pytest.raises(Forbidden):
            await read(cluster.ci, "shop")
    reader = await signed_in(cluster.server, token)
    await accounts.revoke(cluster.admin, READER)
    with pytest.raises((Forbidden, Unauthorized)):
        await report.read(reader, "shop")


async def test_too_many_requests_at_once_are_refused(cluster):
    asked = (report.read(cluster.ci, "shop") for _ in range(AT_ONCE + 1))
    *_, last = await asyncio.gather(*asked, return_exceptions=True)
    assert isinstance(last, TooManyRequests)
    assert await report.read(cluster.ci, "shop") is None


async def test_a_server_without_the_route_needs_an_upgrade():
    async with granted() as cluster:
        with pytest.raises(ProjectError, match="podling upgrade"):
            await report.read(cluster.admin, "shop")
