"""The users of one server keep out of the networks of each other's stopped clusters."""

import os
import random
from pathlib import Path

import pytest

from podling.cluster.network import addresses, network_claims


@pytest.fixture(autouse=True)
def shared(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (tmp_path / "shared").mkdir()
    monkeypatch.setattr(network_claims, "FOLDERS", (tmp_path / "missing", tmp_path / "shared"))
    monkeypatch.setenv("XDG_CACHE_HOME", "/dev/null")  # No user sees another's cache.
    return tmp_path / "shared"


def stopped_cluster(file: Path) -> str:
    cluster, listener = addresses.design(1, 0, "local", random.Random(1), lambda: 1)
    with listener:
        file.touch()
        addresses.claim(cluster, file)
    return cluster.api_url


@pytest.mark.ci
def test_thirty_users_with_three_clusters_each_get_different_networks(tmp_path: Path) -> None:
    assert len({stopped_cluster(tmp_path / str(n)) for n in range(90)}) == 90


def test_a_cluster_is_made_although_all_networks_are_claimed(shared: Path, tmp_path: Path) -> None:
    for number in range(300):
        (shared / f"podling-network-1-{number}-a").touch()
    assert stopped_cluster(tmp_path / "c")
    assert len(os.listdir(shared)) == 301, "what is no link is not Podling's"


def test_a_cluster_has_one_claim_for_as_long_as_it_exists(shared: Path, tmp_path: Path) -> None:
    file = tmp_path / "cluster.yaml"
    file.touch()
    network_claims.claim(7, file)
    network_claims.claim(8, file)
    os.utime(next(shared.iterdir()), ns=(1, 1), follow_symlinks=False)
    assert network_claims.times() == {8: 1}
    network_claims.renew()
    assert network_claims.times()[8] > 1
    file.unlink()
    network_claims.renew()
    assert not os.listdir(shared)
