"""What the machine has left, and what this process uses, as parts of the Summary."""

import os
import resource
from pathlib import Path

from podling.kube.objects.meta import Object
from podling.node.kubelet.stats.summary import NANO

_PAGE = os.sysconf("SC_PAGE_SIZE")


def total_memory() -> int:
    """Bytes."""
    return os.sysconf("SC_PHYS_PAGES") * _PAGE


def available_memory() -> int:
    """Bytes that can be had without swapping, by the kernel's estimate."""
    text = Path("/proc/meminfo").read_text()
    return int(text.partition("MemAvailable:")[2].split(maxsplit=1)[0]) * 1024


def file_system(directory: Path) -> Object:
    """FsStats of the one that has `directory`, or will have it."""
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
    """RlimitStats."""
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
