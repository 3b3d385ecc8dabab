"""Upstream's CSI hostpath driver and its sidecars run from their own manifests, with mapped images.

PODLING_CSI_HOSTPATH names a directory with checkouts of csi-driver-host-path, external-attacher,
external-health-monitor and external-snapshotter, and with the programs of PROGRAMS in `bin`.
The driver must know its own version, or its sidecars cannot start.
"""

import os
import subprocess
from pathlib import Path

import pytest

from tests.csi.clusters import SECONDS, cluster
from tests.csi.manifests import claim, claim_spec, counter, counter_set, storage_object
from tests.e2e.go_programs import go_program

__all__ = ["cluster"]

UPSTREAM = Path(os.environ.get("PODLING_CSI_HOSTPATH", ""))
pytestmark = [
    pytest.mark.e2e,
    pytest.mark.foreign("csi"),
    pytest.mark.timeout(900),
    pytest.mark.skipif(not UPSTREAM.name, reason="PODLING_CSI_HOSTPATH is not set"),
]

PROGRAMS = """
    hostpathplugin csi-node-driver-registrar livenessprobe csi-attacher csi-snapshotter
    snapshot-controller csi-external-health-monitor-controller
"""
DEPLOY = UPSTREAM / "csi-driver-host-path/deploy"
EXAMPLES = UPSTREAM / "csi-driver-host-path/examples"
SNAPSHOTTER = UPSTREAM / "external-snapshotter"
RBAC = [
    UPSTREAM / "external-attacher/deploy/kubernetes/rbac.yaml",
    UPSTREAM / "external-health-monitor/deploy/kubernetes"
    "/external-health-monitor-controller/rbac.yaml",
    SNAPSHOTTER / "deploy/kubernetes/csi-snapshotter/rbac-csi-snapshotter.yaml",
]
CLASS = "csi-hostpath-sc"
CLAIM = "pvc/data-db-0"
PLUGIN = "csi-hostpathplugin"


@pytest.fixture
def hostpath(cluster):
    """A cluster with the images mapped. Afterward, the machine's /dev is as it was."""
    programs = [UPSTREAM / "bin" / name for name in PROGRAMS.split()]
    for program in [*programs, go_program("csi-provisioner"), go_program("csi-resizer")]:
        cluster.map_image(f"registry.k8s.io/sig-storage/{program.name}", program)
    cluster.up()
    cluster.apply_files(
        go_program("csi-provisioner-rbac.yaml"), go_program("csi-resizer-rbac.yaml")
    )
    # The driver mounts the machine's /dev, so its termination log's mount point is made there.
    mount_point = Path("/dev/termination-log")
    existed = mount_point.exists()
    yield cluster
    cluster.machine.power_off()
    cluster.machine.boot()
    for device in loop_devices(cluster):
        subprocess.check_call(["losetup", "--detach", device])
    if not existed:
        mount_point.unlink(missing_ok=True)


def volume_files(cluster):
    directory = cluster.var_lib / "csi-hostpath-data"
    return [path for path in directory.glob("*") if path.name != "state.json"]


def loop_devices(cluster):
    listing = ["losetup", "--noheadings", "--output=NAME", "--associated"]
    return [
        device
        for path in volume_files(cluster)
        for device in subprocess.check_output([*listing, path], text=True).split()
    ]


def install(cluster, *driver_flags):
    """Install the deployment for one node, as its script does."""
    cluster.apply_files(*SNAPSHOTTER.glob("client/config/crd/*.storage.k8s.io_*.yaml"), *RBAC)
    cluster.wait("crd --all", "condition=Established")
    files = ("driverinfo", "plugin", "snapshotclass")
    cluster.apply_files(
        *(DEPLOY / f"kubernetes-latest/hostpath/csi-hostpath-{name}.yaml" for name in files),
        EXAMPLES / "csi-storageclass.yaml",
    )
    if driver_flags:
        path = "/spec/template/spec/containers/0/args/-"
        additions = [{"op": "add", "path": path, "value": flag} for flag in driver_flags]
        cluster.patch(f"statefulset/{PLUGIN}", additions)
    cluster.kubectl(f"rollout status statefulset/{PLUGIN} --timeout {SECONDS}s")
    cluster.wait_for_drivers(1)


