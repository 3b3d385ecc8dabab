"""The files of cgroup v2, in a plain directory, so that a machine with v1 tests them too.

Names, formats and defaults are from Linux's Documentation/admin-guide/cgroup-v2.rst. The
conversions from CRI's units are those of opencontainers/cgroups, which runc uses.
"""

import math
import os
import signal
import subprocess
from pathlib import Path

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.cgroups import delegation, v2
from podling.node.runtime.cgroups.cgroup import Cgroup
from podling.node.runtime.cgroups.values import BlockIo, Limits, Usage
from podling.node.runtime.cri.pod_cgroups import limits_of

pytestmark = pytest.mark.also_as_root

DEFAULTS = {
    "cpu.weight": "100",
    "cpu.max": "max 100000",
    "memory.max": "max",
    "memory.swap.max": "max",
    "pids.max": "max",
}
FILES = [*DEFAULTS, "memory.oom.group", "cgroup.procs", "cgroup.subtree_control", "cgroup.kill"]


def cgroup(directory: Path, controllers: str = "cpu memory pids") -> Cgroup:
    """Return a cgroup with the files of these controllers. Writing any other fails."""
    directory.mkdir(exist_ok=True)
    prefixes = ("cgroup", *controllers.split())
    for name in FILES:
        if name.startswith(prefixes):
            (directory / name).touch()
    return Cgroup(dict.fromkeys(prefixes, str(directory)))


def written(directory: Path) -> dict[str, str]:
    return {path.name: text for path in directory.glob("*.*") if (text := path.read_text())}


@pytest.mark.parametrize(
    ("wanted", "expected"),
    [
        ({}, {}),
        ({"cpu_shares": 1024, "cpu_quota": -1, "memory_limit_in_bytes": -1}, {}),
        ({"cpu_shares": 1}, {"cpu.weight": "1"}),
        ({"cpu_shares": 2}, {"cpu.weight": "1"}),
        ({"cpu_shares": 3}, {"cpu.weight": "2"}),
        ({"cpu_shares": 262143}, {"cpu.weight": "10000"}),
        ({"cpu_shares": 262145}, {"cpu.weight": "10000"}),
        ({"cpu_quota": 50000}, {"cpu.max": "50000 100000"}),
        ({"cpu_quota": 1000, "cpu_period": 5000}, {"cpu.max": "1000 5000"}),
        ({"cpu_period": 5000}, {"cpu.max": "max 5000"}),
        (
            {"memory_limit_in_bytes": 8192, "memory_swap_limit_in_bytes": 8192},
            {"memory.max": "8192", "memory.swap.max": "0"},
        ),
        (
            {"memory_limit_in_bytes": 8192, "memory_swap_limit_in_bytes": 12288},
            {"memory.max": "8192", "memory.swap.max": "4096"},
        ),
        ({"unified": {"pids.max": "7"}}, {"pids.max": "7"}),
        ({"unified": {"pids.max": "max"}}, {}),
    ],
)
def test_a_container_gets_the_values_that_runc_writes(tmp_path, wanted, expected) -> None:
    limits = limits_of(cri.LinuxContainerResources(**wanted))
    cgroup(tmp_path / "new").create(limits, leaf=True)
    assert written(tmp_path / "new") == expected | {"memory.oom.group": "1"}
    cgroup(tmp_path / "resized").update(limits)
    assert written(tmp_path / "resized") == DEFAULTS | expected


def test_weights_lie_on_the_parabola_through_the_minimum_the_default_and_the_maximum() -> None:
    for shares in range(3, 262144, 37):
        x = math.log2(shares)
        exact = 10 ** (2 * (x - 1) * (x - 18) / (9 * -8) + 4 * (x - 1) * (x - 10) / (17 * 8))
        assert v2.weight(shares) == math.ceil(exact)


