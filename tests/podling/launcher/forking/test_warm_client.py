"""What a command sends to a warm server, for which a thread answers here."""

import contextlib
import json
import os
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from podling.launcher.forking import warm_client
from podling.launcher.forking.warm_client import GO, LENGTH_BYTES


@contextlib.contextmanager
def warm_server(address, answer):
    """Yield the future request, and the inodes of its descriptors."""

    def serve():
        with server.accept()[0] as connection:
            length, descriptors, _, _ = socket.recv_fds(connection, LENGTH_BYTES, 4)
            inodes = [os.fstat(each).st_ino for each in descriptors]
            for each in descriptors:
                os.close(each)
            request = connection.recv(int.from_bytes(length, "big"), socket.MSG_WAITALL)
            answer(connection)
            return json.loads(request), inodes

    with socket.socket(socket.AF_UNIX) as server, ThreadPoolExecutor() as pool:
        server.bind(f"\0{address}")
        server.listen()
        server.settimeout(60)
        yield pool.submit(serve)


def fork(connection):
    connection.sendall(b"4711")
    assert connection.recv(1) == GO


@pytest.fixture
def address(served):
    """With `served`, a client waits longer for the thread than its five seconds."""
    return f"podling-test-{os.getpid()}"


def test_a_fork_server_is_asked_for_with_the_whole_environment(address, tmp_path):
    assert not warm_client.is_taken(address)
    with warm_server(address, fork) as asked, open(__file__) as file:
        assert warm_client.is_taken(address)
        assert warm_client.request_fork(address, tmp_path, [file.fileno()]) == 4711
    request = {"root": str(tmp_path), "environment": dict(os.environ)}
    assert asked.result() == (request, [os.stat(__file__).st_ino])
    with warm_server(address, lambda _: None):
        assert warm_client.request_fork(address, tmp_path, []) is None


@pytest.mark.parametrize("name", ["LD_PRELOAD", "SSL_CERT_FILE", "PYTHONPATH", "TZ", "LC_ALL"])
def test_a_variable_that_is_read_only_at_the_start_selects_another_server(name, monkeypatch):
    usual = warm_client.address()
    monkeypatch.setenv("HTTPS_PROXY", "is taken over by the fork")
    assert warm_client.address() == usual != warm_client.address_ahead(usual)
    monkeypatch.setenv(name, "another")
    assert warm_client.address() != usual
