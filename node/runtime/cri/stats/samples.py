"""Measures container usage: exactly from cgroups, or as sums from /proc if there are none."""

import asyncio
import contextlib
import os
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path

from podling.node.disk_usage import DiskMeter, DiskUsage
from podling.node.runtime.cgroups.cgroup import CONTROLLERS, Cgroup
from podling.node.runtime.cgroups.values import Usage
from podling.node.runtime.cri import kept_files
from podling.node.runtime.cri.pod_cgroups import PodCgroups
from podling.node.runtime.cri.pod_table import PodTable
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord
from podling.node.runtime.cri.stats.rising_counters import RisingCounters
from podling.node.runtime.shim import process_table

_TICK = 1_000_000_000 // os.sysconf("SC_CLK_TCK")
_PAGE = os.sysconf("SC_PAGE_SIZE")
_DISK_BYTES = re.compile(r"^(read_bytes|write_bytes): (\d+)", re.MULTILINE)
_READS_MAX = 3

Interfaces = dict[str, list[int]]
"""The /proc/net/dev columns of each interface: bytes, packets, errors and drops, received from
index 0 and transmitted from index 8.
"""


@dataclass(frozen=True)
class ContainerSample:
    """One measurement of a container. Times are in nanoseconds since the epoch."""

    record: ContainerRecord
    time: int
    started_at: int
    pids: list[int]
    usage: Usage
    written: DiskUsage
    """The disk usage of the container's writable layer."""
    counted: Counter[str] = field(default_factory=Counter)
    """The counters from /proc, for what no cgroup counts."""

    @cached_property
    def open_files(self) -> list[str]:
        """Return the targets of the container's open file descriptors that this user may see."""
        found = []
        for pid in self.pids:
            with contextlib.suppress(OSError):
                for fd in os.listdir(f"/proc/{pid}/fd"):
                    with contextlib.suppress(OSError):
                        found.append(os.readlink(f"/proc/{pid}/fd/{fd}"))
        return found

    def disk_bytes(self) -> Counter[str]:
        """Return `read_bytes` and `write_bytes` of all disks together, if the kernel shows them."""
        names = self.counted.keys() & {"read_bytes", "write_bytes"}
        return Counter({name: self.counted[name] for name in names})


@dataclass(frozen=True, slots=True)
class PodSample:
    record: SandboxRecord
    time: int
    usage: Usage
    containers: list[ContainerSample]
    """The samples of the pod's running containers."""
    interfaces: Interfaces
    """The pod's network counters; empty unless it has a network namespace."""


class Sampler:
    """Measures containers and sandboxes, yielding to the event loop after each."""

    def __init__(self, table: PodTable, cgroups: PodCgroups) -> None:
        self._table = table
        self._cgroups = cgroups
        self._disk = DiskMeter()
        self._counters = RisingCounters()

    async def containers(self, records: Sequence[ContainerRecord]) -> list[ContainerSample]:
        layers = {record.id: self._writable(record) for record in records}
        sizes = await self._disk.measure(path for paths in layers.values() for path in paths)
        self._counters.keep_only(
            each.id for kept in (self._table.sandboxes(), self._table.containers()) for each in kept
        )
        samples = []
        for record in records:
            cgroup, process = self._cgroups.of_container(record), self._table.process(record.id)
            pids = cgroup.processes()
            if not cgroup and process and not process.finished_at:
                pids = [process.pid, *process_table.descendants(process.pid)]
            parts = [sizes[path] for path in layers[record.id]]
            written = DiskUsage(sum(p.size for p in parts), sum(p.inodes for p in parts))
            started_at = process.started_at if process else 0
            self._counters.add(record.sandbox_id, record.id, _sums(pids))
            counted = self._counters.total(record.id)
            used = _usage(cgroup, pids, map(_resident, pids), counted)
            samples.append(
                ContainerSample(record, self._table.now(), started_at, pids, used, written, counted)
            )
            await asyncio.sleep(0)
        return samples

    async def pods(self, records: Sequence[SandboxRecord]) -> list[PodSample]:
        inside: dict[str, list[ContainerSample]] = {record.id: [] for record in records}
        for sample in await self.containers([c for id_ in inside for c in self.running(id_)]):
            inside[sample.record.sandbox_id].append(sample)
        samples = []
        for record in records:
            containers = inside[record.id]
            pids = [pid for each in containers for pid in each.pids]
            sizes = (each.usage.memory for each in containers)
            counted = self._counters.total(record.id)
            used = _usage(self._cgroups.of_sandbox(record.id), pids, sizes, counted)
            samples.append(
                PodSample(record, self._table.now(), used, containers, _interfaces(pids))
            )
            await asyncio.sleep(0)
        return samples

    def running(self, sandbox_id: str) -> list[ContainerRecord]:
        """The containers that run in a sandbox; in all, if `sandbox_id` is empty."""
        return [
            record
            for record in self._table.containers(sandbox_id)
            if (process := self._table.process(record.id)) and not process.finished_at
        ]

    def _writable(self, record: ContainerRecord) -> list[Path]:
        """Return a container's writable directories; a sandbox's shared ones count for its
        first.
        """
        folder = self._table.files.folder(record.sandbox_id)
        first = self.running(record.sandbox_id)[:1] == [record]
        shared = [folder / "tmp", folder / "work"] if first else []
        kept = kept_files.find(record, self._table.sandbox(record.sandbox_id))
        return [self._table.files.changes(record), *shared, *filter(None, [kept])]


