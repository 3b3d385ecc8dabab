"""A pod's socket calls under signals, and without the process that receives them."""

import os
import re
import signal
from pathlib import Path

import pytest

from podling.node.runtime.shim import process_table
from tests.node.runtime.launched import ShimProcess, Watcher, alive, spec
from tests.waiting import until

BINDER = """
import os, signal, socket
signal.signal(signal.SIGUSR1, lambda *_: None)
socket.create_server(("", 0))
os.kill(os.getpid(), signal.SIGSTOP)
assert socket.create_server(("", 0)).getsockname()[0] == "127.1.70.2"
"""
TALKER = """
import os, signal, socket
server = socket.create_server(("", 0))
pairs = [(socket.create_connection(server.getsockname()), server.accept()[0]), socket.socketpair()]
os.kill(os.getpid(), signal.SIGSTOP)
for one, other in pairs * 50:
    one.sendmsg([b"!?"])
    assert other.recvmsg(1)[0] + other.recvfrom(1)[0] == b"!?"
    assert one.getsockname() == other.getpeername()
"""


async def reaches(pid: int, states: str) -> None:
    file = Path(f"/proc/{pid}/status")
    await until(lambda: bool(re.search(f"State:\t[{states}]", file.read_text())), states)


async def stopped_pod(shim, watcher, program=BINDER) -> tuple[int, int, int]:
    """Return the IDs of the shim, its receiver, and a pod that has stopped itself."""
    assert shim.process is not None
    binder = spec("python3", "-c", program, address="127.1.70.2")
    pod = (await watcher.client.start_process("a", binder)).pid
    await reaches(pod, "T")
    (receiver,) = set(process_table.children(shim.process.pid)) - {pod}
    return shim.process.pid, receiver, pod


@pytest.mark.release
@pytest.mark.skipif(int(os.uname().release.split(".")[0]) < 6, reason="needs a newer kernel")
async def test_a_signal_does_not_cancel_a_call_that_waits_for_a_busy_shim(
    shim: ShimProcess, watcher: Watcher
) -> None:
    parent, receiver, pod = await stopped_pod(shim, watcher)
    os.kill(parent, signal.SIGSTOP)
    try:
        await reaches(parent, "T")
        os.kill(pod, signal.SIGCONT)
        await reaches(pod, "S")
        await reaches(receiver, "S")
        os.kill(pod, signal.SIGUSR1)
        await reaches(pod, "DZ")
    finally:
        os.kill(parent, signal.SIGCONT)
    assert (await watcher.ended("a")).exit_code == 0


@pytest.mark.ci_root
async def test_established_connections_do_not_wait_for_a_busy_shim(shim, watcher):
    parent, _, pod = await stopped_pod(shim, watcher, TALKER)
    os.kill(parent, signal.SIGSTOP)
    try:
        await reaches(parent, "T")
        os.kill(pod, signal.SIGCONT)
        await reaches(pod, "Z")
    finally:
        os.kill(parent, signal.SIGCONT)
    assert (await watcher.ended("a")).exit_code == 0


@pytest.mark.release
async def test_pods_outlive_the_receiver(shim: ShimProcess, watcher: Watcher) -> None:
    _, receiver, pod = await stopped_pod(shim, watcher)
    os.kill(receiver, signal.SIGKILL)
    await until(lambda: not alive(receiver), "the receiver to end")
    os.kill(pod, signal.SIGCONT)
    assert (await watcher.ended("a")).exit_code == 0


@pytest.mark.release
async def test_the_receiver_ends_with_a_killed_shim(shim: ShimProcess, watcher: Watcher) -> None:
    parent, receiver, _ = await stopped_pod(shim, watcher)
    os.kill(parent, signal.SIGKILL)
    await until(lambda: not alive(receiver), "the receiver to end")
