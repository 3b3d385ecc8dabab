"""The files of cgroup v1, in plain directories, so that a machine with v2 tests them too.

Names and formats are from Linux's Documentation/admin-guide/cgroup-v1.
"""

import pytest

from podling.node.runtime.cgroups import v1
from podling.node.runtime.cgroups.cgroup import Cgroup
from podling.node.runtime.cgroups.values import Limits, Usage

UNLIMITED = {
    "cpu.shares": "1024",
    "cpu.cfs_period_us": "100000",
    "cpu.cfs_quota_us": "-1",
    "memory.limit_in_bytes": "-1",
    "memory.memsw.limit_in_bytes": "-1",
    "pids.max": "max",
}


def cgroup(folder, files):
    """Return a cgroup whose controllers each have a hierarchy of their own."""
    directories = {name: folder / name for name in ("cpu", "cpuacct", "memory", "pids")}
    for directory in directories.values():
        directory.mkdir()
    for name, text in files.items():
        (directories[name.partition(".")[0]] / name).write_text(text)
    return Cgroup({key: str(path) for key, path in directories.items()})


@pytest.mark.parametrize(
    ("limits", "expected"),
    [
        (Limits(), {}),
        (Limits(cpu_shares=2, pids=7), {"cpu.shares": "2", "pids.max": "7"}),
        (Limits(cpu_quota=9, cpu_period=99), {"cpu.cfs_quota_us": "9", "cpu.cfs_period_us": "99"}),
        (
            Limits(memory=8192, swap=4096),
            {"memory.limit_in_bytes": "8192", "memory.memsw.limit_in_bytes": "12288"},
        ),
    ],
)
def test_limits_are_written_to_their_hierarchies(tmp_path, limits, expected):
    cgroup(tmp_path, dict.fromkeys(UNLIMITED, "")).update(limits)
    assert {path.name: path.read_text() for path in tmp_path.glob("*/*")} == UNLIMITED | expected


def test_the_limit_with_swap_is_lifted_before_the_memory_limit_can_pass_it():
    settings = v1.settings(Limits(memory=8192))
    lifted = settings.index(("memory.memsw.limit_in_bytes", "-1"))
    assert lifted < settings.index(("memory.limit_in_bytes", "8192"))


def test_usage_includes_the_descendants(tmp_path):
    files = {
        "cpuacct.usage": "30\n",
        "cpuacct.usage_user": "20\n",
        "cpuacct.usage_sys": "10\n",
        "cpu.stat": "nr_periods 9\nnr_throttled 4\nthrottled_time 77\n",
        "memory.usage_in_bytes": "900\n",
        "memory.max_usage_in_bytes": "950\n",
        "memory.kmem.usage_in_bytes": "50\n",
        "memory.failcnt": "3\n",
        "memory.oom_control": "oom_kill_disable 0\nunder_oom 0\noom_kill 2\n",
        "memory.stat": "cache 1\nrss 1\ntotal_cache 300\ntotal_rss 500\ntotal_mapped_file 60\n"
        "total_swap 70\ntotal_pgfault 80\ntotal_pgmajfault 8\ntotal_inactive_file 200\n",
        "pids.current": "5\n",
    }
    assert cgroup(tmp_path, files).usage() == Usage(
        cpu=30, cpu_user=20, cpu_system=10, periods=9, throttled_periods=4, throttled=77,
        memory=900, memory_peak=950, kernel=50, limit_hits=3, oom_kills=2, cache=300, rss=500,
        mapped_file=60, swap=70, page_faults=80, major_page_faults=8, inactive_file=200, threads=5,
    )  # fmt: skip


def test_a_cgroup_that_is_gone_uses_nothing(tmp_path):
    assert cgroup(tmp_path, {}).usage() == Usage()
