"""Reads the kernel's table of mounts, which, unlike stat(2), never waits for a file system.

Source: proc_pid_mountinfo(5).
"""

import os
import re
from pathlib import Path
from typing import NamedTuple


class Mount(NamedTuple):
    id: int
    parent: int
    device: str
    root: str
    """The directory of the file system that appears at `point`."""
    point: str
    is_shared: bool
    type: str


def read() -> list[Mount]:
    return [parse(line) for line in Path("/proc/self/mountinfo").read_bytes().splitlines()]


def parse(line: bytes) -> Mount:
    r"""Parse one line of the table.

    >>> mount = parse(rb"50 32 254:0 /a /my\040disk rw shared:1 - ext4 /dev/vda rw")
    >>> mount.point, mount.is_shared, mount.type
    ('/my disk', True, 'ext4')
    """
    head, _, tail = line.partition(b" - ")
    own, parent, device, root, point, _, *tags = head.split(b" ")
    shared = any(tag.startswith(b"shared:") for tag in tags)
    kind = _text(tail.split(b" ")[0])
    return Mount(int(own), int(parent), device.decode(), _text(root), _text(point), shared, kind)


def holding(mounts: list[Mount], path: Path) -> Mount | None:
    """Return the mount that a lookup of the real path `path` ends in."""
    points = {str(each) for each in (path, *path.parents)}
    on_the_way = sorted((each for each in mounts if each.point in points), key=_depth)
    ids = {each.id for each in on_the_way}
    found = next((one for one in on_the_way if one.parent not in ids - {one.id}), None)
    while found and (
        above := next((one for one in on_the_way if one.parent == found.id != one.id), None)
    ):
        found = above
    return found


def below(mounts: list[Mount], directory: Path) -> list[Mount]:
    """Return the outermost mounts below the real path `directory` that nothing there covers.

    Of several mounts at one place, it is the lowest.
    """
    inside = [one for one in mounts if one.point.startswith(f"{directory}/")]
    if top := holding(mounts, directory):  # In a chroot, the table may lack that one.
        inside = [one for one in inside if one.parent == top.id]
    return [
        one for one in inside if not any(one.point.startswith(f"{two.point}/") for two in inside)
    ]


def is_bound_on_itself(mounts: list[Mount], directory: Path) -> bool:
    """Whether the mount at the real path `directory` shows the very directory that it covers."""
    top = holding(mounts, directory)
    return any(
        top.point == str(directory)
        and (top.parent, top.device) == (under.id, under.device)
        and Path(top.root) == Path(under.root, os.path.relpath(top.point, under.point))
        for under in mounts
        if top
    )


def _depth(mount: Mount) -> int:
    return len(mount.point)


def _text(escaped: bytes) -> str:
    if b"\\" in escaped:
        escaped = re.sub(rb"\\(\d{3})", lambda code: bytes([int(code[1], 8)]), escaped)
    return os.fsdecode(escaped)
