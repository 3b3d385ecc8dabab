"""What CSI drivers need of the kubelet's directory: paths, propagation, and being left alone."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from podling.node import mount_table
from podling.node.isolation_levels import Feature
from podling.node.kubelet.containers import unsupported_fields
from podling.node.kubelet.containers.references import MissingReferenceError
from podling.node.kubelet.volumes import node_mounts
from podling.node.kubelet.volumes.kubelet_directory import CSI_VOLUMES
from tests.node.kubelet.builders import UID
from tests.node.kubelet.volumes.builders import with_volume
from tests.node.kubelet.volumes.mounting import bind, hung, points
from tests.node.kubelet.volumes.node_volumes import BOTH_WAYS, node, start


def test_the_standard_path_leads_into_the_nodes_own_directory(tmp_path):
    source = {"path": "/var/lib/kubelet/plugins/disk/", "type": "Directory"}
    with pytest.raises(MissingReferenceError, match="is not a Directory"):
        start(node(tmp_path), with_volume(hostPath=source))
    found = start(node(tmp_path), with_volume(hostPath=source | {"type": "DirectoryOrCreate"}))
    assert found == tmp_path / "kubelet/plugins/disk"
    assert found.is_dir()


def test_a_symlink_does_not_lead_from_there_to_the_clusters_keys(tmp_path):
    volumes, pod = node(tmp_path), with_volume(hostPath={"path": "/var/lib/kubelet/mine"})
    (tmp_path / "pki").mkdir()
    mine = start(volumes, pod)
    mine.rmdir()
    mine.symlink_to("../pki")
    for set_up in (False, True):
        with pytest.raises(MissingReferenceError, match="pods may not see"):
            start(volumes, pod, set_up=set_up)


def test_the_directory_is_shared_once_when_needed_and_keeps_its_mounts(machine):
    volumes, root = node(machine), machine / "kubelet"
    (start(volumes, with_volume(emptyDir={"medium": "Memory"})) / "file").write_text("kept")
    node_mounts.secrets_directory(root / "pods" / UID)
    before = points(root)
    assert before == [f"pods/{UID}/volumes/v", "secrets"]
    driver = with_volume(BOTH_WAYS, hostPath={"path": "/var/lib/kubelet/pods"})
    driver["metadata"]["uid"] = "driver"
    for _ in range(2):
        start(node(machine), driver)
        assert points(root) == [".", *before]
    assert mount_table.holding(mount_table.read(), root).is_shared
    assert not mount_table.holding(mount_table.read(), machine).is_shared
    assert (volumes.directory(UID, "v") / "file").read_text() == "kept"
    volumes.tear_down(UID)
    assert volumes.uids() == ["driver"]
    assert node_mounts.release_node(root)
    assert points(root) == []


@pytest.mark.parametrize(("path", "named"), [("/var/lib/kubelet/pods", False), ("/mnt", True)])
def test_only_other_paths_need_a_shared_root_mount(path, named):
    pod = with_volume(BOTH_WAYS, hostPath={"path": path})
    assert bool(unsupported_fields.ignored(pod, [Feature.MOUNT_PROPAGATION])) == named
    assert unsupported_fields.ignored(pod, [Feature.MOUNT_PROPAGATION, Feature.PRIVILEGES])


def test_a_pods_end_leaves_what_drivers_have_mounted_and_frees_the_rest(machine):
    volumes, disk = node(machine), machine / "disk"
    (disk / "data").mkdir(parents=True)
    start(volumes, with_volume(emptyDir={"medium": "Memory"}))
    of_drivers = volumes.directory(UID, CSI_VOLUMES)
    bind(disk, of_drivers / "a/mount")
    (of_drivers / "b").mkdir()
    (of_drivers.parent.parent / "etc-hosts").touch()
    with ThreadPoolExecutor() as threads:
        list(threads.map(volumes.tear_down, [UID] * 4))
    assert points(of_drivers.parent) == [f"{CSI_VOLUMES}/a/mount"]
    assert list(of_drivers.parent.parent.iterdir()) == [of_drivers.parent]
    assert list(of_drivers.parent.iterdir()) == [of_drivers]
    node_mounts.unmount(of_drivers / "a/mount")
    for name in ("a/mount", "a", "b", "."):
        (of_drivers / name).rmdir()
    volumes.tear_down(UID)
    assert volumes.uids() == []
    assert (disk / "data").exists()


def test_a_stopped_node_is_unmounted_without_losing_a_file_or_waiting(machine):
    volumes, root, disk = node(machine), machine / "kubelet", machine / "disk"
    (disk / "data").mkdir(parents=True)
    scratch = start(volumes, with_volume(BOTH_WAYS, emptyDir={}))
    for _ in range(2):
        bind(disk, root / "plugins/kubernetes.io/csi/a/globalmount")
    with hung(volumes.directory(UID, CSI_VOLUMES) / "a/mount"), hung(scratch / "fuse"):
        volumes.tear_down(UID)
        assert not scratch.exists()
        assert node_mounts.release_node(root)
    assert points(root) == []
    assert (disk / "data").exists()
    assert (volumes.directory(UID, CSI_VOLUMES) / "a/mount").is_dir()


def test_a_disk_that_holds_the_directory_stays_mounted(machine):
    (machine / "disk").mkdir()
    bind(machine / "disk", machine / "kubelet")
    start(node(machine), with_volume(BOTH_WAYS, emptyDir={}))
    assert node_mounts.release_node(machine / "kubelet")
    assert points(machine / "kubelet") == ["."]
    assert not mount_table.holding(mount_table.read(), machine / "kubelet").is_shared


def test_a_hung_file_system_that_the_machine_also_has_is_not_aborted(machine):
    root = machine / "kubelet"
    with hung(machine / "users"):
        bind(machine / "users", root / "bound")
        assert node_mounts.abort_hung(root) == []
        assert points(root) == ["bound"]


@pytest.mark.release
def test_only_a_hung_file_system_of_the_node_itself_is_aborted(machine):
    root = machine / "kubelet"
    with hung(root / "own", takes_requests=True), hung(machine / "users", takes_requests=True):
        bind(machine / "users", root / "bound")
        assert node_mounts.abort_hung(root) == [str(root / "own")]
        assert points(root) == ["bound", "own"]
        with pytest.raises(OSError, match="not connected"):
            (root / "own").stat()
