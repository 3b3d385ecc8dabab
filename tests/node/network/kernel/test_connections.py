"""Aborts connections in a network namespace of the test's own."""

import os
import socket
import subprocess
from contextlib import ExitStack, closing

import pytest

from podling.node.network.kernel import connections
from podling.node.network.kernel.namespaces import Namespace

pytestmark = [pytest.mark.release, pytest.mark.skipif(os.geteuid() != 0, reason="needs root")]


@pytest.mark.parametrize("prefix", ["", "::ffff:"])
def test_only_connections_between_the_given_addresses_fail(prefix):
    with closing(Namespace.create()) as own, own.entered(), ExitStack() as stack:
        subprocess.check_call(["ip", "link", "set", "lo", "up"])
        port = stack.enter_context(socket.create_server(("", 0))).getsockname()[1]
        aborted, *others = (
            stack.enter_context(
                socket.create_connection((prefix + called, port), 5, (prefix + caller, 0))
            )
            for caller, called in [
                ("127.0.0.2", "127.0.0.3"),
                ("127.0.0.2", "127.0.0.4"),
                ("127.0.0.5", "127.0.0.3"),
            ]
        )
        connections.abort({"127.0.0.2"}, {"127.0.0.3"})
        with pytest.raises(ConnectionAbortedError):
            aborted.recv(1)
        assert [each.send(b"x") for each in others] == [1, 1]