def assert_nothing_is_left(cluster):
    cluster.wait_until_nothing_is_left()
    cluster.until(lambda: not volume_files(cluster), "the driver's directory is empty")


def test_a_stateful_set_keeps_its_data_through_every_restart_and_is_resized(hostpath):
    install(hostpath)
    hostpath.apply(counter_set("db", claim_spec(CLASS)))
    hostpath.wait_for_start("db-0", 1)
    assert [(path / "starts").read_text() for path in volume_files(hostpath)] == ["\n"]
    logs = hostpath.kubectl(f"logs {PLUGIN}-0 --all-containers")
    assert "is forbidden" not in logs

    hostpath.kubectl("delete pod db-0")
    hostpath.wait_for_start("db-0", 2)
    hostpath.kill_node_processes()
    assert hostpath.kubectl("exec db-0 -- cat /data/starts") == "\n\n"
    hostpath.kubectl("delete pod db-0")
    hostpath.wait_for_start("db-0", 3)
    # Nothing in its manifest keeps the driver on the node of its volumes.
    hostpath.kubectl(f"cordon --selector kubernetes.io/hostname!={hostpath.node_of('db-0')}")
    hostpath.kubectl(f"delete pod {PLUGIN}-0")
    assert hostpath.kubectl("exec db-0 -- cat /data/starts") == "\n\n\n"
    hostpath.kubectl("delete pod db-0")
    hostpath.wait_for_start("db-0", 4)
    hostpath.machine("podling down && podling up")
    hostpath.wait_for_start("db-0", 5)
    hostpath.cut_power_and_boot()
    hostpath.wait_for_start("db-0", 6)
    assert [(path / "starts").read_text() for path in volume_files(hostpath)] == ["\n" * 6]

    hostpath.patch(CLAIM, {"spec": {"resources": {"requests": {"storage": "2Gi"}}}})
    hostpath.wait_for_field(CLAIM, ".status.capacity.storage", "2Gi")
    assert "NodeExpandVolume" in hostpath.kubectl(f"logs {PLUGIN}-0 -c hostpath")

    # The driver counts each mount after a reboot as another one, so it now refuses to unstage.
    hostpath.kubectl(f"delete statefulset/db {CLAIM} --wait=false")
    assert_nothing_is_left(hostpath)


def test_inline_volumes_clones_and_snapshots(hostpath):
    install(hostpath)
    controller = SNAPSHOTTER / "deploy/kubernetes/snapshot-controller"
    hostpath.apply_files(
        *controller.glob("*-snapshot-controller.yaml"),
        EXAMPLES / "csi-pvc.yaml",
        EXAMPLES / "csi-app-inline.yaml",
    )
    hostpath.apply(counter("original", "csi-pvc"))
    hostpath.wait_for_start("original", 1)
    hostpath.wait("pod/my-csi-app-inline", "condition=Ready")
    hostpath.kubectl("exec my-csi-app-inline -- touch /data/inline")
    assert sum((path / "inline").exists() for path in volume_files(hostpath)) == 1

    source = {"kind": "PersistentVolumeClaim", "name": "csi-pvc"}
    hostpath.apply(claim("clone", CLASS, dataSource=source), counter("clone", "clone"))
    hostpath.wait_for_start("clone", 2)

    hostpath.apply_files(EXAMPLES / "csi-snapshot-v1.yaml")
    hostpath.wait_for_field("volumesnapshot/new-snapshot-demo", ".status.readyToUse", "true")
    hostpath.kubectl("exec original -- rm /data/starts")
    hostpath.apply_files(EXAMPLES / "csi-restore.yaml")
    hostpath.apply(counter("restored", "hpvc-restore"))
    hostpath.wait_for_start("restored", 2)

    hostpath.kubectl("delete pod original clone restored my-csi-app-inline --wait=false")
    hostpath.kubectl("delete volumesnapshots,pvc --all --wait=false")
    assert_nothing_is_left(hostpath)


