"""Programs that bind everything, several on one port, as pods of one machine."""

import json
import os
import socket
import struct
from ipaddress import IPv4Address, ip_address
from pathlib import Path

import pytest

from podling.node.runtime.shim.protocol import ExecSpec
from podling.node.runtime.shim.sockets import pod_addresses
from podling.node.runtime.shim.sockets.pod_addresses import Address
from podling.node.runtime.streaming.pod_ports import PodPorts
from tests.node.runtime.launched import PATH, Watcher, spec
from tests.ports import free_ports
from tests.waiting import until

pytestmark = pytest.mark.also_as_root

POD = IPv4Address("127.1.70.2")
FIRST_OPEN_PORT = int(Path("/proc/sys/net/ipv4/ip_unprivileged_port_start").read_text())

SERVER = """
import socket, sys
family = getattr(socket, sys.argv[3])
server = socket.create_server(
    (sys.argv[1], int(sys.argv[2])), family=family, dualstack_ipv6=family == socket.AF_INET6
)
while True:
    client, (peer, *_) = server.accept()
    with client:
        client.sendall(f"{sys.argv[4]} {peer}".encode())
"""
CLIENT = """
import socket, sys
print(socket.create_connection((sys.argv[1], int(sys.argv[2]))).recv(100).decode(), end="")
"""


@pytest.mark.parametrize(
    ("ip", "only_ipv6", "bound", "connected"),
    [
        ("0.0.0.0", False, "127.1.70.2", "127.1.70.2"),
        ("127.0.0.1", False, "127.1.70.2", "127.1.70.2"),
        ("127.1.70.3", False, None, None),
        ("10.1.2.3", False, None, None),
        ("::", False, "::ffff:127.1.70.2", "::ffff:127.1.70.2"),
        ("::", True, "::1", "::ffff:127.1.70.2"),
        ("::1", True, "::1", "::ffff:127.1.70.2"),
        ("::ffff:127.0.0.1", False, "::ffff:127.1.70.2", "::ffff:127.1.70.2"),
    ],
)
def test_all_addresses_and_localhost_are_the_pod_s_own(
    ip: str, only_ipv6: bool, bound: str | None, connected: str | None
) -> None:
    address = Address(ip_address(ip), 80)
    found = pod_addresses.to_bind(address, POD, only_ipv6=only_ipv6)
    assert (found and str(found.ip)) == (bound and str(ip_address(bound)))
    found = pod_addresses.to_connect(address, POD)
    assert (found and str(found.ip)) == (connected and str(ip_address(connected)))


@pytest.mark.parametrize(
    "sockaddr",
    [
        struct.pack("=H2s4s8s", socket.AF_INET, b"\0P", bytes([1, 2, 3, 4]), b"12345678"),
        struct.pack("=H2s4s16sI", socket.AF_INET6, b"\0P", b"flow", bytes(range(16)), 7),
    ],
)
def test_an_address_is_written_as_it_was_read(sockaddr: bytes) -> None:
    address = pod_addresses.parse(sockaddr)
    assert address is not None
    assert address.port == 80
    assert pod_addresses.pack(address, sockaddr) == sockaddr


@pytest.mark.parametrize("sockaddr", [b"", b"\1", b"\1\0/run/x", b"\2\0\0P", b"\12\0" + bytes(20)])
def test_other_addresses_are_nothing(sockaddr: bytes) -> None:
    assert pod_addresses.parse(sockaddr) is None


def ask(ip: str, port: int) -> str:
    try:
        with socket.create_connection((ip, port), 30) as client:
            return client.recv(100).decode()
    except ConnectionError:
        return ""


@pytest.fixture
def port() -> int:
    return free_ports(1)[0]


@pytest.mark.ci_root
@pytest.mark.parametrize(
    ("host", "family"), [("", "AF_INET"), ("::", "AF_INET6"), ("localhost", "AF_INET")]
)
async def test_pods_that_bind_everything_share_a_port(
    watcher: Watcher, port: int, host: str, family: str
) -> None:
    pods = {name: f"127.1.70.{number}" for number, name in enumerate(("a", "b"), 2)}
    for name, address in pods.items():
        argv = ("python3", "-c", SERVER, host, str(port), family, name)
        await watcher.client.start_process(name, spec(*argv, address=address))
    for name, address in pods.items():
        await until(lambda n=name, a=address: ask(a, port).startswith(n), f"pod {name} to answer")  # type: ignore[misc]
    assert ask("127.0.0.1", port) == "", "the machine's own localhost is free"


