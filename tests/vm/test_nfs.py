"""Volumes of the type `nfs`, with the kernel's NFS server on the same machine."""

import pytest

from tests.vm.machine import PATIENCE
from tests.vm.service import diary_pod, installed

pytestmark = [pytest.mark.foreign("vm"), pytest.mark.timeout(4 * PATIENCE)]

EXPORT = {"server": "127.0.0.1", "path": "/srv/export"}
KUBECTL = "podling kubectl"


@pytest.fixture(scope="module")
def service(machine):
    machine.run(
        "mkdir -p /srv/export && "
        "echo '/srv/export 127.0.0.1(rw,no_root_squash,no_subtree_check)' >/etc/exports && "
        "printf '[nfsd]\\ngrace-time=10\\nlease-time=10\\n' >/etc/nfs.conf.d/short-grace.conf && "
        "systemctl restart nfs-server"
    )
    with installed(machine, "root") as service:
        yield service


def start(service, name, volume, **options):
    service.machine.apply(diary_pod(name, volume, **options))
    service.until(f"grep -r started /srv/export --include={name}")


def mounts(service):
    return service.run("findmnt --noheadings --types nfs,nfs4 --output FSTYPE,OPTIONS || true")


def test_a_pod_writes_to_an_export_which_keeps_its_files_afterward(service):
    start(service, "inline", {"nfs": EXPORT}, mount={"subPath": "below"})
    assert "nfs4" in mounts(service)
    service.run(f"{KUBECTL} delete pod inline")
    service.until("! grep :/srv/export /proc/mounts")
    assert service.run("cat /srv/export/below/inline").split() == ["started", "stopped"]


def test_a_persistent_volume_is_mounted_with_its_options(service):
    size = {"storage": "1Gi"}
    shared = {"accessModes": ["ReadWriteMany"], "storageClassName": ""}
    specs = {
        "PersistentVolume": {"capacity": size, "nfs": EXPORT, "mountOptions": ["nfsvers=3"]},
        "PersistentVolumeClaim": {"resources": {"requests": size}},
    }
    for kind, spec in specs.items():
        named = {"apiVersion": "v1", "kind": kind, "metadata": {"name": "old"}}
        service.machine.apply({**named, "spec": shared | spec})
    start(service, "claimant", {"persistentVolumeClaim": {"claimName": "old"}})
    assert "vers=3" in mounts(service)
    service.run(f"{KUBECTL} delete pod claimant")


def test_a_read_only_export_cannot_be_written(service):
    command = ["sh", "-c", "touch /mnt/x; sleep 9999"]
    service.machine.apply(
        diary_pod("reader", {"nfs": EXPORT | {"readOnly": True}}, command=command)
    )
    service.until(f"{KUBECTL} logs reader | grep 'Read-only file system'")
    service.run(f"{KUBECTL} delete pod reader --grace-period=1")


def test_the_event_has_the_reason_why_the_server_refuses(service):
    service.machine.apply(diary_pod("lost", {"nfs": EXPORT | {"path": "/srv/other"}}))
    service.until(f"{KUBECTL} events --for pod/lost | grep 'FailedMount.*/srv/other.*mount.nfs'")
    service.run(f"{KUBECTL} delete pod lost")


def test_a_server_that_is_gone_holds_up_neither_other_pods_nor_down(service):
    start(service, "stuck", {"nfs": EXPORT})
    service.run("systemctl stop nfs-server")
    try:
        service.machine.apply(diary_pod("other", {"hostPath": {"path": "/srv/other-pod"}}))
        service.until("grep started /srv/other-pod/other")
        service.run("podling status --check")
        service.run("podling down --grace-period 2")
        assert not mounts(service)
    finally:
        service.run("systemctl start nfs-server")
    service.run(f"podling up --timeout {PATIENCE}")
    service.run(f"{KUBECTL} delete pod stuck other")


def test_a_reboot_stops_the_pod_while_its_export_works_and_mounts_it_again(service):
    start(service, "steady", {"nfs": EXPORT})
    service.machine.reboot()
    service.until("test $(grep -c started /srv/export/steady) = 2")
    assert service.run("cat /srv/export/steady").split() == ["started", "stopped", "started"]


def test_purging_the_cluster_removes_nothing_from_an_export(service):
    start(service, "kept", {"nfs": EXPORT})
    service.run("podling down --purge")
    assert not mounts(service)
    assert "started" in service.run("cat /srv/export/kept")
