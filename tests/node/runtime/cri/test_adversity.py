"""The runtime with a shim that stops, a disk that is full, and output that does not end."""

import signal
import subprocess
import time
from collections.abc import AsyncIterator
from pathlib import Path

import grpc.aio
import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.shim.shim import ShimLimits
from podling.node.runtime.shim.stdio.output import PREFIX
from tests.node.runtime.launched import ShimProcess
from tests.node.runtime.served import Node
from tests.waiting import becomes, until

pytestmark = pytest.mark.also_as_root


@pytest.mark.ci
async def test_a_start_that_a_stopping_shim_refuses_is_no_restart(node: Node) -> None:
    await node.run("sh", "-c", "trap 'echo stopping' TERM; echo up; while :; do sleep 0.05; done")
    await until(lambda: "up" in node.log(), "the trap")
    refused = await node.create(await node.sandbox("late"), "true")
    assert node.shim.process is not None
    node.shim.process.send_signal(signal.SIGTERM)
    await until(lambda: "stopping" in node.log(), "the shim to begin its stop")
    with pytest.raises(grpc.aio.AioRpcError, match="is stopping"):
        await node.start_container(refused)
    assert (await node.status(refused)).state == cri.CONTAINER_CREATED


@pytest.mark.release
async def test_fast_output_is_slowed_down_and_not_lost(node: Node) -> None:
    lines = 2 * ShimLimits().log_rate // PREFIX
    began = time.perf_counter()
    assert (await node.ended(await node.run("seq", str(lines)))).exit_code == 0
    assert time.perf_counter() - began > 0.5  # No machine is too slow for this.
    assert node.log().endswith(f"{lines}\n")


@pytest.fixture
async def small(folder: Path) -> AsyncIterator[Node]:
    """A node with all its files on a disk of one MiB."""
    mount = ["mount", "-t", "tmpfs", "-o", "size=1m", "small", str(folder)]
    if subprocess.run(mount, capture_output=True, check=False).returncode:  # noqa: ASYNC221
        pytest.skip("this user may not mount a tmpfs")
    node = Node(folder, ShimProcess(folder))
    try:
        assert node.shim.start()
        await node.start()
        yield node
    finally:
        await node.stop()
        node.shim.close()
        subprocess.run(["umount", "--lazy", folder], check=True)  # noqa: ASYNC221


@pytest.mark.release
async def test_on_a_full_disk_containers_run_on_and_can_be_removed(small: Node) -> None:
    sandbox = await small.sandbox()
    script = "trap 'seq 100000; exit 7' TERM; echo up; while :; do sleep 0.05; done"
    container = await small.create(sandbox, "sh", "-c", script)
    await small.start_container(container)
    await until(lambda: "up" in small.log(), "the trap")
    with pytest.raises(OSError, match="No space"):
        (small.folder / "filler").write_bytes(bytes(2 << 20))
    with pytest.raises(grpc.aio.AioRpcError, match="No space left on device"):
        await small.sandbox("late")
    await small.cri.StopContainer(cri.StopContainerRequest(container_id=container, timeout=60))
    assert (await small.status(container)).exit_code == 7
    assert small.log().endswith("\n")
    await small.cri.RemovePodSandbox(cri.RemovePodSandboxRequest(pod_sandbox_id=sandbox))
    (small.folder / "filler").unlink()
    assert (await small.ended(await small.run("true", name="late"))).exit_code == 0


@pytest.mark.ci
async def test_the_runtime_is_not_ready_while_its_shim_hangs(node: Node) -> None:
    async def is_ready() -> bool:
        return (await node.cri.Status(cri.StatusRequest())).status.conditions[0].status

    node.shim.process.send_signal(signal.SIGSTOP)
    await becomes(is_ready, False)
    node.shim.process.send_signal(signal.SIGCONT)
    await becomes(is_ready, True)
    assert (await node.ended(await node.run("true"))).exit_code == 0
