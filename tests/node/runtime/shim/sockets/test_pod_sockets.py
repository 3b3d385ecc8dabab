"""The same socket calls in a real network namespace, and in a pod without one."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from podling.node.runtime.shim import linux
from tests.node.runtime.shim.sockets import socket_calls
from tests.node.runtime.shim.sockets.kept_pods import (
    NET_BIND_SERVICE,
    OUTSIDE,
    POD,
    PRIVATE,
    kept,
    own_network,
)

#: Runs Python in a new network namespace, with the pod's address as the first argument. A loopback
#: address gets a keeper that may not bind low ports. 192.0.2.1 is an address of that namespace.
IN_NAMESPACE = """
import asyncio, fcntl, ipaddress, os, pathlib, socket, struct, sys
from podling.node.listen_records import ListenRecords
from podling.node.runtime.shim import linux
from podling.node.runtime.shim.sockets import pod_cuts, pod_sockets, seccomp, socket_keeper

folder, program, pod, access = sys.argv[1:]
try:
    linux.unshare_user(0, 0)
    linux.unshare(0x40000000)  # CLONE_NEWNET
    with socket.socket() as control, socket.socket(socket.AF_INET6) as ipv6:
        fcntl.ioctl(control, 0x8914, struct.pack("16sH22x", b"lo", 1))  # SIOCSIFFLAGS
        for name, address in ((b"lo:1", "10.1.70.2"), (b"lo:2", "192.0.2.1")):
            request = struct.pack("16sHH4s16x", name, socket.AF_INET, 0, socket.inet_aton(address))
            fcntl.ioctl(control, 0x8916, request)  # SIOCSIFADDR
        other = socket.inet_pton(socket.AF_INET6, "2001:db8::1")
        fcntl.ioctl(ipv6, 0x8916, struct.pack("16sII", other, 128, 1))
except OSError:
    sys.exit(77)
command = [sys.executable, program, pod, "192.0.2.1"]
if not pod.startswith("127."):
    os.execv(sys.executable, command)
linux.remove_capabilities([10, 12, 13])  # NET_BIND_SERVICE, NET_ADMIN, NET_RAW
if access == "lent":  # Refuse pidfd_getfd.
    rows = (0x20, 0, 0, 0), (0x15, 0, 1, 438), (6, 0, 0, 0x50001), (6, 0, 0, 0x7FFF0000)
    linux.load_seccomp_filter(b"".join(struct.pack("=HBBI", *row) for row in rows))
ours, theirs = socket.socketpair()
if os.fork() == 0:
    seccomp.hand_over(theirs, creation=access == "lent")
    os.execv(sys.executable, command)
theirs.close()

async def keep():
    records = ListenRecords(pathlib.Path(folder))
    sockets = pod_sockets.PodSockets(ipaddress.IPv4Address(pod), records, host_network=False)
    cuts = pod_cuts.PodCuts()
    keeper = socket_keeper.SocketKeeper(sockets, records, None, cuts)
    keeper.serve(socket.recv_fds(ours, 1, 1)[1][0])
    await asyncio.to_thread(os.wait)

asyncio.run(keep())
"""
#: Each of these is in the manual.
DIFFERENT = {
    "bound_to 1 None": "POD",
    "bound_to 1 0.0.0.0": "POD",
    "bound_to 1 ::": "::ffff:POD",
    "bound_to 1 127.0.0.1": "POD",
    "bound_to 2 0.0.0.0": "POD",
    "stream 127.0.0.1 0 None POD": "('POD', True)",
    "stream POD 0 None 127.0.0.1": "('127.0.0.1', True)",
    "stream :: 0 None ::1": "('::ffff:127.0.0.1', True)",
    "beside_ipv4 ::1 :: 6004 6005": "0",
    "both_families 1 ('0.0.0.0', 'only::') 6002": "['0.0.0.0', '0.0.0.0']",
    "both_families 2 ('0.0.0.0', 'only::') 6002": "['0.0.0.0', '0.0.0.0']",
}
#: The namespace has the other host's address too, and so gives that where a real pod gets its own.
OWN_ADDRESS = {
    "own_address None 192.0.2.1": "('POD', True, b'..', 16, '0.0.0.0')",
    "own_address None ::ffff:192.0.2.1": "('::ffff:POD', True, b'..', 28, '::')",
    "own_address None 2001:db8::1": "('::1', True, b'..', 28, '::')",
}
PARTS = 4


def outcomes(folder: Path, pod: str, access: str = "") -> dict[str, str]:
    command = [sys.executable, "-c", IN_NAMESPACE, str(folder), socket_calls.__file__, pod, access]
    ran = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    if ran.returncode == 77:
        pytest.skip("needs a network namespace with IPv6")
    assert not ran.stderr
    return dict(json.loads(ran.stdout.replace(pod, "POD")))


@pytest.mark.ci_root
@pytest.mark.parametrize("access", ["copied", "lent"])
def test_socket_calls_end_as_in_a_network_namespace(tmp_path: Path, access: str) -> None:
    real = outcomes(tmp_path, "10.1.70.2")
    redirected = outcomes(tmp_path, "127.1.70.2", access)
    assert "timeout" not in real.values()
    expected = DIFFERENT | OWN_ADDRESS
    if access == "lent":  # Localhost and the pod's address cannot have the same TCP port.
        shared = [row for row in real if row.startswith(("both 1", "restarted 1"))]
        expected |= dict.fromkeys(shared, "EADDRINUSE")
    assert {row: seen for row, seen in redirected.items() if seen != real[row]} == expected


@pytest.mark.parametrize("part", range(PARTS))
def test_socket_calls_end_as_in_a_network_namespace_without_the_receiver(tmp_path, part) -> None:
    """This takes a fraction of the time, because only the pod is another process."""

    async def play(address: str, *, is_kept: bool) -> dict[str, str]:
        if is_kept:
            linux.remove_capabilities([NET_BIND_SERVICE])
        async with kept(tmp_path, address, is_kept=is_kept) as pod:
            rows = f"list(table({address!r}, {OUTSIDE!r}))[{part}::{PARTS}]"
            return json.loads((await pod.ask(f"as_json({rows})")).replace(address, "POD"))

    real = own_network(play)(PRIVATE, is_kept=False)
    assert "timeout" not in real.values()
    expected = {row: (DIFFERENT | OWN_ADDRESS).get(row, seen) for row, seen in real.items()}
    assert own_network(play)(POD, is_kept=True) == expected
