"""How drivers register, and what the Node and the CSINode then say."""

import json
import socket
from pathlib import Path

import pytest

from podling.kube import kinds
from podling.kube.objects import csi_volumes
from podling.node.csipb.registration_pb2 import PluginInfo
from podling.node.kubelet.csi import driver_info
from tests.node.kubelet.builders import pod
from tests.node.kubelet.csi.storage_node import DRIVER
from tests.node.kubelet.node_harness import NODE

ZONE = "topology.example.com/zone"


async def test_a_node_without_a_driver_writes_nothing_about_csi(node):
    await node.create(pod())
    await node.until_running()
    assert await node.listed_drivers() is None
    assert not (node.root / "csi").exists()
    assert (await node.node_object())["metadata"]["annotations"] == {csi_volumes.MANAGED: "true"}


async def test_a_driver_is_listed_until_it_removes_its_socket(node):
    driver = await node.install(node_id="i-17", topology={ZONE: "a"}, max_volumes=3)
    entry = {"name": DRIVER, "nodeID": "i-17", "topologyKeys": [ZONE], "allocatable": {"count": 3}}
    assert await node.listed_drivers() == [entry]
    metadata = (await node.node_object())["metadata"]
    assert metadata["labels"][ZONE] == "a"
    assert json.loads(metadata["annotations"][csi_volumes.NODE_IDS]) == {DRIVER: "i-17"}
    owners = (await node.client.get(kinds.CSI_NODE, NODE))["metadata"]["ownerReferences"]
    assert [owner["uid"] for owner in owners] == [metadata["uid"]]

    await driver.stop()
    await node.until_equal(node.listed_drivers, [])


@pytest.mark.release
async def test_a_restarted_kubelet_follows_what_changed_while_it_was_down(node):
    gone = await node.install(name="gone.example.com")
    renamed = await node.install(node_id="old")
    await node.stop_kubelet()
    await gone.stop()
    await renamed.stop()
    await node.driver(node_id="new").start()
    await node.ready()

    async def node_ids():
        return [(each["name"], each["nodeID"]) for each in await node.listed_drivers()]

    await node.until_equal(node_ids, [(DRIVER, "new")])


@pytest.mark.release
async def test_a_hanging_plugin_and_a_dead_socket_do_not_delay_another_driver(node):
    with socket.socket(socket.AF_UNIX) as dead:
        dead.bind(str(node.root / "plugins_registry" / "dead.sock"))
    hanging = node.driver("hanging.example.com")
    hanging.hang("NodeGetInfo")
    await hanging.start()
    await node.install()
    assert [each["name"] for each in await node.listed_drivers()] == [DRIVER]


async def test_registration_is_repeated_after_a_failure(node):
    driver = node.driver()
    driver.fail("GetInfo", times=1)
    driver.fail("NodeGetInfo", times=1)
    await node.start(driver)
    assert [each.plugin_registered for each in driver.registrations] == [False, True]


async def test_a_driver_whose_topology_contradicts_the_node_is_told_so(node):
    await node.client.patch(kinds.NODE, NODE, {"metadata": {"labels": {ZONE: "b"}}})
    driver = node.driver(topology={ZONE: "a"})
    await driver.start()
    await node.until(lambda: driver.registrations, "an answer")
    assert "topology value collision" in driver.registrations[0].error
    assert "collision" in await node.until_message("PluginRegistrationFailed", NODE)
    assert not await node.listed_drivers()


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, ""),
        ({"supported_versions": ["0.3.0", "v1.9.0"]}, ""),
        ({"supported_versions": ["0.3.0", "10.0"]}, "but the driver offers 0.3.0, 10.0"),
        ({"type": "DRAPlugin"}, "not supported"),
        ({"name": "../up"}, "not a valid name"),
        ({"name": "local.podling.io"}, "built into"),
    ],
)
def test_only_csi_drivers_of_version_1_may_register(fields, expected):
    good = {"type": "CSIPlugin", "name": DRIVER, "supported_versions": ["1.0.0"]}
    refusal = driver_info.refusal(PluginInfo(**good | fields))
    assert expected in refusal
    assert bool(refusal) == bool(expected)


@pytest.mark.parametrize(
    ("endpoint", "socket_path", "root"),
    [
        ("/var/lib/kubelet/plugins/a/csi.sock", "/node/plugins/a/csi.sock", "/var/lib/kubelet"),
        ("/node/plugins/a/csi.sock", "/node/plugins/a/csi.sock", "/node"),
        ("unix:///node/a.sock", "/node/a.sock", "/node"),
        ("/run/a/csi.sock", "/run/a/csi.sock", "/var/lib/kubelet"),
        ("", "/node/plugins_registry/a.sock", "/var/lib/kubelet"),
    ],
)
def test_a_driver_gets_paths_as_it_sees_them(endpoint, socket_path, root):
    registration = Path("/node/plugins_registry/a.sock")
    found = driver_info.locate(PluginInfo(endpoint=endpoint), registration, Path("/node"))
    assert found == (Path(socket_path), root)


@pytest.mark.release
async def test_a_driver_that_hangs_in_registration_keeps_no_other_listed(node):
    driver = await node.install()
    hanging = node.driver("hanging.example.com")
    hanging.hang("NodeGetInfo")
    await hanging.start()
    await node.until(lambda: hanging.requests("NodeGetInfo"), "the call that hangs")
    await driver.stop()
    await node.until_equal(node.listed_drivers, [])


@pytest.mark.release
async def test_a_node_that_is_created_anew_gets_its_drivers_back(node):
    await node.install(topology={ZONE: "a"})
    entries = await node.listed_drivers()
    await node.client.delete(kinds.NODE, NODE)
    await node.client.delete(kinds.CSI_NODE, NODE)
    await node.client.create(kinds.NODE, {"metadata": {"name": NODE}})
    await node.until_equal(node.listed_drivers, entries)
    assert (await node.node_object())["metadata"]["labels"][ZONE] == "a"
