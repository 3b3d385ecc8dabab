"""The node's part in resizing a claim."""

import pytest
from grpc import StatusCode

from podling.kube import kinds
from podling.node.kubelet.csi import expansion, specs
from podling.node.kubelet.csi.calls import DriverError
from podling.node.kubelet.csi.driver_info import DriverInfo
from podling.node.kubelet.csi.expander import Expander
from podling.node.kubelet.csi.requests import Requests
from tests.node.kubelet.csi.bench import claiming, persistent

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


@pytest.mark.ci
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


@pytest.mark.release
async def test_a_volume_that_grew_while_unused_is_expanded_before_its_pod_starts(node):
    driver = await node.install()
    await node.claim()
    await resize(node, {"conditions": PENDING["conditions"]})
    await node.run()
    assert driver.succeeded()[-1] == EXPAND
    assert (await node.claim_status())["capacity"] == {"storage": "2Gi"}


@pytest.mark.ci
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


@pytest.mark.ci
async def test_a_volume_is_not_expanded_through_a_read_only_mount(node):
    driver = await node.install()
    await node.claim()
    await resize(node)
    await node.run("reader", {"persistentVolumeClaim": {"claimName": "data", "readOnly": True}})
    assert driver.requests(EXPAND) == []
    await node.run("writer")
    assert (await node.claim_status())["capacity"] == {"storage": "2Gi"}


async def checked_twice(bench, plugin, *statuses):
    """Show the claim in each status twice, and return the patches of it and the failures."""
    volume = persistent(capacity={"storage": "1"})
    failures = 0
    driver = DriverInfo("d", plugin.socket, "/k", "1", 0, {}, frozenset())
    requests = Requests(claiming(), *specs.of_pod(claiming(), {"v": volume}), driver, {}, "")
    expander = Expander(bench.context())
    names = {"name": "data", "namespace": "default"}
    bench.tap.take()
    plugin.requests.clear()
    for status in statuses:
        claim = {"spec": {"accessModes": ["ReadWriteMany"]}, "status": status}
        bench.tap.answers |= {
            "GET pv-h": volume,
            "GET data": claim | {"metadata": names | {"resourceVersion": "1"}},
            "PATCH data/status": claim | {"metadata": names | {"resourceVersion": "2"}},
        }
        for _ in range(2):
            try:
                await expander.check(requests)
            except DriverError:
                failures += 1
    return bench.tap.bodies("PATCH data/status"), failures


async def test_each_write_of_an_expansion_builds_on_the_one_before(bench):
    patches, _ = await checked_twice(bench, await bench.plugin(), PENDING)
    assert [each["metadata"] for each in patches[:2]] == [{"resourceVersion": v} for v in "12"]
    assert [each["status"] for each in patches[:2]] == [
        {"allocatedResourceStatuses": {"storage": "NodeResizeInProgress"}},
        {"capacity": {"storage": "1"}, "conditions": None, "allocatedResourceStatuses": None},
    ]
    text = 'FileSystemResizeSuccessful: MountVolume.NodeExpandVolume succeeded for volume "pv-h" n'
    assert bench.events[:2] == [f"web Normal {text}", f"data Normal {text}"]


async def test_the_driver_s_code_decides_what_is_recorded_and_whether_it_is_asked_again(bench):
    plugin = await bench.plugin()
    status = {"conditions": PENDING["conditions"]}
    for codes, calls, infeasible in [
        ("INVALID_ARGUMENT NOT_FOUND OUT_OF_RANGE", 1, [True]),
        ("FAILED_PRECONDITION UNIMPLEMENTED", 1, [False]),
        ("INTERNAL", 2, [False, False]),
        ("ABORTED CANCELLED DEADLINE_EXCEEDED RESOURCE_EXHAUSTED UNAVAILABLE", 2, []),
    ]:
        for code in codes.split():
            plugin.answers[EXPAND] = StatusCode[code]
            patches, failures = await checked_twice(bench, plugin, status)
            assert len(plugin.requests[EXPAND]) == failures == calls
            assert ["NodeResizeInfeasible" in str(each) for each in patches] == infeasible


async def test_a_claim_that_another_node_completed_costs_one_call_and_no_write(bench):
    plugin = await bench.plugin()
    grown = {"capacity": {"storage": "1"}}
    for statuses, calls in (([grown], 0), ([None, grown], 1)):
        assert await checked_twice(bench, plugin, *statuses) == ([], 0)
        assert len(plugin.requests[EXPAND]) == calls


def test_a_finished_expansion_clears_all_conditions_of_resizing():
    names = "Resizing", "FileSystemResizePending", "ControllerResizeError", "NodeResizeError"
    claim = {"status": {"conditions": [{"type": name} for name in names]}}
    assert expansion.finished(claim, "1") == expansion.finished({}, "1")
    (added,) = expansion.failed({}, "why", 0, infeasible=False)["conditions"]
    assert not added.get("reason")
