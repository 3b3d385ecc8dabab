"""A new cluster does not take the network of one that is down."""

import random
from pathlib import Path

import pytest

from podling.cluster.network import addresses


def network_of_a_stopped_cluster() -> str:
    cluster, listener = addresses.design(1, 0, "local", random.Random(1), lambda: 1)
    listener.close()
    return cluster.network


def test_networks_are_chosen_in_turn(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    assert len({network_of_a_stopped_cluster() for _ in range(3)}) == 3


def test_the_cache_need_not_be_writable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", "/dev/null")
    assert network_of_a_stopped_cluster().startswith("127.")
