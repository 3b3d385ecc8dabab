"""Shows a container without a cgroup its memory and CPU limits, where programs look for them.

Such a container is in the shim's cgroup. The JVM, Go and Node.js read the files of that cgroup,
whereas Dask and many scripts read those at the top of the hierarchy, so files are mounted over
both. In cgroup v2 the top has no such files, and a plain directory in its place would mislead
.NET, which checks the file system's type. There the shim's cgroup becomes the top.
"""

import contextlib
import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from podling.node.runtime.cgroups.values import Limits
from podling.node.runtime.shim.isolation import mount_plan
from podling.node.runtime.shim.protocol import Bind, ProcessSpec

_DIRECTORY = "limits"
TOP = Path("/sys/fs/cgroup")
_RELATED = {
    "memory.max": ("memory.current", "memory.peak", "memory.stat"),
    "memory.limit_in_bytes": (
        "memory.usage_in_bytes", "memory.max_usage_in_bytes", "memory.stat",
        "memory.memsw.limit_in_bytes", "memory.memsw.usage_in_bytes",
        "memory.memsw.max_usage_in_bytes", "memory.kmem.usage_in_bytes",
        "memory.kmem.max_usage_in_bytes",
    ),
    "cpu.cfs_quota_us": ("cpu.cfs_period_us",),
}  # fmt: skip
"""Programs compute with these files and the limit, so they must not describe the whole node."""
_LIMITS = "memory.max", "memory.limit_in_bytes", "memory.memsw.limit_in_bytes"
_USAGES = "memory.current", "memory.usage_in_bytes", "memory.memsw.usage_in_bytes"
_PEAKS = "memory.peak", "memory.max_usage_in_bytes", "memory.memsw.max_usage_in_bytes"
_STAT = "memory.stat"
_STAT_USAGES = "anon", "active_anon", "rss", "total_rss", "total_active_anon"
_STAT_LIMITS = "hierarchical_memory_limit", "hierarchical_memsw_limit"
_STAT_KEYS = "anon", "file", "inactive_anon", "active_anon", "inactive_file", "active_file"
"""The keys for a cgroup that lacks the controller, and so has no file to take them from."""


def show(
    spec: ProcessSpec, capabilities: Mapping[str, str], limits: Limits, top: Path = TOP
) -> ProcessSpec:
    """Return `spec` with mounts that show `limits`, if it needs and allows that. Raises OSError."""
    texts = _texts(limits)
    named = (Path(capabilities.get(key, "")) for key in ("memory_limit_file", "cpu_limit_file"))
    targets = [each for each in named if each.name in texts]
    sees_node = spec.root.privileged or any(mount_plan.is_in(b.target, "/sys") for b in spec.binds)
    if not (targets and spec.sandbox) or spec.resources.cgroup or sees_node:
        return spec
    os.makedirs(spec.root.changes, mode=0o700, exist_ok=True)
    folder = Path(spec.root.changes, _DIRECTORY)
    folder.mkdir(exist_ok=True)
    folder.chmod(0o755)
    first = targets[0]
    targets += [each.with_name(name) for each in targets for name in _RELATED.get(each.name, ())]
    texts[_STAT] = _stat(_keys(first.with_name(_STAT)) or _STAT_KEYS, 0, limits.memory)
    for target in targets:
        (folder / target.name).write_text(texts.get(target.name, "0\n"))
        (folder / target.name).chmod(0o644)
    mounts = {}
    targets = list(filter(os.path.exists, targets))
    if first.name == "memory.max" and first not in targets:  # The cgroup lacks that controller.
        mounts[first.parent] = folder
        targets = []
    elif targets and (top / "cgroup.procs").exists() and "cpu_limit_file" in capabilities:
        # A shim without that capability is too old to make the namespace.
        spec = replace(spec, resources=replace(spec.resources, cgroup_namespace=True))
        mounts[top] = first.parent
        targets = [top / each.name for each in targets]
    else:
        tops = [top / each.relative_to(top).parts[0] / each.name for each in targets]
        targets += filter(os.path.exists, tops)
    mounts |= {each: folder / each.name for each in targets}
    binds = (Bind(str(source), str(target), read_only=True) for target, source in mounts.items())
    return replace(spec, binds=(*spec.binds, *binds))


def update(changes: Path, limits: Limits) -> None:
    """Change the limits that the container with this writable layer sees. Raises OSError."""
    for name, text in _texts(limits).items():
        if (file := changes / _DIRECTORY / name).exists():
            file.write_text(text)
    show_usage(changes, _number(changes / _DIRECTORY, _USAGES))


def show_usage(changes: Path, used: int) -> None:
    """Change the memory usage that a container sees. As in a cgroup, it is within the limit."""
    folder = changes / _DIRECTORY
    limit = _number(folder, _LIMITS)
    used = min(used, limit)
    texts = dict.fromkeys(_PEAKS, f"{max(used, _number(folder, _PEAKS))}\n")
    texts |= dict.fromkeys(_USAGES, f"{used}\n")
    texts[_STAT] = _stat(_keys(folder / _STAT), used, limit)
    for name, text in texts.items():
        with contextlib.suppress(OSError), open(folder / name, "r+") as file:
            # In this order, a reader finds neither an empty file nor the end of a longer number.
            file.truncate(min(len(text), os.fstat(file.fileno()).st_size))
            file.write(text)


def _number(folder: Path, names: Sequence[str]) -> int:
    """Return the number in the first of these files that exists, or 0."""
    for name in names:
        with contextlib.suppress(OSError, ValueError):
            return int((folder / name).read_text())
    return 0


def _keys(stat: Path) -> list[str]:
    try:
        return stat.read_text().split()[::2]
    except OSError:
        return []


def _stat(keys: Sequence[str], used: int, limit: int) -> str:
    """Return a `memory.stat` in which all memory is anonymous, as only that is measured.

    The last counter is padded with zeros, so that the file keeps its length for a slow reader.
    """
    values = dict.fromkeys(_STAT_USAGES, str(used)) | dict.fromkeys(_STAT_LIMITS, str(limit))
    padding = sum(len(str(limit)) - len(values[key]) for key in keys if key in values)
    for key in [each for each in keys if each not in values][-1:]:
        values[key] = "0" * (1 + padding)
    return "".join(f"{key} {values.get(key, 0)}\n" for key in keys)


def _texts(limits: Limits) -> dict[str, str]:
    """Return the files of both cgroup versions for the limits that are set."""
    texts: dict[str, str] = {}
    if limits.memory:
        texts |= dict.fromkeys(_LIMITS, f"{limits.memory}\n")
    if limits.cpu_quota:
        texts["cpu.max"] = f"{limits.cpu_quota} {limits.cpu_period}\n"
        quota = limits.cpu_quota * Limits().cpu_period // limits.cpu_period
        texts["cpu.cfs_quota_us"] = f"{quota}\n"
        texts["cpu.cfs_period_us"] = f"{Limits().cpu_period}\n"
    return texts
