"""Reads the machine's free resources and this process's usage, for the stats Summary."""

import os
import resource
from pathlib import Path

from podling.kube.objects.meta import Object
from podling.node.kubelet.stats.summary import NANO

_PAGE = os.sysconf("SC_PAGE_SIZE")


def total_memory() -> int:
    """Return the machine's total memory in bytes."""
    return os.sysconf("SC_PHYS_PAGES") * _PAGE


def available_memory() -> int:
    """Return the kernel's estimate of the bytes that can be allocated without swapping."""
    text = Path("/proc/meminfo").read_text()
    return int(text.partition("MemAvailable:")[2].split(maxsplit=1)[0]) * 1024


def file_system(directory: Path) -> Object:
    """Return the FsStats of the file system that holds `directory`, which need not exist yet."""
    disk = os.statvfs(next(path for path in (directory, *directory.parents) if path.exists()))
    return {
        "availableBytes": disk.f_bavail * disk.f_frsize,
        "capacityBytes": disk.f_blocks * disk.f_frsize,
        "usedBytes": (disk.f_blocks - disk.f_bfree) * disk.f_frsize,
        "inodesFree": disk.f_favail,
        "inodes": disk.f_files,
        "inodesUsed": disk.f_files - disk.f_ffree,
    }


def process_ids() -> Object:
    """Return the machine's RlimitStats: the process ID limit and the current number of tasks."""
    limit = min(int(Path("/proc/sys/kernel", n).read_text()) for n in ("pid_max", "threads-max"))
    tasks = int(Path("/proc/loadavg").read_text().split()[3].partition("/")[2])
    return {"maxpid": limit, "curproc": tasks}


def kubelet(time: str) -> Object:
    """ContainerStats of this process."""
    spent = resource.getrusage(resource.RUSAGE_SELF)
    cpu = round((spent.ru_utime + spent.ru_stime) * NANO)
    resident = int(Path("/proc/self/statm").read_text().split()[1]) * _PAGE
    memory = dict.fromkeys(("usageBytes", "workingSetBytes", "rssBytes"), resident)
    return {
        "name": "kubelet",
        "cpu": {"time": time, "usageCoreNanoSeconds": cpu},
        "memory": {"time": time, **memory},
    }
