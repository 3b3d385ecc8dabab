import pytest

from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.config.allowed_clients import AllowedClients
from podling.cluster.errors import LauncherError


def test_the_ranges_and_the_cluster_itself_are_allowed():
    machines = set()
    allows = AllowedClients("192.0.2.0/24,198.51.100.7", "10.42.0.0/16", machines)
    assert all(map(allows, ["192.0.2.9", "198.51.100.7", "10.42.64.2", "127.0.0.1"]))
    assert not allows("198.51.100.8")
    machines.add("198.51.100.8")
    assert allows("198.51.100.8")


def test_a_wrong_range_is_refused():
    with pytest.raises(LauncherError, match=r"--allow-from: 192\.0\.2\.1/24 has host bits set"):
        ClusterSpec(allow_from="192.0.2.1/24")
