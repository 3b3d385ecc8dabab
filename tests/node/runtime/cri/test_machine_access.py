"""The pod of a project's user loses the machine's servers, and the ways around its filter."""

import os
import socket
import sys

import pytest

from podling.node import container_notes as notes
from podling.node.runtime.cri.machine_access import Machine
from podling.node.runtime.shim.isolation import landlock
from tests import abilities

pytestmark = [pytest.mark.also_as_root, pytest.mark.ci]

EARLIER = {notes.CONFINED: "always"}
LIMITED = EARLIER | {notes.LIMITED: "true"}
PROGRAM = """
import ctypes, errno, socket, sys

def ring():
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.syscall(425, 1, ctypes.create_string_buffer(120)) < 0:
        raise OSError(ctypes.get_errno(), "io_uring_setup")

def own_abstract():
    server = socket.socket(socket.AF_UNIX)
    server.bind("")
    server.listen()
    socket.socket(socket.AF_UNIX).connect(server.getsockname())

trials = {
    "server": lambda: socket.create_connection(("127.1.253.1", sys.argv[1])),
    "ingress": lambda: socket.create_connection(("127.1.253.1", sys.argv[2])),
    "abstract": lambda: socket.socket(socket.AF_UNIX).connect("\\0" + sys.argv[3]),
    "own_abstract": own_abstract,
    "io_uring": ring,
    "raw": lambda: socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_TCP),
    "packet": lambda: socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM),
    "sctp": lambda: socket.socket(proto=socket.IPPROTO_SCTP),
    "interfaces": socket.if_nameindex,
}
for name, trial in trials.items():
    try:
        trial()
        print(name, "works")
    except OSError as error:
        print(name, errno.errorcode[error.errno])
"""


@pytest.fixture
async def tried(node):
    """Returns a function that gives the outcomes of PROGRAM in a pod with some annotations."""
    abilities.require(abilities.PRIVATE_MOUNTS)
    name = f"podling-test-{os.getpid()}"
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_server(("127.0.0.1", 0)) as ingress,
        socket.socket(socket.AF_UNIX) as abstract,
    ):
        abstract.bind(f"\0{name}")
        abstract.listen()
        ports = [each.getsockname()[1] for each in (server, ingress)]
        await node.stop()
        await node.start(machine=Machine([("127.0.0.1", ports[1])]))

        async def run(annotations):
            filled = {key: text.format(server=ports[0]) for key, text in annotations.items()}
            command = sys.executable, "-c", PROGRAM, *map(str, ports), name
            container = await node.create(await node.sandbox(annotations=filled), *command)
            await node.start_container(container)
            assert (await node.ended(container)).exit_code == 0, node.log()
            return dict(map(str.split, node.log().splitlines()))

        yield run


async def test_the_servers_and_the_detours_are_closed(tried):
    assert await tried(LIMITED) == {
        "server": "ECONNREFUSED",
        "ingress": "works",
        "abstract": "EPERM" if landlock.version() >= landlock.SIGNALS else "works",
        "own_abstract": "works",
        "io_uring": "ENOSYS",
        "raw": "EPERM",
        "packet": "EAFNOSUPPORT",
        "sctp": "EPROTONOSUPPORT",
        "interfaces": "works",
    }


@pytest.mark.parametrize("ports", ["1,{server}", notes.ALL_PORTS])
async def test_an_administrator_can_allow_a_server_but_the_detours_stay_closed(tried, ports):
    found = await tried(LIMITED | {notes.MACHINE_PORTS: ports})
    assert (found["server"], found["io_uring"]) == ("works", "ENOSYS")


@pytest.mark.parametrize("annotations", [EARLIER, {notes.LIMITED: "true"}])
async def test_the_pods_of_an_earlier_deploy_and_of_an_administrator_keep_them(tried, annotations):
    found = await tried(annotations)
    assert (found["server"], found["abstract"]) == ("works", "works")
