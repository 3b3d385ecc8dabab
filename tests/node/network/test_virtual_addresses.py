import ctypes
import socket
import struct
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from podling.node.network.virtual_addresses import LocalRoutes
from tests.node.network import judges
from tests.node.network.conftest import UDP, ip
from tests.waiting import eventually


def test_an_address_is_announced_once_on_its_own_link_as_rfc_5227_says(outside):
    mac = bytes.fromhex(judges.links()["eth0"]["address"].replace(":", ""))
    eventually(lambda: "state UP" in ip("link show eth0"), 30, lambda: "the link to carry frames")
    ip("route add blackhole 192.168.0.0/16")
    with outside.entered():
        neighbor = socket.socket(socket.AF_PACKET, UDP, socket.htons(0x0806))
    neighbor.settimeout(30)
    with neighbor, judges.no_descriptor_left(), closing(LocalRoutes()) as held:
        held.add("192.0.2.1")
        for address in ("192.168.7.240", "192.168.7.241"):
            held.add(address)
            own = socket.inet_aton(address)
            assert (
                neighbor.recv(99) == bytes.fromhex("0001080006040001") + mac + own + bytes(6) + own
            )
        held.remove("192.168.7.240")
        with closing(LocalRoutes()) as other:
            other.remove("192.168.7.241")
        assert {each.split()[1] for each in judges.routes()} == {"192.0.2.1", "192.168.7.241"}
        assert sum(name.startswith("podlb") for name in judges.links()) == 1


def test_without_privileges_only_an_address_that_is_local_already_can_be_added(machine):
    def unprivileged():
        this_thread = struct.pack("Ii", 0x20080522, 0)  # capset(2), version 3
        assert ctypes.CDLL(None).capset(this_thread, bytes(24)) == 0
        with closing(LocalRoutes()) as held:
            held.add("127.0.0.9")
            held.remove("127.0.0.9")
            with pytest.raises(PermissionError):
                held.add("192.0.2.1")

    with ThreadPoolExecutor(1) as thread:
        thread.submit(unprivileged).result()
