"""What is set in a cgroup and what is read from it, whatever its version. Pure."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Limits:
    """In the units of the OCI runtime specification; 0 means no limit."""

    cpu_shares: int = 1024
    """Weight among its siblings, 2 to 262144; 1024 stands for one core."""
    cpu_quota: int = 0
    """Microseconds of CPU time in each period."""
    cpu_period: int = 100_000
    memory: int = 0
    """Bytes."""
    swap: int = 0
    """Bytes of swap on top of a memory limit; here 0 means none."""
    pids: int = 0
    """Processes and threads."""


@dataclass(frozen=True, slots=True)
class BlockIo:
    device: str
    """`major:minor`."""
    read_bytes: int
    written_bytes: int
    reads: int
    writes: int


@dataclass(frozen=True, slots=True)
class Usage:
    """Of a cgroup with all below it. Times in nanoseconds, sizes in bytes."""

    cpu: int = 0
    cpu_user: int = 0
    cpu_system: int = 0
    periods: int = 0
    throttled_periods: int = 0
    throttled: int = 0
    memory: int = 0
    """With the page cache."""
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
    """How often memory usage reached the limit."""
    oom_kills: int = 0
    processes: int = 0
    threads: int = 0
    io: tuple[BlockIo, ...] = ()
    """In v2, where the controller is delegated."""

    @property
    def working_set(self) -> int:
        """Memory that cannot be reclaimed cheaply, as cAdvisor defines it."""
        return max(0, self.memory - self.inactive_file)


def keyed(text: str) -> dict[str, int]:
    """The numbers of a flat keyed file, such as `memory.stat`."""
    words = text.split()
    return dict(zip(words[::2], map(int, words[1::2]), strict=True))