def _usage(cgroup: Cgroup, pids: list[int], sizes: Iterable[int], counted: Counter[str]) -> Usage:
    """Return the usage of a cgroup. `counted` and the sum of `sizes` replace what it lacks."""
    unmeasured = frozenset(CONTROLLERS).difference(cgroup.controllers)
    used = replace(cgroup.usage(), processes=len(pids), unmeasured=unmeasured)
    if not cgroup:
        user, system = counted["user_ticks"] * _TICK, counted["system_ticks"] * _TICK
        threads = sum(stat.threads for stat in map(process_table.stat, pids) if stat)
        used = replace(used, cpu=user + system, cpu_user=user, cpu_system=system, threads=threads)
    if "memory" in unmeasured:
        resident, major = sum(sizes), counted["major_faults"]
        faults = counted["minor_faults"] + major
        used = replace(
            used, memory=resident, rss=resident, page_faults=faults, major_page_faults=major
        )
    return used


def _sums(pids: list[int]) -> Counter[str]:
    """Return the counters of these processes, and of those that they have waited for.

    A process that ends meanwhile may have moved its counts to a parent that was already read. They
    would be missing now and look new at the next time, so the others are read again.
    """
    sums: Counter[str] = Counter()
    for _ in range(_READS_MAX):
        sums.clear()
        living = [pid for pid in pids if _add_counters(pid, sums)]
        if living == pids:
            break
        pids = living
    return sums


def _add_counters(pid: int, sums: Counter[str]) -> bool:
    """Add the counters of a process, and return whether it still exists."""
    with contextlib.suppress(OSError):
        for name, count in _DISK_BYTES.findall(Path(f"/proc/{pid}/io").read_text()):
            sums[name] += int(count)
    if stat := process_table.stat(pid):
        sums["user_ticks"] += stat.cpu_ticks - stat.system_ticks
        sums["system_ticks"] += stat.system_ticks
        sums["minor_faults"] += stat.minor_faults
        sums["major_faults"] += stat.major_faults
    return stat is not None


def _resident(pid: int) -> int:
    """Return the proportional set size, in which a shared page is divided among its users.

    If the process may not be inspected, return its resident set size.
    """
    with contextlib.suppress(OSError):
        if found := re.search(rb"\nPss: +(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_bytes()):
            return int(found[1]) * 1024
    try:
        return int(Path(f"/proc/{pid}/statm").read_bytes().split()[1]) * _PAGE
    except OSError:
        return 0


def _interfaces(pids: list[int]) -> Interfaces:
    for pid in pids:
        with contextlib.suppress(OSError):
            if os.readlink(f"/proc/{pid}/ns/net") == os.readlink("/proc/self/ns/net"):
                break
            lines = Path(f"/proc/{pid}/net/dev").read_text(errors="replace").splitlines()[2:]
            rows = (line.replace(":", " ").split() for line in lines)
            return {name: list(map(int, counts)) for name, *counts in rows if name != "lo"}
    return {}
