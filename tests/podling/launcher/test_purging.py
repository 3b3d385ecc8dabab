"""A purge removes all that Podling has made, and nothing else."""

import contextlib
import os
import random
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from podling.cluster import ownership
from podling.cluster.layout import FOLDERS, DirectoryError, Layout
from podling.launcher import purging
from podling.launcher.local_cluster import LocalCluster
from tests import abilities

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


def names(root):
    return {str(path.relative_to(root)) for path in root.rglob("*") if not path.is_dir()}


@pytest.mark.parametrize("volumes", [(), ("data/volumes/other/row",)])
def test_kept_volumes_stay_with_their_ids_and_with_nothing_else(tmp_path, volumes):
    layout = Layout.at(tmp_path)
    layout.create()
    write(tmp_path, *volumes, *ownership.FILES, "images.yaml", "data/replica-1/wal", "pki/ca.key")
    purging.purge(layout, print, keep_volumes=True)
    marks = [ownership.KEPT_VOLUMES] if volumes else []
    assert names(tmp_path) == {"user-ids.json", *volumes, *marks}


def test_a_purge_that_must_leave_a_folder_says_so_and_can_be_repeated(tmp_path):
    layout = Layout.at(tmp_path / "c")
    layout.create()
    write(tmp_path, "mine/cat.png", "c/cluster.yaml", "c/logs/a.log")
    (layout.root / "images").symlink_to(tmp_path / "mine")
    said = []
    purging.purge(layout, said.append, keep_volumes=False)
    assert said == [f"kept in {layout.root / 'images'}: mounts, and what this user may not remove"]
    assert names(tmp_path) == {"mine/cat.png", f"c/{ownership.MARK}"}


def test_the_ids_stay_as_long_as_files_that_may_need_them(tmp_path):
    layout = Layout.at(tmp_path / "c")
    layout.create()
    write(layout.root, "user-ids.json")
    (layout.root / "images").symlink_to(tmp_path / "gone")
    purging.purge(layout, print, keep_volumes=False)
    assert layout.user_ids.exists()


@abilities.needs(abilities.PRIVATE_MOUNTS)
def test_a_disk_that_is_mounted_among_the_data_is_not_emptied(tmp_path):
    Layout.at(tmp_path / "c").create()
    write(tmp_path, "mine/thesis", "c/data/disk/a", "c/data/volumes/disk/a", "c/data/other/a")
    program = f"""from {purging.__name__} import *
for keep in True, False:
    purge(Layout.at(Path('c')), print, keep_volumes=keep)"""
    script = 'mount --bind mine c/data/disk && mount --bind mine c/data/volumes/disk && "$@"'
    alone = ["unshare", "--mount", *([] if abilities.MOUNT else ["--map-root-user"])]
    command = [*alone, "sh", "-c", script, "sh", sys.executable, "-c", program]
    assert subprocess.check_output(command, cwd=tmp_path, text=True).count("kept in") == 2
    assert os.listdir(tmp_path / "mine") == ["thesis"]
    assert not (tmp_path / "c/data/other").exists()


def test_without_the_option_nothing_is_purged(tmp_path):
    layout = Layout.at(tmp_path)
    layout.create()
    write(tmp_path, "data/replica-1/wal", "pki/ca.key")
    assert LocalCluster(layout, random.Random(1), print).down(purge=False)
    assert names(tmp_path) >= {"data/replica-1/wal", "pki/ca.key"}


def test_a_long_removal_says_how_many_pods_are_left(tmp_path):
    assert purging.describe_removal(tmp_path) == f"the removal of {tmp_path}"
    write(tmp_path, *(f"node-{n}/runtime/sandboxes/{n}{m}/hosts" for n in "12" for m in "ab"))
    assert purging.describe_removal(tmp_path) == f"the removal of {tmp_path} (pods left: 4)"
    assert purging.describe_removal(tmp_path / "node-1").endswith("(pods left: 2)")
