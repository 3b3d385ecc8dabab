"""The report of a shim leads to all the limits that apply, and to no other."""

import pytest

from podling.launcher import machine_limits

UNISOLATED = ["read the cluster's keys", "no ServiceAccount token", "images cannot run"]
TRIED = {
    "uid": "7",
    "mount_namespace": "subordinate",
    "cgroup_controllers": "cpu memory pids",
    "redirects_sockets": "true",
    "socket_access": "copied",
}


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"mount_namespace": "none"}, [*UNISOLATED, "run as your user"]),
        ({"mount_namespace": "none", "uid": "0"}, [*UNISOLATED, "cannot use volumes"]),
        ({"socket_access": "lent", "other_users_reason": "refused"}, []),
        ({"socket_access": "none", "redirects_sockets": ""}, []),
    ],
)
def test_the_limits_of_a_private_network(changes, expected):
    found = machine_limits.limits(machine_limits.of_report(TRIED | changes, private_network=True))
    assert len(found) == len(expected) and all(map(str.count, found, expected)), found


def test_without_a_shim_no_limit_is_known():
    for say in (machine_limits.limits, machine_limits.problems, machine_limits.describe):
        assert say(None) == []
