"""Backups and uploads through the API server's routes, with real files and processes."""

import pytest

from podling.aiokit.concurrency.on_demand import Lazy
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.deploy.backups import saving
from podling.deploy.backups.restoring import Restore
from podling.deploy.backups.upload import Backup, Upload
from podling.deploy.model import ProjectError
from podling.deploy.users import accounts
from podling.deploy.users.rights import ProjectUser
from podling.diagnosis import local_volumes
from podling.kube import kinds
from podling.kube.objects import meta, own_volumes, project_code, volume_retention
from podling.kube.objects.errors import BadRequest, Forbidden, Unauthorized
from podling.kube.objects.project_labels import SETS_PASSWORD
from podling.operate.project_backups import messages
from podling.operate.volumes import restore_uploads
from podling.programs.replica.projects.dispatch import ProjectRoutes
from tests.controlplane.apiserver.admission.project_limits.made import deployment
from tests.podling.cluster.served import CLUSTER
from tests.podling.deploy.users.granted import CI, granted, signed_in
from tests.podling.operate.project_backups.made_files import backup, volume

CLAIM, VOLUME = kinds.PERSISTENT_VOLUME_CLAIM, kinds.PERSISTENT_VOLUME


@pytest.fixture
def layout(tmp_path):
    layout = Layout(tmp_path / "cluster")
    layout.create()
    cluster_file.save(CLUSTER, layout.cluster_file)
    return layout


@pytest.fixture
async def cluster(layout):
    async with granted() as found:
        routes = ProjectRoutes(layout, found.server.core)
        found.server.core.hooks.paths.attach({project_code.CONTROL: Lazy(lambda: routes.handle)})
        yield found


async def add_volume(cluster, name, project="shop", driver=own_volumes.SHARED):
    modes, size = {"accessModes": ["ReadWriteOnce"]}, {"storage": "1"}
    spec = modes | {"resources": {"requests": size}, "volumeName": f"{project}-{name}"}
    metadata = {"name": name, "annotations": {"podling.io/max-pause": "2s"}}
    await cluster.admin.create(CLAIM, {"metadata": metadata, "spec": spec}, project)
    spec = modes | {"capacity": size, "claimRef": {"namespace": project, "name": name}}
    spec["csi"] = own_volumes.source(driver, f"{project}-{name}", "")
    await cluster.admin.create(VOLUME, {"metadata": {"name": f"{project}-{name}"}, "spec": spec})


async def notes(cluster, name):
    return meta.annotations(await cluster.admin.get(VOLUME, name))


@pytest.mark.ci
async def test_a_backup_has_only_its_project_and_becomes_a_retained_volume(
    cluster, layout, tmp_path
):
    await add_volume(cluster, "data")
    await add_volume(cluster, "other", "default")
    (path := tmp_path / "saved").write_bytes(earlier := backup(volume("data")))
    with pytest.raises(ProjectError, match="data cannot be read: its directory is missing"):
        await saving.save(cluster.ci, "shop", path)
    assert path.read_bytes() == earlier and not await notes(cluster, "shop-data")

    (folder := layout.volumes / own_volumes.SHARED / "shop-data").mkdir(parents=True)
    (folder / "file").write_bytes(content := cluster.token.encode() * 999)
    header, size = await saving.save(cluster.ci, "shop", path)
    assert [*header.volumes] == ["data"] and size == path.stat().st_size < len(content)
    assert path.stat().st_mode & 0o777 == 0o600
    assert [*await notes(cluster, "shop-data")] == [local_volumes.LAST_PROJECT_BACKUP]

    await add_volume(cluster, "new")
    with path.open("rb") as file:
        saved, said = Backup.checked(path, file), []
        restore_uploads.write(layout, header.namespace_uid, saved.digest, 0, b"podling")
        made = await Upload(cluster.ci, "shop", saved, said.append).fill({"new": "data"}, ["new"])
    assert (folder.parent / made["new"] / "file").read_bytes() == content
    retention = volume_retention.of(await cluster.admin.get(VOLUME, made["new"]))
    assert retention.claim_annotations == {"podling.io/max-pause": "2s", SETS_PASSWORD: "true"}


