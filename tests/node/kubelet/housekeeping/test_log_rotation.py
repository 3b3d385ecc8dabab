"""One round of log rotation, with the documented defaults: five files of 10Mi."""

import os

from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.housekeeping.log_rotation import LogPolicy, LogRotation
from tests.node.kubelet.builders import exited, running
from tests.node.kubelet.housekeeping.chores import run_for, runtime_with
from tests.node.kubelet.virtual_node import UNAVAILABLE, clock
from tests.virtual_time import in_virtual_time


@in_virtual_time
async def test_only_the_full_logs_of_running_containers_are_rotated(tmp_path):
    older = [f"full.{letter}" for letter in "caebd"]
    for time, name in enumerate(["refused", "full", "small", "ended", *older]):
        with open(tmp_path / name, "wb") as file:  # noqa: ASYNC230
            file.truncate((10 << 20) - (name == "small"))
        os.utime(tmp_path / name, (time, time))
    names = "refused", "missing", "small", "full"
    wire, client, cache = runtime_with(
        *(running(name, log_path=f"{tmp_path}/{name}") for name in names),
        exited(log_path=f"{tmp_path}/ended"),
    )
    wire.answers["ReopenContainerLog"] = lambda request: (
        UNAVAILABLE if request.container_id == "refused-0" else cri.ReopenContainerLogResponse()
    )
    before_removal = set()
    rotation = LogRotation(
        LogPolicy(), client, cache, clock, lambda _: before_removal.update(os.listdir(tmp_path))
    )
    await run_for(15, rotation.run())
    assert before_removal >= set(older)
    assert [call[2].container_id for call in wire.calls] == ["refused-0", "missing-0", "full-0"]
    kept = {"refused", "small", "ended", "full.20260101-000010", *older[2:]}
    assert set(os.listdir(tmp_path)) == kept
