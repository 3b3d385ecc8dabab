"""The modes, groups and mounts that each type of volume ends up with."""

import os
import stat
from pathlib import Path

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.host_paths import Mount
from podling.node.kubelet.containers.references import (
    MissingReferenceError,
    PublishedVolume,
    Sources,
)
from podling.node.kubelet.volumes import ownership, sub_paths
from podling.node.kubelet.volumes.volume_types import NodeDirectories
from podling.node.kubelet.volumes.volumes import Volumes
from tests import abilities
from tests.node.kubelet.builders import UID, container_spec, pod
from tests.node.kubelet.volumes.builders import FACTS, SOURCES, volumes, with_volume
from tests.node.kubelet.volumes.mounting import mode

GROUP = {"securityContext": {"fsGroup": os.getgid()}}
COMMON = (
    "accessModes capacity claimRef mountOptions nodeAffinity persistentVolumeReclaimPolicy "
    "storageClassName volumeAttributesClassName volumeMode"
)


def bound_to(kind, path):
    spec = dict.fromkeys(COMMON.split()) | {kind: {"path": str(path)}}
    return Sources(volumes={"v": {"spec": spec}})


def using(*uses):
    return container_spec(volumeMounts=[{"name": name, "mountPath": path} for name, path in uses])


@pytest.mark.parametrize("grouped", [False, True])
def test_a_volume_gets_upstream_s_mode_once(tmp_path, grouped):
    added = stat.S_ISGID * grouped
    node = volumes(tmp_path / "new")
    rows = {
        "dir": ({"hostPath": {"path": f"{tmp_path}/dir", "type": "DirectoryOrCreate"}}, 0o755),
        "file": ({"hostPath": {"path": f"{tmp_path}/file", "type": "FileOrCreate"}}, 0o644),
        "empty": ({"emptyDir": {}}, 0o777 | added),
        "map": ({"configMap": {"name": "settings"}}, 0o777 | added),
        "secret": ({"secret": {"secretName": "login"}}, 0o1777 | added),
    }
    owner = pod(
        volumes=[{"name": n, **row[0]} for n, row in rows.items()], **GROUP if grouped else {}
    )
    node.set_up(owner, SOURCES, FACTS)
    assert (mode(tmp_path / "new/pods"), mode(node.directory(UID, "."))) == (0o750, 0o755)
    for name, (_, expected) in rows.items():
        path = node.directory(UID, name)
        assert mode(path) == expected, name
        path.chmod(0o700)
        for follow in (True, False):
            os.utime(path, (1, 1), follow_symlinks=follow)
        node.set_up(owner, SOURCES, FACTS)
        assert (mode(path), path.stat().st_mtime, path.lstat().st_mtime) == (0o700, 1, 1), name


@pytest.mark.parametrize("kind", ["local", "hostPath"])
@pytest.mark.parametrize("protected_by", ["", "claim", "node"])
def test_only_a_writable_local_volume_gets_the_fs_group_and_only_once(tmp_path, kind, protected_by):
    disk = tmp_path / "made/disk"
    extra = [Mount(tmp_path / "seen", disk, read_only=protected_by == "node")]
    node = Volumes(tmp_path, NodeDirectories(tmp_path / "a", tmp_path / "b", extra_mounts=extra))
    owner = with_volume(persistentVolumeClaim={"readOnly": protected_by == "claim"})
    owner["spec"] |= GROUP
    node.set_up(owner, bound_to(kind, tmp_path / "seen"), FACTS)
    assert mode(disk) == (0o2775 if (kind, protected_by) == ("local", "") else 0o755)
    disk.chmod(0o700)
    node.set_up(owner, bound_to(kind, tmp_path / "seen"), FACTS)
    assert (mode(disk), mode(node.directory(UID, "."))) == (0o700, 0o755)
    with node.mounts(owner, using(("v", "/v")), {}) as mounts:
        assert mounts == [
            cri.Mount(container_path="/v", host_path=str(disk), readonly=bool(protected_by))
        ]


def test_a_restarted_kubelet_leaves_a_published_volume_that_has_its_group(tmp_path):
    disk = tmp_path / "disk"
    owner = pod(volumes=[{"name": "v", "csi": {}}], **GROUP)
    disk.mkdir()
    for expected in (0o2770, 0o700):
        disk.chmod(0o700)
        sources = Sources(published={"v": PublishedVolume(str(disk), apply_fs_group=True)})
        volumes(tmp_path).set_up(owner, sources, FACTS)
        assert mode(disk) == expected
    assert ownership.has_group(disk, pod())