async def test_a_backup_replaces_no_other_file_and_omits_no_volume(cluster, tmp_path):
    (path := tmp_path / "notes").write_text("mine")
    with pytest.raises(ProjectError, match="is not a project's backup"):
        await saving.save(cluster.ci, "shop", path)
    await add_volume(cluster, "data", driver="csi.example.com")
    with pytest.raises(BadRequest, match="data is not one of Podling's own"):
        await saving.save(cluster.ci, "shop", tmp_path / "new")
    assert sorted(each.name for each in tmp_path.iterdir()) == ["cluster", "notes"]


@pytest.mark.parametrize(
    ("saved", "chosen", "why"),
    [
        (["data"], [], "the project's volume files; to keep that as it is, add: --volume data"),
        (["data"], ["data", "data=files"], "names a volume twice"),
        (["data", "logs"], ["data", "logs=data"], "names a volume twice"),
        (["data"], ["files"], "the backup has no volume files; it has: data"),
        (["data", "logs"], [], "shop has no volume logs, and its volumes are: data, files"),
    ],
)
async def test_volumes_that_differ_from_the_projects_are_refused(
    cluster, tmp_path, saved, chosen, why
):
    for name in ("data", "files"):
        await add_volume(cluster, name)
    stream = [record for each in saved for record in volume(each)]
    (path := tmp_path / "saved").write_bytes(backup(stream, saved))
    with path.open("rb") as file, pytest.raises((ProjectError, BadRequest), match=why):
        await Restore(cluster.ci, "shop", 1, print).run(Backup.checked(path, file), chosen)


async def test_a_volume_that_an_upgrade_has_replaced_is_not_restored_in_silence(cluster, tmp_path):
    for name in ("data", "data-17"):
        await add_volume(cluster, name)
    mounted = [{"name": "a", "persistentVolumeClaim": {"claimName": "data-17"}}]
    await cluster.admin.create(kinds.DEPLOYMENT, deployment(volumes=mounted), "shop")
    (path := tmp_path / "saved").write_bytes(backup(volume("data")))
    with path.open("rb") as file, pytest.raises(ProjectError, match="add: --volume data=data-17"):
        await Restore(cluster.ci, "shop", 1, print).run(Backup.checked(path, file), [])


async def test_requests_cannot_name_what_is_not_the_projects(cluster):
    await add_volume(cluster, "data", "default")
    for method, path, body in (
        ("POST", "switch", b'{"volumes": ["default-data"]}'),
        ("PUT", "uploads/../../out", b"x"),
    ):
        with pytest.raises(BadRequest):
            await cluster.ci.raw(method, messages.path("shop", path), body=body)
    header = (
        b'{"project":"a","namespace_uid":"","time":0,"volumes":{"data":{"volume":"default-data"}}}'
    )
    await cluster.ci.raw("POST", messages.path("shop", "saved"), body=header)
    assert not await notes(cluster, "default-data")


async def test_no_foreign_read_only_or_revoked_user_reaches_a_route(cluster):
    token, routes = cluster.token, [("GET", ""), ("GET", "switch"), ("DELETE", "uploads")]
    routes += [("POST", each) for each in ("saved", "places", "volumes", "switch")]
    for user, is_read_only in (ProjectUser("blog", "ci"), False), (ProjectUser("shop", "a"), True):
        await cluster.grant(user, is_read_only=is_read_only)
        for method, path in [*routes, ("PUT", f"uploads/{'0' * 32}")]:
            with pytest.raises(Forbidden):
                await cluster.ci.raw(method, messages.path("shop", path))
    await accounts.revoke(cluster.admin, CI)
    with pytest.raises(Unauthorized):
        await (await signed_in(cluster.server, token)).raw("GET", messages.path("shop"))


async def test_a_server_without_a_route_needs_an_upgrade(cluster):
    with pytest.raises(ProjectError, match="podling upgrade"), saving.needing_upgrade():
        await cluster.ci.raw("GET", messages.path("shop", "unknown"))
