"""Volumes in memory and subPaths, with and without the right to mount."""

import os
import shutil
import tempfile
from dataclasses import replace
from pathlib import Path

import pytest

from podling.node import mount_table
from podling.node.kubelet.volumes import node_mounts
from podling.node.kubelet.volumes.volume_types import NodeDirectories
from podling.node.kubelet.volumes.volumes import Volumes
from tests import abilities
from tests.node.kubelet.builders import UID, container_spec, pod
from tests.node.kubelet.volumes.builders import FACTS, SOURCES, volumes, with_volume
from tests.node.kubelet.volumes.mounting import bind, hung, mode, points, unable_to_mount

MEMORY = {"medium": "Memory"}
SECRET = with_volume(secret={"secretName": "login"})
HARMLESS = os.ST_NOSUID | os.ST_NODEV


def flags(path):
    return os.statvfs(path).f_flag & (HARMLESS | os.ST_RDONLY | os.ST_NOEXEC)


def secretive(root):
    return Volumes(root, NodeDirectories(root / "own", root / "log", secrets_in_memory=True))


@pytest.mark.parametrize("whole_node", [True, False])
def test_without_the_right_to_mount_a_pod_has_one_directory_in_shared_memory(tmp_path, whole_node):
    node = volumes(tmp_path)
    owner = pod(volumes=[{"name": n, "emptyDir": MEMORY} for n in "ab"])
    a, b = (node.directory(UID, name) for name in "ab")
    with unable_to_mount():
        for _ in range(2):
            node.set_up(owner, SOURCES, FACTS)
            shared = a.resolve().parent
            assert (shared, mode(shared), mode(a)) == (b.resolve().parent, 0o700, 0o1777)
            assert shared.match("/dev/shm/podling-*")
            a.chmod(0o700)
            for lose in (b.unlink, b.resolve().rmdir):
                lose()
                node.set_up(owner, SOURCES, FACTS)
                assert (mode(a), mode(b)) == (0o700, 0o1777)
            node_mounts.release_node(tmp_path) if whole_node else node.tear_down(UID)
            assert not shared.exists()


def test_releasing_a_copy_of_a_node_leaves_the_memory_of_the_original(tmp_path):
    node = volumes(tmp_path / "original")
    with unable_to_mount():
        node.set_up(with_volume(emptyDir=MEMORY), SOURCES, FACTS)
        shutil.copytree(tmp_path / "original", tmp_path / "copy", symlinks=True)
        node_mounts.release_node(tmp_path / "copy")
        is_kept = node.directory(UID, "v").exists()
        node.tear_down(UID)
    assert is_kept


def test_the_memory_that_an_earlier_release_has_taken_is_freed(tmp_path):
    shared = Path(tempfile.mkdtemp(prefix="podling-", dir="/dev/shm"))
    (tmp_path / "pods" / UID).mkdir(parents=True)
    (tmp_path / "pods" / UID / "memory").symlink_to(shared)
    node_mounts.release_node(tmp_path)
    assert not shared.exists()


def test_a_container_gets_new_volumes_after_shared_memory_was_cleaned(tmp_path):
    node = volumes(tmp_path)
    owner = pod(volumes=[{"name": n, "emptyDir": MEMORY} for n in "ab"])
    container = {"name": "c", "volumeMounts": [{"name": n, "mountPath": f"/{n}"} for n in "ab"]}
    with unable_to_mount():
        node.set_up(owner, SOURCES, FACTS)
        shutil.rmtree(node.directory(UID, "a").resolve().parent)
        with node.mounts(owner, container, {}) as mounts:
            modes = [mode(Path(each.host_path)) for each in mounts]
        node.tear_down(UID)
    assert modes == [0o1777, 0o1777]


def test_without_the_right_to_mount_secrets_and_sub_paths_stay_on_the_disk(tmp_path):
    node = secretive(tmp_path)
    path = node.directory(UID, "v")
    use = {
        "name": "v",
        "mountPath": "/v",
        "subPath": "password",
        "mountPropagation": "Bidirectional",
    }
    with unable_to_mount():
        for _ in range(2):
            node.set_up(SECRET, SOURCES, FACTS)
            with node.mounts(SECRET, container_spec(volumeMounts=[use]), {}) as (mount,):
                assert Path(mount.host_path).parent.parent == path
            shutil.rmtree(path)
            path.symlink_to(tmp_path / "from-a-run-as-root")


