"""A node whose pods have network namespaces, with its packet filter."""

import socket
from collections.abc import AsyncIterator
from contextlib import ExitStack, closing
from ipaddress import IPv4Network

import pytest

from podling.firewall.address_sets import AddressSet, parse
from podling.firewall.packet_rules import Direction, Permit, Rules
from podling.node.network.packet_filter import NodeFilter
from podling.node.network.pod_network import BridgeNetwork
from podling.node.network.router import Router
from tests.node.network.conftest import OUTSIDE

KINDS = pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM], ids=["tcp", "udp"])
NAMES = {socket.SOCK_STREAM: "TCP", socket.SOCK_DGRAM: "UDP"}


class Node:
    """The pods a, b and c with a namespace, and `process` without."""

    def __init__(self, network, shim_state, stack):
        self.network, self.shim_state, self.stack = network, shim_state, stack
        self.filter = NodeFilter(network, shim_state, shim_state / "pipe", None)
        self.namespaces, self.addresses, self.denied = {}, {}, []

    def set_of(self, *names):
        return AddressSet.of(parse(self.addresses[name]) for name in names)

    def only(self, caller, called, ports):
        """Return the rules that isolate `called` for ingress, except from `caller`."""
        permit = Permit(self.set_of(caller), self.set_of(called), ports)
        return Rules(ingress=Direction(self.set_of(called), (permit,)))

    def socket(self, name, kind, family=socket.AF_INET):
        with self.namespaces[name].entered():
            made = self.stack.enter_context(socket.socket(family, kind))
        made.settimeout(30)
        return made

    def server(self, name, kind, port):
        serving = self.socket(name, kind)
        serving.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        serving.bind((self.addresses[name], port))
        if kind == socket.SOCK_STREAM:
            serving.listen()
        return serving

    def can_call(self, caller, called, kind, port=80):
        """Whether a request and its reply get through, as opposed to being refused."""
        with self.server(called, kind, port) as serving, self.socket(caller, kind) as calling:
            try:
                calling.connect((self.addresses[called], port))
                calling.send(bytes(3000))
                if kind == socket.SOCK_STREAM:
                    with serving.accept()[0] as accepted:
                        accepted.send(accepted.recv(1))
                        return calling.recv(1) == b"\0"
                calling.send(b"")  # It fails if the first datagram was refused.
            except ConnectionRefusedError:
                return False
            serving.sendto(*serving.recvfrom(3000))
            return calling.recv(3000) == bytes(3000)


@pytest.fixture
async def node(machine, outside, tmp_path) -> AsyncIterator[Node]:
    with ExitStack() as stack:
        router = stack.enter_context(closing(Router.create(IPv4Network("10.44.0.0/16"), "test")))
        made = Node(BridgeNetwork(router, ["10.44.65.0/24"]), tmp_path, stack)
        for name in ("a", "b", "c", "process"):
            attached = await made.network.attach(name, own_namespace=name != "process")
            if attached.namespace:
                stack.callback(attached.namespace.close)
            made.namespaces[name] = attached.namespace or machine
            made.addresses[name] = attached.addresses[0]
        made.namespaces["outside"], made.addresses["outside"] = outside, OUTSIDE
        made.namespaces["service"], made.addresses["service"] = router.namespace, "10.44.0.9"
        for name in "abc":  # A new link can lose its first packets, and only TCP repeats them.
            assert made.can_call(name, "outside", socket.SOCK_STREAM, 1)
        stack.enter_context(made.filter.opened(made.denied.append))
        yield made
        await made.network.close()
