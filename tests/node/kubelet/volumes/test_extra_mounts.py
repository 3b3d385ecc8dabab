"""A node that has files of the machine at other paths."""

from pathlib import Path

import pytest

from podling.node.host_paths import Mount
from podling.node.kubelet.volumes.volume_types import NodeDirectories
from podling.node.kubelet.volumes.volumes import VolumeError, Volumes
from tests.node.kubelet.volumes.builders import FACTS, SOURCES, with_volume


def mounted(root: Path, path: str) -> tuple[Path, bool]:
    mounts = [
        Mount(root / "data", root / "outer"),
        Mount(root / "data/in", root / "inner", read_only=True),
        Mount(root / "keys", root / "cluster/pki"),
    ]
    directories = NodeDirectories(root / "own", root / "log", root / "cluster", extra_mounts=mounts)
    volumes, pod = Volumes(root, directories), with_volume(hostPath={"path": f"{root}/{path}"})
    volumes.set_up(pod, SOURCES, FACTS)
    with volumes.mounts(pod, pod["spec"]["containers"][0], {}) as (mount,):
        return Path(mount.host_path), mount.readonly


@pytest.mark.parametrize(
    ("path", "found", "read_only"),
    [("data/a/", "outer/a", False), ("data/in", "inner", True), ("database", "database", False)],
)
def test_a_host_path_leads_through_the_innermost_mount(tmp_path, path, found, read_only):
    assert mounted(tmp_path, path) == (tmp_path / found, read_only)


def test_nothing_is_created_in_a_read_only_mount(tmp_path):
    with pytest.raises(VolumeError, match="does not exist"):
        mounted(tmp_path, "data/in/new")


def test_a_mount_does_not_reveal_the_clusters_keys(tmp_path):
    with pytest.raises(VolumeError, match="pods may not see"):
        mounted(tmp_path, "keys")