@pytest.mark.ci_root
async def test_localhost_is_the_pod_s_own_and_others_see_its_address(
    watcher: Watcher, port: int
) -> None:
    for name, address in (("a", "127.1.70.2"), ("b", "127.1.70.3")):
        argv = ("python3", "-c", SERVER, "127.0.0.1", str(port), "AF_INET", name)
        await watcher.client.start_process(name, spec(*argv, address=address))
        await until(lambda a=address: bool(ask(a, port)), f"pod {name} to answer")  # type: ignore[misc]

    async def said(pod: str, to: str) -> str:
        argv = ("python3", "-c", CLIENT, to, str(port))
        result = await watcher.client.exec(pod, ExecSpec(argv, {"PATH": PATH}, "/"))
        return result.stdout.decode()

    assert await said("a", "localhost") == "a 127.0.0.1"
    assert await said("b", "127.0.0.1") == "b 127.0.0.1"
    assert await said("a", "127.1.70.3") == "b 127.1.70.2"


@pytest.mark.ci_root
async def test_a_sidecar_of_another_user_takes_over_only_the_pod_s_address(
    watcher: Watcher, port: int
) -> None:
    for name, host, user in (("main", "127.0.0.1", None), ("sidecar", str(POD), 4321)):
        argv = ("python3", "-c", SERVER, host, str(port), "AF_INET", name)
        await watcher.client.start_process(name, spec(*argv, address=str(POD), user=user))
        await until(lambda n=name: ask(str(POD), port).startswith(n), f"{name} to answer")  # type: ignore[misc]
    client = ("python3", "-c", CLIENT, "127.0.0.1", str(port))
    result = await watcher.client.exec("sidecar", ExecSpec(client, {"PATH": PATH}, "/"))
    assert result.stdout == b"main 127.0.0.1"
    for _ in range(8):
        assert ask(str(POD), port).startswith("sidecar")
        forwarded, writer = await PodPorts(str(POD), list).connect(str(port))
        assert (await forwarded.read()).startswith(b"main")
        writer.close()


@pytest.mark.release
@pytest.mark.parametrize(
    ("guards", "values", "number", "status"),
    [
        (True, {"user": 4321}, 81, 1),
        (True, {"withheld": (10,)}, 82, 1),
        (True, {"user": 4321}, 1024, 0),
        (True, {}, 83, 0),
        (False, {"user": 4321}, 84, 0),
    ],
)
async def test_a_guarded_low_port_needs_the_capability(watcher, guards, values, number, status):
    if os.getuid() or FIRST_OPEN_PORT != 1024:
        pytest.skip("needs root, and privileged ports")
    argv = "python3", "-c", f"import socket; socket.create_server(('', {number}))"
    ended = await watcher.run(
        "a", *argv, address=str(POD), host_network=True, guards_low_ports=guards, **values
    )
    assert ended.exit_code == status


@pytest.mark.ci_root
async def test_errors_are_the_program_s_own(watcher: Watcher, port: int) -> None:
    script = f"""
import json, os, socket
first = socket.create_server(("", {port}))
try:
    socket.create_server(("0.0.0.0", {port}))
except OSError as error:
    print(json.dumps(error.errno))
"""
    await watcher.client.start_process("a", spec("sleep", "1000", address=str(POD)))
    result = await watcher.client.exec(
        "a", ExecSpec(("python3", "-c", script), {"PATH": PATH}, "/")
    )
    assert json.loads(result.stdout) == 98, result.stderr


@pytest.mark.ci_root
@pytest.mark.parametrize(
    "script",
    [
        "s = create_server(('localhost', 0)); create_connection(('localhost', s.getsockname()[1]))",
        "s = create_server(('', PORT)); create_connection(('0.0.0.0', PORT))",
        "s = socket(type=SOCK_DGRAM); s.bind(('', PORT)); s.settimeout(30);"
        "socket(type=SOCK_DGRAM).sendto(b'!', ('localhost', PORT)); s.recv(1)",
        "assert {a[4][0] for a in getaddrinfo(None, PORT, flags=AI_PASSIVE)} <= {'0.0.0.0', '::'}",
    ],
)
async def test_a_pod_finds_its_own_sockets(watcher: Watcher, port: int, script: str) -> None:
    await watcher.client.start_process("a", spec("sleep", "1000", address=str(POD)))
    argv = ("python3", "-c", f"from socket import *; PORT = {port}; {script}; print('found')")
    result = await watcher.client.exec("a", ExecSpec(argv, {"PATH": PATH}, "/"))
    assert result.stdout == b"found\n", result.stderr
