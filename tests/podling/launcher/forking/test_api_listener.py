"""The API's address refuses clients while nobody serves it, and stays the cluster's."""

import socket

import pytest

from podling.launcher.forking.api_listener import ApiListener


def test_a_closed_listener_refuses_clients_and_other_servers_until_it_opens_again(listener):
    address = listener.getsockname()
    shared = ApiListener(listener)
    for _ in range(2):
        shared.set_open(False)
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(address)
    with pytest.raises(OSError, match="in use"):
        socket.create_server(address)
    shared.set_open(True)
    with socket.create_connection(address) as client, listener.accept()[0] as accepted:
        assert accepted.getpeername() == client.getsockname()
