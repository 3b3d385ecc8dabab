"""A test's thread runs in a network namespace of its own, which stands for a machine."""

import subprocess
from collections.abc import Iterator
from contextlib import closing

import pytest

from podling.node.network.kernel.namespaces import Namespace, set_sysctls
from tests import abilities

MACHINE, OUTSIDE = "192.168.7.1", "192.168.7.2"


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
