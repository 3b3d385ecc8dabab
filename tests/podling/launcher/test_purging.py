"""A purge removes all that Podling has made, and nothing else."""

import contextlib
import random
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest

from podling.cluster.layout import FOLDERS, DirectoryError, Layout
from podling.launcher.local_cluster import LocalCluster

RELEASES = sorted(Path(__file__).parents[2].glob("releases/*/cluster.tar.gz"))
USERS_FILES = """
    cluster.yaml kubeconfig machines.json clock.json backups.json user-ids.json service service.env
    restoring service/main.go data/thesis images/cat.png logs/app.log pki/ca.crt run/app.lock
    run/faults.json data/volumes/postgres/PG_VERSION data/node-1/kubelet/config.yaml
""".split()  # noqa: SIM905


def purge(root, **options):
    return LocalCluster(Layout.at(root), random.Random(1), print).down(purge=True, **options)


def write(root, *names):
    for name in names:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text("mine: true\n")


def content(root):
    return {path: path.is_file() and path.read_bytes() for path in root.rglob("*")}


@pytest.mark.parametrize("folders", [(), ("run",), FOLDERS])
@pytest.mark.parametrize("name", USERS_FILES)
def test_a_directory_with_a_users_file_is_neither_purged_nor_taken_over(tmp_path, folders, name):
    for folder in folders:
        (tmp_path / folder).mkdir(0o700)
    write(tmp_path, name)
    before = content(tmp_path)
    with pytest.raises(DirectoryError) if folders else contextlib.suppress(DirectoryError):
        assert not purge(tmp_path)
    with pytest.raises(DirectoryError, match=f"such as {tmp_path / name.split('/')[0]}"):
        Layout.at(tmp_path).create()
    assert content(tmp_path) == before


def test_all_of_the_names_together_prove_nothing(tmp_path):
    write(tmp_path, *set(USERS_FILES) - {"service"})
    before = content(tmp_path)
    with pytest.raises(DirectoryError):
        purge(tmp_path)
    assert content(tmp_path) == before


def test_a_copy_of_a_clusters_settings_proves_nothing_about_the_files_beside_it(tmp_path):
    with tarfile.open(RELEASES[0]) as archive:
        (tmp_path / "cluster.yaml").write_bytes(archive.extractfile("./cluster.yaml").read())
    write(tmp_path, "pki/ca.crt", "data/thesis")
    before = content(tmp_path)
    assert not purge(tmp_path)
    assert content(tmp_path) == before


def test_what_was_there_before_the_cluster_outlives_it(tmp_path):
    write(tmp_path, "images.yaml", "removed/letter", ".env.new", ".kubeconfig.new", "backups/one")
    before = content(tmp_path)
    Layout.at(tmp_path).create()
    write(tmp_path, "cluster.yaml", ".cluster.yaml.a1b2c3d4.new", "data/replica-1/member.json")
    Layout.at(tmp_path).create()
    assert purge(tmp_path)
    assert content(tmp_path) == before


@pytest.mark.parametrize("lost", ["", "run", "run pki", "run data", "pki data logs"])
@pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.parent.name)
def test_the_cluster_of_each_release_is_purged_also_without_some_parts(tmp_path, release, lost):
    subprocess.run(["tar", "xzf", release, "--exclude=shim", "-C", tmp_path], check=True)
    for name in lost.split():
        shutil.rmtree(tmp_path / name)
    assert purge(tmp_path)
    assert not tmp_path.exists()


def test_the_empty_folders_of_an_interrupted_start_are_purged(tmp_path):
    for name in FOLDERS:
        (tmp_path / name).mkdir(0o700)
    assert purge(tmp_path)
    assert not tmp_path.exists()


def test_a_second_purge_removes_the_volumes_that_the_first_one_kept(tmp_path):
    Layout.at(tmp_path).create()
    write(tmp_path, "data/volumes/shared.podling.io/pvc-1/row")
    assert purge(tmp_path, keep_volumes=True)
    assert (tmp_path / "data/volumes/shared.podling.io/pvc-1/row").exists()
    assert purge(tmp_path)
    assert not tmp_path.exists()


def test_a_second_purge_removes_the_images_that_needed_lost_subordinate_ids(tmp_path):
    ranges = "[[100000, 65536]]"
    (tmp_path / "user-ids.json").write_text(f'{{"version": 1, "uids": {ranges}, "gids": {ranges}}}')
    write(tmp_path, "images/layers/abc/etc/passwd")
    assert purge(tmp_path)
    assert not tmp_path.exists()


def test_purge_removes_a_tree_of_any_depth_and_follows_no_link(tmp_path: Path) -> None:
    layout = Layout.at(tmp_path / "c")
    layout.create()
    (tmp_path / "mine").mkdir(0o500)
    subprocess.run(["mkdir", "-p", layout.volumes / ("a/" * 1200)], check=True)
    (layout.volumes / ("a/" * 1200) / "link").symlink_to(tmp_path / "mine")
    purge(layout.root)
    assert not layout.root.exists()
    assert (tmp_path / "mine").stat().st_mode & 0o777 == 0o500
