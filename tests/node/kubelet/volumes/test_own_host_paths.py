"""A hostPath that the node's user may not create."""

import ctypes
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

from podling.node.kubelet.containers.references import MissingReferenceError
from tests.node.kubelet.virtual_node import on_virtual_node
from tests.node.kubelet.volumes import node_volumes
from tests.node.kubelet.volumes.builders import with_volume


@pytest.fixture
def lib(tmp_path):
    """A directory of the machine that is not writable, with one inside that cannot be entered."""
    lib = tmp_path / "lib"
    (lib / "docker/containers").mkdir(parents=True)
    (lib / "docker").chmod(0)
    lib.chmod(0o555)
    yield lib
    lib.chmod(0o755)
    (lib / "docker").chmod(0o755)


@pytest.fixture
def mount(tmp_path):
    """Returns where a hostPath leads, for a kubelet that has no capabilities even as root."""
    (tmp_path / "cluster").mkdir()

    def start(path, kind=""):
        this_thread = struct.pack("Ii", 0x20080522, 0)  # capset(2), version 3
        assert ctypes.CDLL(None).capset(this_thread, bytes(24)) == 0
        pod = with_volume(hostPath={"path": str(path), "type": kind})
        return node_volumes.start(node_volumes.node(tmp_path / "cluster"), pod)

    with ThreadPoolExecutor(1) as thread:
        yield lambda *source: thread.submit(start, *source).result()


@pytest.mark.parametrize("kind", ["", "DirectoryOrCreate"])
@pytest.mark.parametrize("name", ["vector", "docker/containers"])
def test_the_node_gets_a_directory_of_its_own(tmp_path, lib, mount, name, kind):
    own = mount(lib / name, kind)
    assert own == tmp_path / f"cluster/kubelet/host-paths{lib}/{name}"
    assert own.is_dir()


def test_later_pods_find_what_is_in_it(lib, mount):
    own = mount(lib / "vector")
    assert mount(lib / "vector", "Directory") == own
    assert mount(lib / "vector/state", "FileOrCreate") == own / "state"
    assert mount(lib / "vector/state", "File") == own / "state"


def test_a_path_that_exists_or_can_be_created_stays_the_machine_s(tmp_path, lib, mount):
    mount(lib / "vector")
    assert mount(lib) == lib
    assert mount(tmp_path / "new/below") == tmp_path / "new/below"
    lib.chmod(0o755)
    (lib / "vector").mkdir()
    assert mount(lib / "vector") == lib / "vector"


@pytest.mark.parametrize("kind", ["Directory", "File", "FileOrCreate", "Socket"])
def test_the_other_types_still_fail_and_name_the_machine_s_path(lib, mount, kind):
    mount(lib / "vector")
    with pytest.raises(MissingReferenceError, match=f" {lib}/missing"):
        mount(lib / "missing", kind)


def test_a_symlink_does_not_lead_out_of_it(tmp_path, lib, mount):
    (mount(lib / "vector") / "link").symlink_to(tmp_path / "cluster")
    with pytest.raises(MissingReferenceError, match="out of the node's own directory"):
        mount(lib / "vector/link/new")
    assert not (tmp_path / "cluster/new").exists()


@on_virtual_node
async def test_an_event_names_the_directory_which_outlasts_the_pod(node, tmp_path):
    own = node.directory.resolve() / f"kubelet/host-paths{tmp_path}/state"
    own.mkdir(parents=True)
    await node.run(with_volume(hostPath={"path": f"{tmp_path}/state"}))
    (event,) = await node.events("HostPathRedirected")
    assert f"{tmp_path}/state on the machine, so the pod gets {own}," in event
    await node.delete()
    assert own.is_dir()