@abilities.needs(abilities.CHOWN)
def test_a_root_of_another_group_is_a_mismatch_and_owners_stay(tmp_path):
    owner = pod(securityContext={"fsGroup": 0, "fsGroupChangePolicy": "OnRootMismatch"})
    (disk := tmp_path / "disk").mkdir()
    (disk / "link").symlink_to("nowhere")
    for path in (disk, disk / "link"):
        os.lchown(path, 7, 8)
    disk.chmod(0o2777)
    assert not ownership.has_group(disk, owner)
    ownership.apply(disk, owner)
    assert (disk.stat().st_uid, disk.stat().st_gid, (disk / "link").lstat().st_gid) == (7, 0, 8)


@pytest.mark.parametrize(("read_only", "access"), [(False, "mrw"), (True, "r")])
def test_a_block_volume_becomes_a_device_and_keeps_its_mode(machine, read_only, access):
    os.mknod(disk := machine / "disk", stat.S_IFBLK | 0o600)
    owner = with_volume(persistentVolumeClaim={"readOnly": read_only})
    node = volumes(machine)
    owner["spec"] |= GROUP
    node.set_up(owner, bound_to("local", disk), FACTS)
    spec = {"volumeDevices": [{"name": "v", "devicePath": path} for path in "ab"]}
    assert node.devices(owner, spec) == [
        cri.Device(container_path=path, host_path=str(disk), permissions=access) for path in "ab"
    ]
    assert (mode(disk), node.devices(owner, {})) == (0o600, [])


def test_a_pod_s_volumes_can_go_before_its_hosts_file(tmp_path):
    node = volumes(tmp_path)
    hosts = tmp_path / f"pods/{UID}/etc-hosts"
    assert node.hosts_mount(pod(), using(("v", "/v"), ("v", "/etc/hosts")), "") == node.uids() == []
    (mount,) = node.hosts_mount(pod(), using(("v", "/v")), "text")
    assert mount == cri.Mount(container_path="/etc/hosts", host_path=str(hosts))
    assert (mode(hosts), mode(hosts.parent), node.exist(UID)) == (0o644, 0o755, False)
    node.set_up(with_volume(emptyDir={}), SOURCES, FACTS)
    assert (node.exist(UID), hosts.read_text()) == (True, "text")
    for name in ("containers/app", "volume-subpaths/app/0", "claim-mounts/data"):
        (hosts.parent / name).mkdir(parents=True)
    node.tear_down(UID, only_volumes=True)
    assert (node.exist(UID), os.listdir(hosts.parent)) == (False, ["containers"])


def test_only_lasting_volumes_are_named_and_only_projected_ones_get_mount_points(tmp_path):
    listed = [{"name": "e"}, {"name": "p", "projected": {}}]
    owner = pod(volumes=[*listed, {"name": "h", "hostPath": {"path": f"{tmp_path}/h"}}])
    node = volumes(tmp_path)
    spec = using(("e", "/e"), ("p", "/e/p"), ("h", "/e/p/a/b/c"))
    node.set_up(owner, SOURCES, FACTS)
    with node.mounts(owner, spec, {}):
        assert node.directory(UID, "p/a/b/c").is_dir()
        assert os.listdir(node.directory(UID, "e")) == []
    assert (node.lasting(owner, spec), node.lasting(owner, {})) == (
        {"/e/p/a/b/c": f"{tmp_path}/h"},
        {},
    )
    node.set_up(pod(), SOURCES, FACTS)
    with node.mounts(pod(), container_spec(), {}) as mounts:
        assert mounts == []
    with pytest.raises(MissingReferenceError, match='cannot find volume "e"'):
        node.lasting(pod(), spec)


async def test_logs_are_completed_around_a_pod_s_own_mounts_unless_it_has_no_namespace(tmp_path):
    (logs := tmp_path / "log").mkdir()
    node = Volumes(tmp_path / "kubelet", NodeDirectories(tmp_path / "own", logs, hidden=tmp_path))
    owner = pod(volumes=[{"name": "l", "hostPath": {"path": "/var/log"}}, {"name": "e"}])
    spec = using(("l", "/l"), ("e", "/l/pods"))
    own = node.directory(UID, "e")
    await node.prepare(owner, SOURCES, FACTS)
    for pin, paths in ((False, [logs, own]), (True, [logs / "other", own, logs / "containers"])):
        async with node.mounted(owner, spec, {}, pin=pin) as mounts:
            assert [Path(each.host_path) for each in mounts] == paths
    assert sorted(os.listdir(logs / "other")) == ["containers", "pods"]
    spec["volumeMounts"][0]["subPath"] = "mine"
    async with node.mounted(owner, spec, {}) as mounts:
        assert len(mounts) == 2


def test_a_link_that_cannot_be_resolved_is_no_sub_path(tmp_path):
    (tmp_path / "loop").symlink_to("loop")
    with pytest.raises(MissingReferenceError), sub_paths.opened(tmp_path, "loop", create=True):
        pass
