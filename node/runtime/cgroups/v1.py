"""The files of cgroup v1 (Linux, Documentation/admin-guide/cgroup-v1). Pure."""

from collections.abc import Callable

from podling.node.runtime.cgroups.values import Limits, Usage, keyed

JOIN = "tasks"
"""The file for joining a cgroup. Unlike `cgroup.procs`, it takes no slow global lock."""
NO_QUOTA = ("cpu.cfs_quota_us", "-1")
OOM_EVENTS = "memory.oom_control"


def settings(limits: Limits) -> list[tuple[str, str]]:
    """Return the cgroup files and values that set these limits, in the order to write them."""
    return [
        ("cpu.shares", str(limits.cpu_shares)),
        ("cpu.cfs_period_us", str(limits.cpu_period)),
        ("cpu.cfs_quota_us", str(limits.cpu_quota or -1)),
        # The kernel refuses a memory limit above that of memory and swap together.
        ("memory.memsw.limit_in_bytes", "-1"),
        ("memory.limit_in_bytes", str(limits.memory or -1)),
        ("memory.memsw.limit_in_bytes", str(limits.memory + limits.swap if limits.memory else -1)),
        ("pids.max", str(limits.pids or "max")),
    ]


def usage(read: Callable[[str], str]) -> Usage:
    """Read a cgroup's usage. `read` returns the text of a file, or "" if it is missing."""
    cpu, memory = keyed(read("cpu.stat")), keyed(read("memory.stat"))
    return Usage(
        cpu=int(read("cpuacct.usage") or 0),
        cpu_user=int(read("cpuacct.usage_user") or 0),
        cpu_system=int(read("cpuacct.usage_sys") or 0),
        periods=cpu.get("nr_periods", 0),
        throttled_periods=cpu.get("nr_throttled", 0),
        throttled=cpu.get("throttled_time", 0),
        memory=int(read("memory.usage_in_bytes") or 0),
        memory_peak=int(read("memory.max_usage_in_bytes") or 0),
        inactive_file=memory.get("total_inactive_file", 0),
        rss=memory.get("total_rss", 0),
        cache=memory.get("total_cache", 0),
        kernel=int(read("memory.kmem.usage_in_bytes") or 0),
        mapped_file=memory.get("total_mapped_file", 0),
        swap=memory.get("total_swap", 0),
        page_faults=memory.get("total_pgfault", 0),
        major_page_faults=memory.get("total_pgmajfault", 0),
        limit_hits=int(read("memory.failcnt") or 0),
        oom_kills=keyed(read(OOM_EVENTS)).get("oom_kill", 0),
        threads=int(read("pids.current") or 0),
    )
