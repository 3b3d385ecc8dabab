"""Shows a container without a cgroup its memory limit, where programs look for one.

The JVM, .NET and Node.js size their heaps by a file in the directory of their cgroup, or else by
the machine's memory. Such a container is in the shim's cgroup, so a file is mounted over that one.
"""

import os
from dataclasses import replace
from pathlib import Path

from podling.node.runtime.shim.isolation import mount_plan
from podling.node.runtime.shim.protocol import Bind, ProcessSpec

_DIRECTORY = "limits"


def show(spec: ProcessSpec, target: str, memory: int) -> ProcessSpec:
    """Return `spec` with `memory` in the file `target`, if it needs and allows that.

    Raises OSError.
    """
    is_needed = spec.resources.data_bytes and not spec.resources.cgroup
    sees_node = spec.root.privileged or any(mount_plan.is_in(b.target, "/sys") for b in spec.binds)
    if not (is_needed and target and spec.sandbox) or sees_node:
        return spec
    os.makedirs(spec.root.changes, mode=0o700, exist_ok=True)
    file = Path(spec.root.changes, _DIRECTORY, os.path.basename(target))
    file.parent.mkdir(exist_ok=True)
    file.parent.chmod(0o755)
    file.write_text(f"{memory}\n")
    file.chmod(0o644)
    bind = Bind(str(file), target, read_only=True)
    if not os.path.exists(target):  # The cgroup lacks the memory controller.
        bind = Bind(str(file.parent), os.path.dirname(target), read_only=True)
    return replace(spec, binds=(*spec.binds, bind))


def update(changes: Path, memory: int) -> None:
    """Change the limit that the container with this writable layer sees. Raises OSError."""
    for file in changes.glob(f"{_DIRECTORY}/*"):
        file.write_text(f"{memory}\n")
