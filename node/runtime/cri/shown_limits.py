"""Shows a container without a cgroup its memory and CPU limits, where programs look for them.

Such a container is in the shim's cgroup. The JVM, Go and Node.js read the files of that cgroup,
whereas Dask and many scripts read those at the top of the hierarchy, so files are mounted over
both. In cgroup v2 the top has no such files, and a plain directory in its place would mislead
.NET, which checks the file system's type. There the shim's cgroup becomes the top.
"""

import contextlib
import os
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from podling.node.runtime.cgroups.values import Limits
from podling.node.runtime.shim.isolation import mount_plan
from podling.node.runtime.shim.protocol import Bind, ProcessSpec

_DIRECTORY = "limits"
TOP = Path("/sys/fs/cgroup")
_USAGE = {"memory.max": "memory.current", "memory.limit_in_bytes": "memory.usage_in_bytes"}
"""Programs compare these files, so the limit must not stand beside the usage of the whole node."""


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
    targets += [each.with_name(_USAGE[each.name]) for each in targets if each.name in _USAGE]
    for target in targets:
        (folder / target.name).write_text(texts.get(target.name, "0\n"))
        (folder / target.name).chmod(0o644)
    first = targets[0]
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


def show_usage(changes: Path, used: int) -> None:
    """Change the memory usage that a container sees, without leaving the file empty meanwhile."""
    for name in _USAGE.values():
        with contextlib.suppress(OSError), open(changes / _DIRECTORY / name, "r+") as file:
            file.write(f"{used}\n")
            file.truncate()


def _texts(limits: Limits) -> dict[str, str]:
    """Return the files of both cgroup versions for the limits that are set."""
    texts = {}
    if limits.memory:
        texts["memory.max"] = texts["memory.limit_in_bytes"] = f"{limits.memory}\n"
    if limits.cpu_quota:
        texts["cpu.max"] = f"{limits.cpu_quota} {limits.cpu_period}\n"
        quota = limits.cpu_quota * Limits().cpu_period // limits.cpu_period
        texts["cpu.cfs_quota_us"] = f"{quota}\n"
    return texts
