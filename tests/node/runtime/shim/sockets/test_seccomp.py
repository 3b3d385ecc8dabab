"""Which commands have their `getsockname` intercepted."""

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
os.kill(os.getpid(), signal.SIGSTOP)
assert server.getsockname()[0] == "127.1.70.2"
"""


@pytest.mark.parametrize(
    ("command", "choice", "expected"),
    [
        ("node nginx", "", True),
        ("docker-entrypoint.sh node", "", True),
        ("/usr/sbin/nginx", "", False),
        ("/docker-entrypoint.sh nginx -g", "", False),
        ("nginx", "true", True),
        ("node", "false", False),
    ],
)
def test_nginx_is_exempt_unless_the_pod_chooses(command, choice, expected):
    assert seccomp.needs_names(command.split(), choice) == expected


async def test_a_call_that_is_not_intercepted_waits_for_nobody(shim, watcher):
    namer = spec("python3", "-c", NAMER, address="127.1.70.2", intercepts_getsockname="false")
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
