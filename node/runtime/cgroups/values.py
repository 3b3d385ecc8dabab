"""The limits and usage figures of a cgroup, independent of its version. Pure."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Limits:
    """The limits of a cgroup, in the units of the OCI runtime specification; 0 means no limit."""

    cpu_shares: int = 1024
    """The CPU weight among sibling cgroups, from 2 to 262144; 1024 stands for one core."""
    cpu_quota: int = 0
    """Microseconds of CPU time in each period."""
    cpu_period: int = 100_000
    memory: int = 0
    """The memory limit in bytes."""
    swap: int = 0
    """Bytes of swap on top of a memory limit; here 0 means none."""
    pids: int = 0
    """The most processes and threads."""


@dataclass(frozen=True, slots=True)
class BlockIo:
    device: str
    """The block device, as `major:minor`."""
    read_bytes: int
    written_bytes: int
    reads: int
    writes: int


@dataclass(frozen=True, slots=True)
class Usage:
    """The resource usage of a cgroup and its descendants, in nanoseconds and bytes."""

    cpu: int = 0
    cpu_user: int = 0
    cpu_system: int = 0
    periods: int = 0
    throttled_periods: int = 0
    throttled: int = 0
    memory: int = 0
    """The memory in use, including the page cache."""
    memory_peak: int = 0
    inactive_file: int = 0
    rss: int = 0
    cache: int = 0
    kernel: int = 0
    mapped_file: int = 0
    swap: int = 0
    page_faults: int = 0
    major_page_faults: int = 0
    limit_hits: int = 0
    """The number of times that memory usage reached the limit."""
    oom_kills: int = 0
    processes: int = 0
    threads: int = 0
    io: tuple[BlockIo, ...] = ()
    """The block I/O by device; available only in v2 with the io controller delegated."""
    unmeasured: frozenset[str] = frozenset()
    """The controllers that are missing, whose details are therefore unknown rather than zero."""

    @property
    def working_set(self) -> int:
        """Memory that cannot be reclaimed cheaply, as cAdvisor defines it."""
        return max(0, self.memory - self.inactive_file)


def keyed(text: str) -> dict[str, int]:
    """The numbers of a flat keyed file, such as `memory.stat`."""
    words = text.split()
    return dict(zip(words[::2], map(int, words[1::2]), strict=True))
