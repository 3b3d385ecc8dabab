"""Which calls of which commands are not intercepted."""

import os
import signal

import pytest

from podling.node.runtime.shim import process_table
from podling.node.runtime.shim.sockets import seccomp
from tests.node.runtime.launched import spec
from tests.waiting import until

NAMER = """
import os, signal, socket
server = socket.create_server(("", 0))
master, worker = socket.socketpair()
master.send(b"quit")
os.kill(os.getpid(), signal.SIGSTOP)
assert server.getsockname()[0] == "127.1.70.2"
assert worker.recvmsg(9)[0] == b"quit"
"""


@pytest.mark.parametrize(
    ("command", "choice", "expected"),
    [
        ("node nginx", "", ""),
        ("docker-entrypoint.sh node", "", ""),
        ("/usr/sbin/nginx", "", "getsockname"),
        ("/docker-entrypoint.sh nginx -g", "", "getsockname"),
        ("nginx", "none", ""),
        ("node", "getsockname recvmsg", "getsockname recvmsg"),
    ],
)
def test_nginx_is_exempt_unless_the_pod_chooses(command, choice, expected):
    assert seccomp.direct_calls(command.split(), choice.split()) == set(expected.split())


async def test_a_call_that_is_not_intercepted_waits_for_nobody(shim, watcher):
    direct = "getsockname", "recvmsg"
    namer = spec("python3", "-c", NAMER, address="127.1.70.2", direct_calls=direct)
    pod = (await watcher.client.start_process("a", namer)).pid
    await until(lambda: process_table.stat(pod).state == "T", "the pod's stop")
    keepers = {shim.process.pid, *process_table.children(shim.process.pid)} - {pod}
    try:
        for pid in keepers:
            os.kill(pid, signal.SIGSTOP)
            await until(lambda pid=pid: process_table.stat(pid).state == "T", "the stop")
        os.kill(pod, signal.SIGCONT)
        await until(lambda: process_table.stat(pod).state == "Z", "the pod's end")
    finally:
        for pid in keepers:
            os.kill(pid, signal.SIGCONT)
    assert (await watcher.ended("a")).exit_code == 0
