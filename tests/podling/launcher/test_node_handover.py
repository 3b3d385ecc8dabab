"""A node's ports stay open while its process is replaced."""

import socket
from concurrent.futures import ThreadPoolExecutor

from podling.launcher import node_handover
from podling.launcher.node_handover import giving, offering, taking


def test_a_client_that_came_meanwhile_is_served_by_the_new_process(stand_ins):
    layout = stand_ins.layout
    for name in ("forkserver", "node-1"):
        stand_ins.start(name)
    listener = socket.create_server(("127.0.0.1", 0))
    client = socket.create_connection(listener.getsockname())
    taken = []

    def give():
        with listener, offer.accept()[0] as connection:
            node_handover.send(connection, [listener])

    def take(name):
        taken.append(pool.submit(list, node_handover.receive(layout, taking(name))))

    stand_ins.on_start = take
    with offering(layout, giving("node-1")) as offer, ThreadPoolExecutor() as pool:
        assert not (layout.root / layout.socket(giving("node-1"))).stat().st_mode & 0o077
        offer.settimeout(60)
        pool.submit(give)
        node_handover.replace(layout, "node-1", stand_ins.said.append)
    (inherited,) = taken[0].result()
    with client, inherited, inherited.accept()[0] as accepted:
        assert accepted.getpeername() == client.getsockname()
        assert not inherited.get_inheritable(), "a program that the node runs would keep the port"
    assert stand_ins.stopped == ["node-1"] and len(stand_ins.said) == 1
    assert not list(layout.root.glob("run/node-1-*.sock"))
