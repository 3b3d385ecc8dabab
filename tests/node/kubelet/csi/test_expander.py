"""The node's part in resizing a claim."""

import pytest
from grpc import StatusCode

from podling.kube import kinds

EXPAND = "NodeExpandVolume"
PENDING = {
    "allocatedResources": {"storage": "2Gi"},
    "allocatedResourceStatuses": {"storage": "NodeResizePending"},
    "conditions": [{"type": "FileSystemResizePending", "status": "True"}],
}


async def resize(node, status=PENDING):
    """Do what an external resizer does once its driver has grown the volume."""
    patch = {"spec": {"capacity": {"storage": "2Gi"}}}
    await node.client.patch(kinds.PERSISTENT_VOLUME, "pv-data", patch)
    await node.set_claim_status(status)


async def test_a_volume_in_use_is_expanded_despite_a_failure(node):
    driver = await node.install()
    await node.claim(csi={"nodeExpandSecretRef": await node.secret("expand", key=b"value")})
    await node.run()
    driver.fail(EXPAND, times=1)
    await resize(node)
    await node.until_message("FileSystemResizeSuccessful", "data")
    assert await node.claim_status() == {
        "phase": "Bound",
        "capacity": {"storage": "2Gi"},
        "allocatedResources": {"storage": "2Gi"},
    }
    _, request = driver.requests(EXPAND)
    assert (request.capacity_range.required_bytes, request.secrets) == (2 << 30, {"key": "value"})
    assert "VolumeResizeFailed" in await node.reasons()


@pytest.mark.slow
async def test_a_volume_that_grew_while_unused_is_expanded_before_its_pod_starts(node):
    driver = await node.install()
    await node.claim()
    await resize(node, {"conditions": PENDING["conditions"]})
    await node.run()
    assert driver.succeeded()[-1] == EXPAND
    assert (await node.claim_status())["capacity"] == {"storage": "2Gi"}


async def test_a_size_that_the_driver_cannot_give_is_marked_infeasible(node):
    driver = await node.install()
    await node.claim()
    driver.fail(EXPAND, code=StatusCode.OUT_OF_RANGE, times=100)
    await resize(node)
    await node.run()
    status = await node.claim_status()
    assert status["allocatedResourceStatuses"] == {"storage": "NodeResizeInfeasible"}
    assert status["capacity"] == {"storage": "1Gi"}
    assert "code = OutOfRange" in status["conditions"][-1]["message"]


async def test_a_shared_volume_is_also_expanded_after_another_node_has_completed_the_claim(node):
    driver = await node.install()
    await node.claim(accessModes=["ReadWriteMany"])
    await node.run()
    await resize(node, {"capacity": {"storage": "2Gi"}})
    await node.until(lambda: EXPAND in driver.succeeded(), "the expansion")
    await node.remove()
    assert len(driver.requests(EXPAND)) == 1


async def test_a_volume_is_not_expanded_through_a_read_only_mount(node):
    driver = await node.install()
    await node.claim()
    await resize(node)
    await node.run("reader", {"persistentVolumeClaim": {"claimName": "data", "readOnly": True}})
    assert driver.requests(EXPAND) == []
    await node.run("writer")
    assert (await node.claim_status())["capacity"] == {"storage": "2Gi"}


@pytest.mark.slow
async def test_a_volume_is_expanded_by_the_latest_registration_of_its_driver(node):
    old = await node.install()
    await node.claim()
    await node.run()
    await old.stop()
    new = node.driver()
    new.endpoint = new.endpoint.with_name("new.sock")
    await node.start(new)
    await resize(node)
    await node.until(lambda: EXPAND in new.succeeded(), "the expansion")