@pytest.mark.parametrize(
    ("controllers", "enabled"),
    [("cpu io memory pids", "+cpu +io +memory +pids"), ("pids", "+pids")],
)
def test_a_pod_passes_its_controllers_on_and_is_not_killed_as_one(
    tmp_path, controllers, enabled
) -> None:
    cgroup(tmp_path, controllers).create(Limits(pids=9), leaf=False)
    found = written(tmp_path)
    assert sorted(found.pop("cgroup.subtree_control").split(" ")) == enabled.split()
    assert found == {"pids.max": "9"}


def test_only_swap_and_the_controllers_that_were_not_delegated_may_be_missing(tmp_path) -> None:
    group = cgroup(tmp_path, "memory")
    (tmp_path / "memory.swap.max").unlink()
    group.update(Limits(cpu_quota=1000, memory=4096, pids=9))
    assert written(tmp_path) == {"memory.max": "4096"}
    (tmp_path / "memory.max").unlink()
    with pytest.raises(FileNotFoundError):
        group.update(Limits(memory=4096))


@pytest.mark.parametrize(("kind", "moved"), [("domain\n", {"cgroup.procs": "42"}), ("", {})])
def test_processes_leave_any_cgroup_but_the_root_that_enables_controllers(
    tmp_path, kind, moved
) -> None:
    cgroup(tmp_path)
    cgroup(tmp_path / delegation.LEAF)
    for name, text in {
        "controllers": "cpuset io memory pids\n",
        "type": kind,
        "procs": "42\n",
    }.items():
        (tmp_path / f"cgroup.{name}").write_text(text)
    assert delegation._with_controllers(str(tmp_path)).controllers == ["memory", "pids"]
    assert sorted(written(tmp_path)["cgroup.subtree_control"].split()) == [
        "+io",
        "+memory",
        "+pids",
    ]
    assert written(tmp_path / delegation.LEAF) == moved


def test_a_process_that_joined_is_killed_unthrottled_and_cannot_fork(tmp_path) -> None:
    group = cgroup(tmp_path)
    assert not group.kill()
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        (descriptor,) = group.open_for_joining()
        os.write(descriptor, b"%d" % process.pid)
        os.close(descriptor)
        assert group.kill()
    assert process.returncode == -signal.SIGKILL
    assert written(tmp_path) == {
        "cgroup.procs": str(process.pid),
        "cgroup.kill": "1",
        "pids.max": "0",
        "cpu.max": "max",
    }


def test_usage_is_in_nanoseconds_and_bytes_and_a_missing_file_counts_as_zero(tmp_path) -> None:
    group = cgroup(tmp_path)
    assert (group.usage(), group.oom_kills()) == (Usage(), 0)
    files = {
        "cpu.stat": "usage_usec 3\nuser_usec 2\nsystem_usec 1\n"
        "nr_periods 6\nnr_throttled 5\nthrottled_usec 4",
        "memory.current": "100",
        "memory.peak": "200",
        "memory.swap.current": "7",
        "memory.stat": "anon 8\nfile 9\nkernel 10\nfile_mapped 11\ninactive_file 12\n"
        "pgfault 13\npgmajfault 14",
        "memory.events": "max 17\noom 16\noom_kill 15",
        "pids.current": "18",
        "io.stat": "8:0 rbytes=512 wbytes=1024 rios=1 wios=2 dbytes=0 dios=0",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(f"{text}\n")
    assert (group.usage().working_set, group.oom_kills()) == (88, 15)
    assert group.usage() == Usage(
        cpu=3000,
        cpu_user=2000,
        cpu_system=1000,
        periods=6,
        throttled_periods=5,
        throttled=4000,
        memory=100,
        memory_peak=200,
        swap=7,
        rss=8,
        cache=9,
        kernel=10,
        mapped_file=11,
        inactive_file=12,
        page_faults=13,
        major_page_faults=14,
        limit_hits=17,
        oom_kills=15,
        threads=18,
        io=(BlockIo("8:0", read_bytes=512, written_bytes=1024, reads=1, writes=2),),
    )
