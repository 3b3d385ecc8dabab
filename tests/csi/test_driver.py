"""The tests' driver notices a caller's mistakes, since other tests rely on its silence."""

import asyncio
import os

import grpc
import pytest

from podling.node.csipb import csi_pb2, csi_pb2_grpc
from tests.csi.driver import Driver
from tests.csi.storage import publish_context
from tests.waiting import until

CAPABILITY = {"mount": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}


class Caller:
    def __init__(self, driver, channel, directory):
        self.driver = driver
        self.target = directory / "mount"
        self._stub = csi_pb2_grpc.NodeStub(channel)
        (directory / "staging").mkdir()
        self._fields = {
            "volume_id": "a",
            "staging_target_path": str(directory / "staging"),
            "target_path": str(self.target),
            "volume_capability": CAPABILITY,
            "publish_context": publish_context("a", "csi-node"),
        }

    async def __call__(self, verb, **changes):
        """Call a method, and return the name of the status code."""
        message = getattr(csi_pb2, f"Node{verb}VolumeRequest")
        known = message.DESCRIPTOR.fields_by_name
        fields = {name: value for name, value in self._fields.items() if name in known}
        try:
            await getattr(self._stub, f"Node{verb}Volume")(message(**fields | changes))
        except grpc.aio.AioRpcError as error:
            return error.code().name
        return "OK"


@pytest.fixture
async def call(tmp_path):
    async with Driver("disk.test", tmp_path / ("long" * 30), tmp_path, attach=True) as driver:
        with driver.storage.change() as state:
            state["nodes"]["csi-node"] = {"limit": 0}
            driver.storage.attach(state, "a", "csi-node", "SINGLE_NODE_WRITER")
        directory = os.open(driver.endpoint.parent, os.O_PATH)
        async with grpc.aio.insecure_channel(f"unix:/proc/self/fd/{directory}/csi.sock") as channel:
            yield Caller(driver, channel, tmp_path)
        os.close(directory)


async def test_calls_in_order_may_be_repeated_even_after_failing_halfway(call):
    call.driver.fail("NodePublishVolume", after=True)
    answers = [await call(verb) for verb in ("Stage", "Stage", "Publish")]
    assert answers == ["OK", "OK", "INTERNAL"]
    (call.target / "file").write_text("kept")

    for verb in ("Publish", "Unpublish", "Unpublish", "Unstage", "Unstage"):
        assert await call(verb) == "OK"

    assert not call.target.exists()
    assert (call.driver.storage.path("a") / "file").read_text() == "kept"
    assert call.driver.violations == []


async def test_each_mistake_is_refused_and_remembered(call):
    assert await call("Stage", volume_id="detached") == "FAILED_PRECONDITION"
    assert await call("Stage", publish_context={}) == "INVALID_ARGUMENT"
    assert await call("Stage", volume_capability=None) == "INVALID_ARGUMENT"
    assert await call("Publish") == "FAILED_PRECONDITION"
    call.driver.hang("NodeStageVolume")
    async with asyncio.TaskGroup() as group:
        group.create_task(call("Stage"))
        await until(lambda: call.driver.calls[-1].code is None, "the call hangs")
        assert await call("Unstage") == "ABORTED"
        call.driver.release()
    assert await call("Publish") == "OK"
    assert await call("Publish", readonly=True) == "ALREADY_EXISTS"
    assert await call("Unstage") == "FAILED_PRECONDITION"

    assert len(call.driver.violations) == 7
