"""Id maps of user namespaces (user_namespaces(7))."""

import fcntl
import functools
import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from podling.node import process_reserve, rootless
from podling.node.runtime.shim import linux
from podling.node.runtime.shim.protocol import ProcessSpec, SandboxSpec

_NS_GET_USERNS = 0xB701


class OwnIds(NamedTuple):
    """The IDs that the user who runs the node has in a container."""

    uid: int
    gid: int


def own_ids(spec: ProcessSpec) -> OwnIds:
    """Return who the node's user is in a container: root, or else the container's own user.

    The second also serves a container whose user or group is beyond the subordinate ranges.
    """
    user, group = spec.user or 0, spec.group or 0
    if spec.as_node_user and spec.user is None:
        user = rootless.machine_uid()
    groups = _id_count("gid_map")
    is_beyond = user >= _id_count("uid_map") or max((group, *spec.groups)) >= groups
    return OwnIds(user if spec.as_node_user or is_beyond else 0, group if group >= groups else 0)


def mapped_groups(spec: ProcessSpec) -> tuple[int, ...]:
    """Return the container's groups that exist in its user namespace."""
    # A primary group beyond the ranges has taken the place of 0.
    mapped = range(1 if own_ids(spec).gid else 0, _id_count("gid_map"))
    return tuple(each for each in spec.groups if each == spec.group or each in mapped)


def create_nested(own: OwnIds) -> int:
    """Return the descriptor of a new user namespace with all IDs of this one. Raises OSError."""
    with linux.new_user_namespace(process_reserve.for_pods()) as pid:
        for name, number in zip(("uid_map", "gid_map"), own, strict=True):
            lines = (" ".join(map(str, line)) for line in swapped(_extents(name), number))
            Path(f"/proc/{pid}", name).write_text("\n".join(lines))
        return os.open(f"/proc/{pid}/ns/user", os.O_RDONLY)


def nested_owner(namespace: int) -> int | None:
    """Return a descriptor of the user namespace that owns `namespace`, unless it is the shim's."""
    owner = fcntl.ioctl(namespace, _NS_GET_USERNS)
    if not os.path.samefile(owner, "/proc/self/ns/user"):
        return owner
    os.close(owner)
    return None


def swapped(extents: Sequence[range], own: int) -> Iterator[tuple[int, int, int]]:
    """Yield the lines of an ID map in which `own` and 0 trade places, and all others stay.

    The kernel wants each line to lie within one of the parent's `extents`, of which 0 is the first.

    >>> list(swapped([range(1), range(1, 10)], 4))
    [(4, 0, 1), (0, 4, 1), (1, 1, 3), (5, 5, 5)]
    """
    yield own, 0, 1
    for extent in extents[1:]:
        parts = [extent]
        if own in extent:
            yield 0, own, 1
            parts = [range(extent.start, own), range(own + 1, extent.stop)]
        yield from ((part.start, part.start, len(part)) for part in parts if part)


@functools.cache
def _extents(name: str) -> list[range]:
    """Return the IDs of the shim's user namespace. Forks inherit the answer."""
    lines = (map(int, line.split()) for line in Path("/proc/self", name).read_text().splitlines())
    return [range(first, first + count) for first, _, count in lines]


def _id_count(name: str) -> int:
    return _extents(name)[-1].stop


def map_node_ids(pid: int) -> None:
    """Give the new user namespace of `pid` all ids that this process may use, unchanged."""
    if os.getuid() != 0:
        linux.map_one_user(str(pid), (os.getuid(), os.getgid()), (os.getuid(), os.getgid()))
        return
    for name in ("uid_map", "gid_map"):
        lines = "".join(f"{each.start} {each.start} {len(each)}\n" for each in _extents(name))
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
