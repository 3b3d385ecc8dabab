"""A test's thread runs in a network namespace of its own, which stands for a machine."""

import asyncio
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing, nullcontext
from ipaddress import IPv4Network

import pytest

from podling.node.network.kernel.namespaces import Namespace, set_sysctls
from podling.node.network.router import Router
from tests import abilities
from tests.node.network.manual_clock import ManualLoop
from tests.steady_loop import SteadyLoop

MACHINE, OUTSIDE = "192.168.7.1", "192.168.7.2"
NETWORK = IPv4Network("10.44.0.0/16")
PODS = IPv4Network("10.44.65.0/24")
TCP = socket.SOCK_STREAM
UDP = socket.SOCK_DGRAM


def pytest_asyncio_loop_factories(item):
    return {"manual": ManualLoop} if "loop" in item.fixturenames else {"steady": SteadyLoop}


@pytest.fixture
async def loop():
    """A test that uses this moves the clock itself, and may leave no task and no reader."""
    running = asyncio.get_running_loop()
    errors = []
    running.set_exception_handler(lambda _, context: errors.append(context))
    watched = running.watched
    yield running
    await running.advance(0)
    assert asyncio.all_tasks() == {asyncio.current_task()}
    assert (running.watched, errors) == (watched, [])


def ip(*commands: str) -> str:
    """What iproute2 prints, in the namespace of this thread."""
    return subprocess.check_output(
        ["ip", "-4", "-batch", "-"], input="\n".join(commands), text=True
    )


@pytest.fixture
def machine() -> Iterator[Namespace]:
    abilities.require(abilities.MACHINES)
    namespace = Namespace.create()
    with closing(namespace), namespace.entered():
        set_sysctls({"ipv4/ip_forward": 0, "ipv4/conf/all/rp_filter": 1})
        ip("link set lo up")
        yield namespace


@pytest.fixture
def outside(machine: Namespace) -> Iterator[Namespace]:
    """A neighbour: the machine's gateway, which in turn routes everything to the machine."""
    with closing(Namespace.create()) as namespace:
        ip(f"link add eth0 type veth peer name eth0 netns {namespace.path}")
        for side, own, other in ((machine, MACHINE, OUTSIDE), (namespace, OUTSIDE, MACHINE)):
            with side.entered():
                ip(f"address add {own}/24 dev eth0", "link set eth0 up", "link set lo up")
                ip(f"route add default via {other}")
        yield namespace


@pytest.fixture
def router(machine):
    with closing(Router.create(NETWORK, "test")) as made:
        yield made


@pytest.fixture
def bound(machine):
    """Makes non-blocking sockets that end with the test. A TCP socket with a port listens."""

    def bind(kind, address, port=0, namespace=None):
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        with namespace.entered() if namespace else nullcontext():
            made = stack.enter_context(socket.socket(family, kind | socket.SOCK_NONBLOCK))
        made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, kind == TCP)
        made.bind((address, port))
        if port and kind == TCP:
            made.listen()
        return made

    with ExitStack() as stack:
        yield bind
