"""The figures of a machine, given the kernel's answers in the form of proc(5) and statvfs(3)."""

import os
import resource
from pathlib import Path
from types import SimpleNamespace

import pytest

from podling.node.kubelet.stats import machine_stats


@pytest.mark.parametrize(("pids", "threads"), [(500, 900), (900, 500)])
def test_each_figure_comes_from_its_own_column(monkeypatch, tmp_path, pids, threads):
    files = {
        "/proc/meminfo": "MemFree:  1 kB\nMemAvailable:   3 kB\nBuffers: 2 kB\n",
        "/proc/sys/kernel/pid_max": f"{pids}\n",
        "/proc/sys/kernel/threads-max": f"{threads}\n",
        "/proc/loadavg": "0.1 0.2 0.3 4/56 789\n",
        "/proc/self/statm": "9 7 5 1 0 3 0\n",
    }
    disk = os.statvfs_result((4096, 10, 100, 30, 20, 50, 8, 6, 0, 255))
    with monkeypatch.context() as kernel:
        kernel.setattr(Path, "read_text", lambda path: files[str(path)])
        kernel.setattr(os, "statvfs", {tmp_path: disk}.get)
        kernel.setattr(resource, "getrusage", lambda _: SimpleNamespace(ru_utime=2, ru_stime=0.5))
        assert machine_stats.available_memory() == 3072
        assert machine_stats.process_ids() == {"maxpid": 500, "curproc": 56}
        assert machine_stats.file_system(tmp_path / "not/yet") == {
            "availableBytes": 200,
            "capacityBytes": 1000,
            "usedBytes": 700,
            "inodesFree": 6,
            "inodes": 50,
            "inodesUsed": 42,
        }
        size = 7 * resource.getpagesize()
        assert machine_stats.kubelet("t") == {
            "name": "kubelet",
            "cpu": {"time": "t", "usageCoreNanoSeconds": 2_500_000_000},
            "memory": {"time": "t", "usageBytes": size, "workingSetBytes": size, "rssBytes": size},
        }
    assert machine_stats.total_memory() / resource.getpagesize() == os.sysconf("SC_PHYS_PAGES")
