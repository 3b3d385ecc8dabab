"""Redirection of sockets on machines that allow less of it."""

import subprocess
import sys
from pathlib import Path

import pytest

from podling.node.kubelet.containers import unsupported_fields
from podling.node.runtime.cri import levels
from tests.ports import free_ports

pytestmark = pytest.mark.also_as_root

WITHOUT_PIDFD_GETFD = """
import asyncio, ctypes, ipaddress, os, pathlib, socket, struct, sys
from podling.node.listen_records import ListenRecords
from podling.node.runtime.shim import linux
from podling.node.runtime.shim.sockets import pod_cuts, pod_sockets, seccomp, socket_keeper, trial

rows = (0x20, 0, 0, 0), (0x15, 0, 1, 438), (6, 0, 0, 0x50001), (6, 0, 0, 0x7FFF0000)
program = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *row) for row in rows))
linux.forbid_new_privileges()
linux.syscall(seccomp.NUMBERS.seccomp, 1, 0, struct.pack("HP", 4, ctypes.addressof(program)))
assert trial.run().access == "lent"
ours, theirs = socket.socketpair()
if os.fork() == 0:
    seccomp.hand_over(theirs)
    port = int(sys.argv[1])
    server = socket.create_server(("", port))
    beside = socket.create_server(("::", port), family=socket.AF_INET6)
    socket.create_connection(("127.0.0.1", port))
    print(server.getsockname()[0], "nested:", trial.run().access)
    sys.exit()

async def keep():
    (listener,) = socket.recv_fds(ours, 1, 1)[1]
    pod, records = ipaddress.IPv4Address("127.1.70.9"), ListenRecords(pathlib.Path(sys.argv[2]))
    sockets = pod_sockets.PodSockets(pod, records, host_network=False)
    socket_keeper.SocketKeeper(sockets, records, None, pod_cuts.PodCuts()).serve(listener)
    await asyncio.to_thread(os.wait)

asyncio.run(keep())
"""
#: Without the listener, every intercepted call fails.
WITHOUT_A_SHIM = """
import os, socket
from podling.node.runtime.shim.sockets import seccomp

server = socket.create_server(("127.0.0.1", 0))
client = socket.create_connection(server.getsockname())
accepted = server.accept()[0]
os.close(seccomp.watch())
socket.socket(type=socket.SOCK_DGRAM).close()
client.dup().send(b"!")
print(accepted.recv(1).decode())
"""


def test_calls_that_cannot_have_an_address_are_not_intercepted() -> None:
    assert subprocess.check_output([sys.executable, "-c", WITHOUT_A_SHIM], timeout=120) == b"!\n"


@pytest.mark.ci
def test_addresses_are_overwritten_and_another_listener_is_noticed(tmp_path: Path) -> None:
    command = [sys.executable, "-c", WITHOUT_PIDFD_GETFD, str(free_ports(1)[0]), str(tmp_path)]
    assert subprocess.check_output(command, text=True, timeout=120) == "127.1.70.9 nested: none\n"


def test_without_it_and_without_a_namespace_the_port_is_named() -> None:
    pod = {"spec": {"containers": [{"name": "c", "ports": [{"containerPort": 80}]}]}}
    found = {"mount_namespace": "root", "uid": "0", "propagation": "shared"}
    offered = levels.available(found, bridged=True)
    assert unsupported_fields.ignored(pod, offered["container"]) == []
    (field,) = unsupported_fields.ignored(pod, offered["sandboxed"])
    assert "containerPort 80 " in field
