import contextlib
import os

from podling.node.network.kernel.listening_sockets import list_listeners, owners
from tests.node.network.conftest import TCP, UDP


def test_the_servers_that_ipv4_reaches_are_listed_and_no_clients(bound):
    shown = {
        "127.0.0.5": "127.0.0.5",
        "": "0.0.0.0",
        "::": "0.0.0.0",
        "::ffff:127.0.0.6": "127.0.0.6",
    }
    expected = []
    for kind, protocol in ((TCP, "TCP"), (UDP, "UDP")):
        for port, address in enumerate(shown, 1000):
            inode = os.fstat(bound(kind, address, port).fileno()).st_ino
            expected.append((shown[address], port, protocol, inode))
        bound(kind, "::1", 999)
        bound(kind, "").connect_ex(("127.0.0.5", 1000))
    assert sorted(list_listeners()) == sorted(expected)


def test_a_listener_has_the_user_that_its_descriptor_shows(bound):
    servers = [bound(kind, "", 1000).fileno() for kind in (TCP, UDP)]
    for user, server in enumerate(servers, 70):
        with contextlib.suppress(OSError):  # Only the machine's root has other users.
            os.fchown(server, user, -1)
    assert owners() == {each.st_ino: each.st_uid for each in map(os.fstat, servers)}
