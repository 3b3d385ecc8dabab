"""A process finds its cgroups on every layout of /sys/fs/cgroup."""

import pytest

from podling.node.runtime.cgroups.delegation import own_directories

V2 = "30 24 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate"
V1 = "31 24 0:27 {} /cg/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct"


@pytest.mark.parametrize(
    ("mounts", "membership", "expected"),
    [
        (V2, "0::/user.slice/a:b.scope", {"": "/cg/user.slice/a:b.scope"}),
        (V2, "0::/", {"": "/cg"}),
        (V2, "0::/../outside", {}),
        (
            V1.format("/"),
            "2:cpu,cpuacct:/a\n0::/",
            dict.fromkeys(("cpu", "cpuacct"), "/cg/cpu,cpuacct/a"),
        ),
        (V1.format("/docker/1"), "2:cpu:/docker/1", {"cpu": "/cg/cpu,cpuacct"}),
        (V1.format("/docker/1"), "2:cpu:/docker/12", {}),
        ("1 0 8:1 / / rw - ext4 /dev/sda rw", "0::/", {}),
    ],
)
def test_own_directories(mounts: str, membership: str, expected: dict[str, str]) -> None:
    assert own_directories(mounts, membership) == expected
