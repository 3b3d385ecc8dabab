"""The report of a shim leads to all the limits that apply, and to no other."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from podling.launcher.checks import machine_limits
from podling.launcher.mapping import mapping_checks
from podling.launcher.node_handover import offering
from podling.node.runtime.shim import protocol

UNISOLATED = ["read the cluster's keys", "no ServiceAccount token", "images cannot run"]
TRIED = {
    "uid": "7",
    "mount_namespace": "subordinate",
    "cgroup_controllers": "cpu memory pids",
    "redirects_sockets": "true",
    "socket_access": "copied",
    "grants": "true",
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
    assert len(found) == len(expected) and all(map(str.count, found, expected, strict=False)), found


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"landlock": "2"}, ["modes", "empty", "signal", "sockets"]),
        ({"landlock": "4"}, ["modes", "signal", "sockets"]),
        ({"landlock": "6"}, ["modes", "sockets"]),
        ({"landlock": "9"}, ["modes"]),
        ({"landlock": "9", "shared_place": "/tmp"}, ["keys", "modes"]),
    ],
)
def test_what_landlock_leaves_open_is_named(changes, expected):
    tried = TRIED | {"mount_namespace": "none"} | changes
    first, *_ = machine_limits.limits(machine_limits.of_report(tried, private_network=True))
    assert [*filter(first.count, ("keys", "modes", "empty", "signal", "sockets"))] == expected


def test_a_shim_that_does_not_cover_the_homes_is_a_limit():
    tried = {name: value for name, value in TRIED.items() if name != "grants"}
    found = machine_limits.limits(machine_limits.of_report(tried, private_network=True))
    assert found == [machine_limits.OLD_SHIM]


def test_without_a_shim_no_limit_is_known():
    for say in (machine_limits.limits, machine_limits.problems, machine_limits.describe):
        assert say(None) == []


@pytest.mark.parametrize("way", ["none", "root"])
def test_the_abilities_are_those_that_a_running_shim_reports(served, way):
    def greet():
        for hello in (b"", *[protocol.encode({"capabilities": tried})] * 2):
            with server.accept()[0] as connection:
                connection.sendall(hello)

    tried = TRIED | {"mount_namespace": way}
    layout = served.layout
    assert machine_limits.of_nodes(layout, served.cluster) is None
    with offering(layout, "node-1-shim") as server, ThreadPoolExecutor() as pool:
        server.settimeout(60)
        pool.submit(greet)
        assert machine_limits.of_nodes(layout, served.cluster) is None, "that shim was ending"
        found = machine_limits.of_nodes(layout, served.cluster)
        assert mapping_checks.lacks_namespaces(layout) == (way == "none")
    assert (found.tried, found.loopback, found.ids_problem) == (tried, True, "")


def test_a_shim_that_is_too_old_to_limit_pods_is_named_with_the_remedy():
    def notes(tried):
        return machine_limits.notes(machine_limits.of_report(tried, private_network=False))

    assert "podling down" in notes(TRIED)[0]
    assert notes(TRIED | dict.fromkeys(protocol.LATER_FEATURES, "true")) == []
