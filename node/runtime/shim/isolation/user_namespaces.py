"""Id maps of user namespaces (user_namespaces(7))."""

import os
from pathlib import Path

from podling.node.runtime.shim import linux
from podling.node.runtime.shim.protocol import SandboxSpec


def map_node_ids(pid: int) -> None:
    """Give the new user namespace of `pid` all ids that this process may use, unchanged."""
    if os.getuid() != 0:
        linux.map_one_user(str(pid), (os.getuid(), os.getgid()), (os.getuid(), os.getgid()))
        return
    for name in ("uid_map", "gid_map"):
        ranges = map(str.split, Path("/proc/self", name).read_text().splitlines())
        lines = "".join(f"{first} {first} {count}\n" for first, _, count in ranges)
        Path(f"/proc/{pid}", name).write_text(lines)


def map_pod_ids(pid: int, spec: SandboxSpec) -> None:
    """Give the new user namespace of `pid` the pod's own range of ids."""
    for name, first in (("uid_map", spec.host_uid), ("gid_map", spec.host_gid)):
        Path(f"/proc/{pid}", name).write_text(f"0 {first} {spec.mapped_ids}")


def enter_as_root(namespace: int) -> None:
    """Exchange this process's privileges for those of root in a pod's user namespace."""
    linux.set_namespace(namespace, linux.CLONE_NEWUSER)
    os.setgroups([])
    os.setresgid(0, 0, 0)
    os.setresuid(0, 0, 0)
