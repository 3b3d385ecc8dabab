"""The tests' CSI driver runs as a DaemonSet on real nodes, and makes real mounts."""

import pytest

from tests.csi import manifests
from tests.csi.clusters import CLUSTER, cluster
from tests.csi.manifests import counter, existing_volume
from tests.machines.lan import USER

__all__ = ["cluster"]

pytestmark = pytest.mark.e2e

USE = ["ControllerPublishVolume", "NodeStageVolume", "NodePublishVolume"]
RELEASE = ["NodeUnpublishVolume", "NodeUnstageVolume", "ControllerUnpublishVolume"]


def steps(cluster, volume):
    """Return the node and method of the calls that have changed a volume, without repetitions."""
    calls = [
        (node, method)
        for node, method, volume_id, code in cluster.storage.history()
        if (volume_id, code) == (volume, "OK") and method in USE + RELEASE
    ]
    return list(dict.fromkeys(calls))


def on(node):
    return {"nodeSelector": {"kubernetes.io/hostname": node}}


@pytest.mark.ci_root
def test_a_volume_follows_its_pod_past_a_driver_that_hangs_and_outlives_the_cluster(cluster):
    cluster.up()
    cluster.start_attacher()
    cluster.storage.hang("NodeStageVolume", "stuck")
    cluster.apply(*manifests.driver(), *existing_volume("moving"), *existing_volume("stuck"))
    cluster.apply(counter("first", "moving", **on("node-1")))
    cluster.apply(counter("stuck", "stuck", **on("node-2")))
    cluster.wait_for_start("first", 1)
    cluster.until(lambda: steps(cluster, "stuck"), "the other volume is attached")

    cluster.apply(counter("second", "moving", **on("node-2")), counter("plain", **on("node-2")))
    cluster.wait_for_event("second", "Multi-Attach")
    cluster.wait_for_start("plain", 1)
    cluster.kubectl("delete pod first")
    cluster.wait_for_start("second", 2)
    assert steps(cluster, "moving") == [
        *(("node-1", method) for method in USE + RELEASE),
        *(("node-2", method) for method in USE),
    ]

    assert cluster.get("pod stuck")["status"]["phase"] == "Pending"
    cluster.storage.release()
    cluster.wait_for_start("stuck", 1)

    # The machine has also inherited the mounts of other tests' clusters.
    assert f" {CLUSTER}/" in cluster.machine("cat /proc/self/mountinfo")
    cluster.machine("podling down --purge")
    assert not cluster.machine.layout.root.exists()
    assert f" {CLUSTER}/" not in cluster.machine("cat /proc/self/mountinfo")
    assert (cluster.storage.path("moving") / "starts").read_text() == "\n\n"
    assert (cluster.storage.path("stuck") / "starts").read_text() == "\n"
    assert cluster.storage.violations == []


@pytest.mark.release
def test_nodes_catch_up_after_outages_of_the_machine_the_node_and_the_driver(cluster):
    cluster.up(options="--network loopback")
    cluster.start_attacher()
    first = counter("first", "data", **on("node-1"))
    mounts = first["spec"]["containers"][0]["volumeMounts"]
    mounts.append({"name": "data", "mountPath": "/part", "subPath": "part"})
    cluster.apply(*manifests.driver(), *existing_volume("data"), first)
    cluster.wait_for_start("first", 1)
    cluster.kubectl("exec first -- touch /part/file")
    cluster.cut_power_and_boot()
    cluster.start_attacher()
    cluster.wait_for_start("first", 2)

    cluster.machine("podling chaos kill node-1")
    cluster.kubectl("delete pod first --force --grace-period 0")
    cluster.apply(counter("second", "data", **on("node-2")))
    cluster.machine("podling up")
    cluster.wait_for_start("second", 3)

    cluster.kubectl("delete daemonset driver --cascade=foreground")
    cluster.wait_for_drivers(0)
    cluster.kubectl("delete pod/second pvc/data pv/data --wait=false")
    cluster.wait_for_event("second", "UnmountVolume.TearDown failed")
    assert "deletionTimestamp" in cluster.get("pod second")["metadata"]
    cluster.kill_node_processes()  # If that makes the node unreachable, the pod is removed.
    status = cluster.get("node node-2")["status"]
    assert len(status["volumesInUse"]) == len(status["volumesAttached"]) == 1
    cluster.apply(*manifests.driver())
    cluster.wait_until_nothing_is_left()
    assert (cluster.storage.path("data") / "starts").read_text() == "\n" * 3
    assert (cluster.storage.path("data") / "part/file").exists()
    assert cluster.storage.violations == []


@pytest.mark.release
@pytest.mark.parametrize("cluster", [USER], indirect=True)
def test_the_node_of_an_ordinary_user_says_that_it_may_not_mount(cluster):
    cluster.up(nodes=1)
    driver = manifests.storage_object("CSIDriver", manifests.DRIVER, spec={"attachRequired": False})
    cluster.apply(driver, *existing_volume("data"), counter("refused", "data"), counter("plain"))

    cluster.wait_for_event("refused", "this node may not mount file systems")
    cluster.wait_for_start("plain", 1)
    assert cluster.get("pod refused")["status"]["phase"] == "Pending"
    cluster.kubectl("delete pod refused --timeout 60s")