@pytest.mark.skipif(not os.path.exists("/dev/loop-control"), reason="no loop devices")
def test_a_block_volume_keeps_its_data(hostpath):
    install(hostpath)
    pod = counter("raw", "raw")
    pod["spec"]["containers"][0] |= {
        "command": ["sleep", "1000000"],
        "volumeMounts": [],
        "volumeDevices": [{"name": "data", "devicePath": "/dev/raw"}],
    }
    hostpath.apply(claim("raw", CLASS, "8Mi", volumeMode="Block"), pod)
    hostpath.wait("pod/raw", "condition=Ready")
    hostpath.kubectl("exec raw -- sh -c 'test -b /dev/raw && printf blocks > /dev/raw'")
    hostpath.kubectl("delete pod raw")
    hostpath.apply(pod)
    hostpath.wait("pod/raw", "condition=Ready")
    assert hostpath.kubectl("exec raw -- head -c 6 /dev/raw") == "blocks"

    hostpath.kubectl("delete pod/raw pvc/raw --wait=false")
    assert_nothing_is_left(hostpath)


def test_with_optional_features_a_volume_is_attached_and_modified(hostpath):
    install(
        hostpath,
        "--enable-attach",
        "--check-volume-lifecycle",
        "--enable-controller-modify-volume",
        "--accepted-mutable-parameter-names=speed",
    )
    for name in ("slow", "fast"):
        fields = {"driverName": "hostpath.csi.k8s.io", "parameters": {"speed": name}}
        hostpath.apply(storage_object("VolumeAttributesClass", name, **fields))
    hostpath.apply(counter_set("db", claim_spec(CLASS, volumeAttributesClassName="slow")))
    hostpath.wait_for_start("db-0", 1)
    hostpath.wait_for_field(CLAIM, ".status.currentVolumeAttributesClassName", "slow")
    hostpath.patch(CLAIM, {"spec": {"volumeAttributesClassName": "fast"}})
    hostpath.wait_for_field(CLAIM, ".status.currentVolumeAttributesClassName", "fast")
    hostpath.kubectl("delete volumeattributesclass slow --timeout 60s")

    hostpath.kubectl(f"delete statefulset/db {CLAIM} --wait=false")
    assert_nothing_is_left(hostpath)
    logs = hostpath.kubectl(f"logs {PLUGIN}-0 -c hostpath")
    for method in ("PublishVolume", "ModifyVolume", "UnpublishVolume"):
        assert f"/csi.v1.Controller/Controller{method}" in logs
    assert [line for line in logs.splitlines() if "GRPC error" in line] == []


def test_the_scheduler_follows_the_capacity_of_the_distributed_deployment(hostpath):
    """Each node offers 10 GiB of slow storage, so it has room for one of these claims."""
    files = (DEPLOY / "kubernetes-distributed/hostpath").glob("*.yaml")
    hostpath.apply_files(*(path for path in files if "testing" not in path.name))

    def offers(*sizes):
        def offered():
            objects = hostpath.get("csistoragecapacities")
            slow = [each for each in objects if each["storageClassName"] == "csi-hostpath-slow"]
            return sorted(each["capacity"] for each in slow) == sorted(sizes)

        hostpath.until(offered, f"the nodes offer {sizes}")

    offers("10Gi", "10Gi")
    for name, left in (("first", ("2Gi", "10Gi")), ("second", ("2Gi", "2Gi"))):
        hostpath.apply(claim(name, "csi-hostpath-slow", "8Gi"), counter(name, name))
        hostpath.wait_for_start(name, 1)
        offers(*left)
    hostpath.apply(claim("third", "csi-hostpath-slow", "8Gi"), counter("third", "third"))
    hostpath.wait_for_event("third", "did not have enough free storage")

    freed = hostpath.node_of("first")
    hostpath.kubectl("delete pod/first pvc/first --wait=false")
    hostpath.wait_for_start("third", 1)
    assert hostpath.node_of("third") == freed != hostpath.node_of("second")
