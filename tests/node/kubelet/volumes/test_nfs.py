"""NFS volumes, with a stand-in for the mount program. No test contacts a server."""

import io
import os
import shutil
from pathlib import Path

import pytest

from podling.node.kubelet.containers import unsupported_fields
from podling.node.kubelet.containers.references import MissingReferenceError, Sources
from podling.node.kubelet.volumes import nfs, node_mounts
from tests import abilities
from tests.node.kubelet.builders import UID
from tests.node.kubelet.volumes.builders import FACTS, volumes, with_volume
from tests.node.kubelet.volumes.mounting import mode, points, unable_to_mount

EXPORT = {"server": "files.invalid", "path": "/my files"}
REAL_MOUNT = shutil.which("mount")


@pytest.fixture
def stand_in(machine, monkeypatch):
    """Returns a function that installs a shell script as the mount program."""
    monkeypatch.setenv("PATH", f"{machine}:{os.environ['PATH']}")

    def install(script: str) -> None:
        for name in ("mount", "mount.nfs"):
            (machine / name).write_text(f"#!/bin/sh\ncd '{machine}'\n{script}\n")
            (machine / name).chmod(0o755)

    install("exit 1")
    return install


@pytest.mark.parametrize(
    ("server", "export"),
    [
        ("files.invalid", "files.invalid:/a,b -o c"),
        ("192.0.2.1", "192.0.2.1:/a,b -o c"),
        ("[2001:db8::1]", "[2001:db8::1]:/a,b -o c"),
        ("fe80::1%eth0", "[fe80::1%eth0]:/a,b -o c"),
    ],
)
def test_server_and_path_are_one_argument(server, export):
    found = nfs.arguments({"server": server, "path": "/a,b -o c"}, [], Path("/t"))
    assert found == ["-t", "nfs", "--", export, "/t"]


@pytest.mark.parametrize(
    ("source", "options"),
    [
        *(({"server": server}, []) for server in ("-oremount", "a b", "a,b", "/dev/a", "a:b", "")),
        *(({"server": server}, []) for server in ("[::11", "1::1]", "fe80::1%a,b")),
        *(({}, [option]) for option in ("RBIND", "rshared", "unbindable", "loop", "helper=a")),
        ({"path": "relative"}, []),
        ({"path": "/a\0"}, []),
        *(({}, [option]) for option in ("hard,bind", "remount", "X-mount.subdir=a", "bg", "a\0")),
    ],
)
def test_what_the_program_would_take_for_an_instruction_is_refused(source, options):
    with pytest.raises(MissingReferenceError, match="NFS"):
        nfs.arguments(EXPORT | source, options, Path("/t"))


@pytest.mark.parametrize("claimed", [False, True])
def test_an_export_is_mounted_once_per_boot_and_keeps_its_files(machine, stand_in, claimed):
    (machine / "export/data").mkdir(parents=True)
    stand_in(f'printf "%s\\n" "$@" >>calls; for last; do :; done; {REAL_MOUNT} -B export "$last"')
    source, node = EXPORT | {"readOnly": True}, volumes(machine / "kubelet")
    volume = {"metadata": {"name": "a"}, "spec": {"nfs": source, "mountOptions": ["rw", "vers=4"]}}
    pod = with_volume(persistentVolumeClaim={}) if claimed else with_volume(nfs=source)
    for restarts in (False, True, False):
        node.set_up(pod, Sources(volumes={"v": volume}), FACTS)
        if restarts:
            assert node_mounts.release_node(machine / "kubelet")
    with node.mounts(pod, pod["spec"]["containers"][0], {}) as (mount,):
        assert mount.readonly
        assert os.listdir(mount.host_path) == ["data"]
    options = "rw,vers=4,ro" if claimed else "ro"
    call = ["-t", "nfs", "-o", options, "--", "files.invalid:/my files", mount.host_path]
    assert (machine / "calls").read_text().splitlines() == call * 2
    assert unsupported_fields.of_volumes([volume]) == []
    node.tear_down(UID)
    assert (points(machine), node.uids()) == (["."], [])
    assert (machine / "export/data").exists()


@pytest.mark.parametrize(
    ("script", "seconds", "said"),
    [
        ("echo access denied >&2; exit 32", 60, "exit status 32: access denied"),
        (r"printf '\377\n%0600d' 0; exit 1", 60, "status 1: \ufffd 0{498}(;|$)"),
        ("exit 0", 60, "has mounted nothing"),
        ("sleep 600; :", 0.05, "no answer in 0.05 seconds"),
    ],
)
def test_a_failed_mount_says_why(machine, stand_in, script, seconds, said):
    stand_in(script)
    with pytest.raises(MissingReferenceError, match=f"files.invalid:/my files failed: .*{said}"):
        nfs.mount(EXPORT, [], machine / "target", seconds)


@pytest.mark.skipif(
    bool(shutil.which("mount.nfs", path=f"{os.environ['PATH']}:/sbin:/usr/sbin")),
    reason="this machine has mount.nfs",
)
def test_a_node_without_nfs_names_all_that_it_lacks(tmp_path):
    with pytest.raises(MissingReferenceError, match=r"mount\.nfs is not installed") as refusal:
        volumes(tmp_path).set_up(with_volume(nfs=EXPORT), Sources(), FACTS)
    if not abilities.MOUNT:
        assert "may not mount" in str(refusal.value)
    if not os.path.exists("/lib/modules"):
        has_client = "nfs" in Path("/proc/filesystems").read_text().split()
        assert ("the kernel has no NFS client" in str(refusal.value)) != has_client


def test_options_are_split_and_tidied():
    found = nfs.arguments(EXPORT, ["hard, vers=4,", " ", "bind-like"], Path("/t"))
    assert found[2:4] == ["-o", "hard,vers=4,bind-like"]


def test_a_kubelet_that_may_not_mount_does_not_try(machine, stand_in):
    with unable_to_mount(), pytest.raises(MissingReferenceError, match="NFS: the kubelet may not"):
        nfs.mount(EXPORT, [], machine / "target")


@pytest.mark.parametrize(
    ("built_in", "module", "blamed"),
    [("nfs", "a", False), ("nfs4", "a", False), ("a", "nfs", False), ("nfsd", "nfsd", True)],
)
def test_the_kernel_is_blamed_only_if_it_has_no_client(
    machine, stand_in, monkeypatch, built_in, module, blamed
):
    (machine / "types").write_text(f"nodev\t{built_in}\n")
    (machine / "modules").write_text(f"kernel/fs/{module}.ko.xz:\n")
    real = io.open
    modules = f"/lib/modules/{os.uname().release}/modules.dep"
    files = {"/proc/filesystems": machine / "types", modules: machine / "modules"}
    monkeypatch.setattr(io, "open", lambda path, *a, **k: real(files.get(str(path), path), *a, **k))
    with pytest.raises(MissingReferenceError, match="exit status 1") as refusal:
        nfs.mount(EXPORT, [], machine / "target")
    assert ("the kernel has no NFS client" in str(refusal.value)) == blamed
    assert mode(machine / "target") == 0o750
