"""The fixtures that the tests of `cluster`, `launcher` and `admin` share."""

import contextlib
import socket

import pytest

from podling.cluster.network import network_claims
from tests.podling.cluster.served import SECONDS, ServedCluster


@pytest.fixture
def home(tmp_path, monkeypatch):
    """Keep what commands record outside of a cluster's directory in the test's own."""
    home = tmp_path / "home"
    home.mkdir()
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.setenv("XDG_CACHE_HOME", str(home / ".cache"))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(home / ".config"))
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.setattr(network_claims, "FOLDERS", (home,))
    return home


@pytest.fixture
def served(tmp_path, home, monkeypatch):
    """Blocking sockets are patient, since on a busy machine a serving thread may take seconds."""
    set_timeout = socket.socket.settimeout

    def set_long_timeout(connection, seconds):
        set_timeout(connection, seconds and max(seconds, SECONDS))

    monkeypatch.setattr(socket.socket, "settimeout", set_long_timeout)
    with contextlib.closing(ServedCluster(tmp_path / "c")) as served:
        yield served