def test_secrets_share_one_harmless_tmpfs_unless_they_are_on_the_disk_already(machine):
    node = secretive(machine)
    other = SECRET | {"metadata": {"uid": "other"}}
    volumes(machine).set_up(SECRET, SOURCES, FACTS)
    for each in (SECRET, other, other):
        node.set_up(each, SOURCES, FACTS)
    assert not node.directory(UID, "v").is_symlink()
    assert node.directory("other", "v").readlink() == machine / "secrets/other/v"
    assert (mode(machine / "secrets"), flags(machine / "secrets")) == (0o750, HARMLESS)
    assert points(machine) == [".", "secrets"]


def test_a_tmpfs_is_as_large_as_the_least_of_its_limits(machine):
    node = volumes(machine)
    path = volumes(machine).directory(UID, "v")
    for own, limit, whole, size in [(1, 2, 3, 1), (3, 2, 4, 2), (0, 0, 3, 3), (0, 0, 0, 0)]:
        owner = with_volume(emptyDir=MEMORY | ({"sizeLimit": f"{own}Mi"} if own else {}))
        owner["spec"]["containers"][0]["resources"] = {"limits": {"memory": f"{limit}Mi"}}
        node.set_up(owner, SOURCES, replace(FACTS, allocatable={"memory": f"{whole}Mi"}))
        total = shutil.disk_usage(path).total
        assert (total == size << 20) if size else (total > 9 << 20)
        assert flags(path) == HARMLESS
        node.tear_down(UID)


def test_what_cannot_be_unmounted_is_reported_and_kept(machine):
    root = machine / "kubelet"
    node = volumes(root)
    node.set_up(with_volume(emptyDir=MEMORY), SOURCES, FACTS)
    (beside := node.directory(UID, "file")).touch()
    with unable_to_mount():
        node.tear_down(UID)
        assert not node_mounts.release_node(root)
        with pytest.raises(PermissionError, match=r"\] mount: "):
            node_mounts.unmount(node.directory(UID, "v"))
    assert beside.exists()
    node.tear_down(UID)
    node_mounts.share(root)
    with unable_to_mount():
        assert not node_mounts.release_node(root)


def test_sharing_adds_no_mount_that_is_not_needed_and_covers_none(machine):
    root = machine / "kubelet"
    for _ in range(2):
        node_mounts.make_in_memory(root / "twice", 0, root)
    node_mounts.share(root)
    (root / "inner").mkdir()
    node_mounts.share(root / "inner")
    bind(machine / "own", machine / "own")
    node_mounts.share(machine / "own")
    assert points(machine) == [".", "kubelet", *["kubelet/twice"] * 2, "own"]
    for path in (root / "twice", machine / "own"):
        assert mount_table.holding(mount_table.read(), path).is_shared
    bind(root, machine / "copy")
    node_mounts.make_in_memory(root / "inner", 0, root)
    node_mounts.unmount(machine / "copy")
    assert points(root / "inner") == ["."]


def test_each_sub_path_is_pinned_at_its_own_place_for_each_start(machine):
    node = volumes(machine)
    owner = with_volume(emptyDir={})
    node.set_up(owner, SOURCES, FACTS)
    volume = node.directory(UID, "v")
    places = machine / f"pods/{UID}/volume-subpaths/app"
    (volume / "file").touch(0o600)
    volume.chmod(0o2750)
    uses = [{"name": "v", "mountPath": f"/{name}", "subPath": name} for name in ("file", "a/b")]
    for _ in range(2):
        with node.mounts(owner, container_spec(volumeMounts=uses), {}) as mounts:
            assert [each.host_path for each in mounts] == [f"{places}/0", f"{places}/1"]
            assert [mode(places / name) for name in ".01"] == [0o755, 0o600, 0o2750]
        assert points(places) == []


def test_a_file_system_that_fails_at_once_does_not_count_as_hung(machine):
    with hung(machine / "dead"):
        pass
    assert node_mounts.abort_hung(machine) == []
    assert points(machine) == [".", "dead"]


@abilities.needs(abilities.CHOWN)
def test_a_name_in_shared_memory_that_another_user_has_taken_is_given_up(tmp_path):
    node = volumes(tmp_path)
    owner = with_volume(emptyDir=MEMORY)
    with unable_to_mount():
        node.set_up(owner, SOURCES, FACTS)
        taken = node.directory(UID, "v").resolve()
        assert taken.match("/dev/shm/podling-*/v")
        os.chown(taken.parent, 4320, -1)
        node.set_up(owner, SOURCES, FACTS)
        used = node.directory(UID, "v").resolve()
        node.tear_down(UID)
    taken.rmdir()
    taken.parent.rmdir()
    assert used != taken
