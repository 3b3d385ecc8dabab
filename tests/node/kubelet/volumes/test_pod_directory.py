"""The files that a pod gets besides the content of its volumes."""

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.planning import pod_spec
from podling.node.kubelet.pods.user_namespaces import UserNamespaces
from podling.node.kubelet.volumes import volume_files
from podling.node.kubelet.volumes.volume_types import NodeDirectories
from podling.node.kubelet.volumes.volumes import Volumes
from tests.node.kubelet.builders import UID, pod
from tests.node.kubelet.volumes.builders import FACTS, SOURCES, volumes, with_volume


@pytest.mark.parametrize("nests_files", [True, False])
def test_a_key_inside_a_read_only_volume_gets_a_mount_point(tmp_path, nests_files) -> None:
    owner = with_volume({"mountPath": "/v/"}, configMap={"name": "settings"})
    (spec,) = owner["spec"]["containers"]
    spec["volumeMounts"] += [
        {"name": "v", "mountPath": path, "subPath": "a"} for path in ("/vv/", "/v/key")
    ]
    spec["volumeMounts"].append({"name": "v", "mountPath": "/v/all"})
    assert volume_files.nested_files(owner, spec) == ["/v/key"]
    manager = Volumes(
        tmp_path, NodeDirectories(tmp_path / "a", tmp_path / "b", nests_files=nests_files)
    )
    manager.set_up(owner, SOURCES, FACTS)
    with manager.mounts(owner, spec, {}, pin=False):
        found = {p.name: p.is_file() for p in manager.directory(UID, "v").glob("[!.]*")}
    assert found == {"a": True, "b": True, "key": nests_files, "all": False}


@pytest.mark.parametrize(
    ("target", "name"),
    [("kubernetes.io~nfs/v", "nfs:default/c"), ("kubernetes.io~csi/pv/mount", "csi:pv")],
)
def test_a_volume_that_is_mounted_for_each_pod_has_one_lasting_name(tmp_path, target, name) -> None:
    owner, link = (
        with_volume(persistentVolumeClaim={"claimName": "c"}),
        volumes(tmp_path).directory(UID, "v"),
    )
    link.parent.mkdir(parents=True)
    link.symlink_to(link.parent / target)
    assert volumes(tmp_path).lasting(owner, owner["spec"]["containers"][0]) == {"/v": name}


def test_the_hosts_file_is_rewritten_in_place(tmp_path) -> None:
    (mount,) = volumes(tmp_path).hosts_mount(pod(), {}, "a long text")
    with open(mount.host_path) as mounted:
        volumes(tmp_path).hosts_mount(pod(), {}, "short")
        assert mounted.read() == "short"


def test_only_a_regular_file_of_a_volume_is_read(tmp_path) -> None:
    directory = volumes(tmp_path).directory(UID, "v")
    directory.mkdir(parents=True)
    (directory / "file").write_bytes(b"\xff" * (2**20 + 1))
    assert [len(volumes(tmp_path).read(pod(), "v", name)) for name in ("file", ".", "missing")] == [
        2**20,
        0,
        0,
    ]
    assert not (directory / "missing").exists()


def test_a_pod_keeps_its_range_of_ids_and_shares_it_with_no_other(tmp_path) -> None:
    def first_id() -> int:
        config = cri.PodSandboxConfig()
        UserNamespaces(tmp_path).apply_to_sandbox(pod(hostUsers=False), config)
        return config.linux.security_context.namespace_options.userns_options.uids[0].host_id

    first = first_id()
    assert (first_id(), first % 65536) == (first, 0)
    (tmp_path / "pods" / UID).rename(tmp_path / "pods/other")
    assert first_id() == first + 65536


def test_dropping_the_token_volume_keeps_the_others() -> None:
    def having(*names):
        named = [{"name": name} for name in names]
        return pod(volumes=named, volumeMounts=named, initContainers=[{"volumeMounts": named}])

    assert pod_spec.without_api_access(having("a", "kube-api-access-x")) == having("a")
    assert pod_spec.without_volumes(having("a", "b")) == having()


def test_a_volume_in_memory_is_made_anew_after_a_reboot(tmp_path) -> None:
    path = volumes(tmp_path).directory(UID, "v")
    path.parent.mkdir(parents=True)
    path.symlink_to(tmp_path / "lost")
    try:
        volumes(tmp_path).set_up(with_volume(emptyDir={"medium": "Memory"}), SOURCES, FACTS)
        assert path.stat().st_mode & 0o7777 == 0o1777
    finally:
        volumes(tmp_path).tear_down(UID)
