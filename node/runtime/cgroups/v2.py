"""The files of cgroup v2 (Linux, Documentation/admin-guide/cgroup-v2.rst). Pure."""

import math
import re
from collections.abc import Callable

from podling.node.runtime.cgroups.values import BlockIo, Limits, Usage, keyed

JOIN = "cgroup.procs"
NO_QUOTA = ("cpu.max", "max")
OOM_EVENTS = "memory.events"
_IO = re.compile(r"(\d+:\d+) rbytes=(\d+) wbytes=(\d+) rios=(\d+) wios=(\d+)")


def settings(limits: Limits) -> list[tuple[str, str]]:
    """Return the cgroup files and values that set these limits, in the order to write them."""
    return [
        ("cpu.weight", str(weight(limits.cpu_shares))),
        ("cpu.max", f"{limits.cpu_quota or 'max'} {limits.cpu_period}"),
        ("memory.max", str(limits.memory or "max")),
        ("memory.swap.max", str(limits.swap if limits.memory else "max")),
        ("pids.max", str(limits.pids or "max")),
    ]


def weight(shares: int) -> int:
    """Convert v1 CPU shares to a v2 weight as crun and runc do, keeping min, default and max.

    >>> weight(2), weight(1024), weight(262144)
    (1, 100, 10000)
    """
    exponent = math.log2(min(max(shares, 2), 262144))
    return math.ceil(math.pow(10, (exponent - 1) * (exponent + 126) / 612))


def usage(read: Callable[[str], str]) -> Usage:
    """Read a cgroup's usage. `read` returns the text of a file, or "" if it is missing."""
    cpu, memory = keyed(read("cpu.stat")), keyed(read("memory.stat"))
    events = keyed(read(OOM_EVENTS))
    return Usage(
        cpu=cpu.get("usage_usec", 0) * 1000,
        cpu_user=cpu.get("user_usec", 0) * 1000,
        cpu_system=cpu.get("system_usec", 0) * 1000,
        periods=cpu.get("nr_periods", 0),
        throttled_periods=cpu.get("nr_throttled", 0),
        throttled=cpu.get("throttled_usec", 0) * 1000,
        memory=int(read("memory.current") or 0),
        memory_peak=int(read("memory.peak") or 0),
        inactive_file=memory.get("inactive_file", 0),
        rss=memory.get("anon", 0),
        cache=memory.get("file", 0),
        kernel=memory.get("kernel", 0),
        mapped_file=memory.get("file_mapped", 0),
        swap=int(read("memory.swap.current") or 0),
        page_faults=memory.get("pgfault", 0),
        major_page_faults=memory.get("pgmajfault", 0),
        limit_hits=events.get("max", 0),
        oom_kills=events.get("oom_kill", 0),
        io=tuple(BlockIo(disk, *map(int, rest)) for disk, *rest in _IO.findall(read("io.stat"))),
        threads=int(read("pids.current") or 0),
    )
