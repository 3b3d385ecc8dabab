"""The address and the pod range of a machine that joins."""

import pytest

from podling.cluster.machines.roster import Machine, MachineError
from podling.cluster.state.cluster_file import Cluster
from podling.operate.agent import address_checks

CLUSTER = Cluster(1, 1, "10.44.0.0/16", "127.9.0.1", 6443, "10.44.0.10", "machines", (), ())


@pytest.mark.parametrize(
    ("address", "ranges", "error"),
    [
        ("10.44.0.1", {}, "uses for pods or Services"),
        ("10.0.0.2", {"a": "10.44.64.0/19", "b": "10.44.96.0/19"}, "no pod range is left"),
        ("10.0.0.2", {"node-new": "10.45.65.0/24"}, "is not in 10.44.64.0/18"),
        ("10.0.0.2", {"node-new": "10.44.65.0/24", "a": "10.44.64.0/23"}, "overlaps that of a"),
    ],
)
def test_what_does_not_fit_is_refused(address: str, ranges: dict[str, str], error: str) -> None:
    nodes = [{"metadata": {"name": n}, "spec": {"podCIDRs": [r]}} for n, r in ranges.items()]
    with pytest.raises(MachineError, match=error):
        address_checks.check(CLUSTER, Machine("new", address, "uid"), nodes)
