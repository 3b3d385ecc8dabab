"""The addresses that a gRPC server listens on."""

import socket

import pytest

from podling.aiokit.rpc import listeners


def test_an_address_that_another_process_listens_on_is_refused() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, pytest.raises(OSError, match="in use"):
        listeners.bind(f"127.0.0.1:{server.getsockname()[1]}")


def test_an_address_of_another_machine_is_refused() -> None:
    with pytest.raises(OSError, match="assign"):
        listeners.bind("192.0.2.1:0")


@pytest.mark.parametrize("address", ["127.0.0.1:0", "localhost:0", "[::]:0", "0.0.0.0:0", ":0"])
def test_these_addresses_include_the_loopback_of_ipv4(address: str) -> None:
    outcomes = []
    for listener in listeners.bind(address):
        with listener, socket.socket() as caller:
            outcomes.append(caller.connect_ex(("127.0.0.1", listener.getsockname()[1])))
    assert 0 in outcomes
