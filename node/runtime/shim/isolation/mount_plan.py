"""Plans the mounts that show a container the node's files copy-on-write. Pure.

An overlay shows one file system only, so each of the node's gets one. Inside a user namespace the
kernel also refuses an overlay of a directory that has a mount below it. Such a directory is
rebuilt entry by entry. With /home on a disk of its own:

    as root               overlay /, overlay /home, empty /run, empty /tmp
    in a user namespace   empty /, link /bin, overlay /etc, overlay /home, overlay /usr, ...

The homes are covered after that, and so are the `closed` directories. What is shown in them is
bound from these overlays, which costs much less than an overlay for each.
"""

import posixpath
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, Literal

from podling.node.runtime.shim.protocol import Bind, ProcessSpec

Kind = Literal["directory", "file", "link"]

KERNEL: Final = ("/dev", "/proc", "/sys")
PRIVATE: Final = ("/run", "/tmp")
"""Directories of which each container has its own."""

_TRANSIENT: Final = frozenset({"nsfs", "overlay", "tmpfs"})
"""The file system types that, deep in the tree, belong to other containers and are left out."""
_OF_KUBELETS: Final = re.compile(r"/pods/[^/]+/(volumes|volume-subpaths)/|/plugins/kubernetes\.io/")
"""Matches where any kubelet's volumes are mounted. A copy would keep them busy and expose them."""
LOWER_LAYERS: Final = frozenset(
    {"bcachefs", "btrfs", "ext2", "ext3", "ext4", "f2fs", "overlay", "tmpfs", "xfs", "zfs"}
)
"""File systems that are known to work below an overlay; others are shown read-only."""


@dataclass(frozen=True, slots=True)
class NodeFiles:
    """Exceptions to which of the node's files containers see. Paths are absolute and have no
    symlinks.
    """

    hidden: str = ""
    """A directory that no container sees, not even through a volume."""
    shown: tuple[str, ...] = ()
    """Paths that containers see even though they are in `hidden`, in a home or in /tmp."""
    covered: tuple[str, ...] = ()
    """Files that a mask or a volume will cover. They must get no mount of their own, since what
    is mounted on top of that is detached when the node replaces the file.
    """
    secret: tuple[str, ...] = ()
    """The keys and data of other clusters, which are masked, also in volumes."""
    homes: tuple[str, ...] = ()
    """The directories that are empty apart from what is `shown` in them."""
    links: tuple[str, ...] = ()
    """The symlinks in homes, or in what is closed, that are shown too."""
    closed: tuple[str, ...] = ()
    """The entries of / that are treated like homes. If there are any, the container does not see
    what the node adds to / later either.
    """


@dataclass(frozen=True, slots=True)
class Step:
    """One step of a mount plan: how a container gets the node's `path`."""

    action: Literal["overlay", "read_only", "empty", "link"]
    path: str


@dataclass(frozen=True, slots=True)
class NodeTree:
    """The node's files, as far as a plan depends on them."""

    mounts: Mapping[str, str]
    """Mount point -> type of file system."""
    kind: Callable[[str], Kind | None]
    """Returns the kind of a path; None if it is missing, inaccessible, or a special file."""
    entries: Callable[[str], Iterable[str]]
    in_user_namespace: bool
    needed: tuple[str, ...] = ()
    """Paths whose file systems are never taken for those of other containers."""
    rebuilt: tuple[str, ...] = ()
    """Directories that are rebuilt entry by entry, even if an overlay could show them."""


def plan(tree: NodeTree, files: NodeFiles) -> list[Step]:
    """The steps that build the root, parents first."""
    tree = replace(tree, needed=files.shown, rebuilt=("/",) if files.closed else ())
    empty = (*PRIVATE, files.hidden) if files.hidden else PRIVATE
    steps = [*_show(tree, "/", (*KERNEL, *empty)), *(Step("empty", path) for path in PRIVATE)]
    for path in sorted({*files.shown, files.hidden} - {""}):
        above = nearest(steps, path)
        covered = above.action == "empty" and above.path in empty
        if path == files.hidden:
            steps += [] if covered else [Step("empty", path)]
        elif covered and path not in empty:
            steps += _show(tree, path, () if is_in(path, files.hidden) else (files.hidden,))
    return [step for step in steps if step.path not in files.covered and is_seen(step.path, files)]


def to_close(entries: Iterable[str], files: NodeFiles) -> tuple[str, ...]:
    """Return the entries of / that must be covered so that only what is shown stays in view."""
    return tuple(sorted(set(entries) - {*KERNEL, *PRIVATE, *files.shown}))


def is_seen(path: str, files: NodeFiles) -> bool:
    """Whether a path, or something below it, stays in view when the homes are covered."""
    covers = (*files.homes, *files.closed)
    home = max((each for each in covers if is_in(path, each)), key=len, default="")
    inside = (each for each in files.shown if is_in(each, home))
    return not home or any(is_in(path, each) or is_in(each, path) for each in inside)


def outermost(paths: Iterable[str]) -> list[str]:
    """Return the paths that lie in no other."""
    found: list[str] = []
    for path in sorted(paths, key=lambda each: f"{each}/"):
        if not found or not is_in(path, found[-1]):
            found.append(path)
    return found


def nearest(steps: Sequence[Step], path: str) -> Step:
    """Return the mount step that determines the content of `path`."""
    return next(step for step in reversed(steps) if is_in(path, step.path))


def programs_in_tmp(spec: ProcessSpec, exists: Callable[[str], bool]) -> set[str]:
    """Return the entries of the node's /tmp that hold a container's program, as in tests."""
    searched = ":".join(value for name, value in spec.env.items() if name.endswith("PATH"))
    named = map(posixpath.normpath, (*spec.argv[:1], spec.cwd, *searched.split(":")))
    # An argument such as /tmp/healthy is the container's own file, whatever the node has.
    scripts = (word for word in spec.argv[1:] if word.count("/") > 2 or "." in word)
    entries = {
        "/tmp/" + path.split("/")[2]
        for path in (*named, *map(posixpath.normpath, scripts))
        if path.startswith("/tmp/") and exists(path)
    }
    if spec.grants and spec.grants.is_restricted:
        return {each for each in entries if any(is_in(path, each) for path in spec.grants.shown)}
    return entries


def seen_through(bind: Bind, paths: Iterable[str]) -> list[str]:
    """Return the container paths at which a volume exposes any of the node's `paths`."""
    return [
        posixpath.normpath(posixpath.join(bind.target, posixpath.relpath(path, bind.source)))
        for path in paths
        if path and is_in(path, bind.source)
    ]


def without_repeats(binds: Sequence[Bind]) -> list[Bind]:
    """Drop each bind that an enclosing bidirectional one shows anyway.

    If mounting it propagated to the node, each container start would double the mounts there.
    """

    def is_repeat(bind: Bind) -> bool:
        enclosing = [each for each in binds if each is not bind and is_in(bind.target, each.target)]
        outer = max(enclosing, key=lambda each: len(each.target), default=None)
        return (
            outer is not None
            and outer.propagation == "shared"
            and outer.read_only == bind.read_only
            and not is_in(outer.target, bind.target)
            and seen_through(outer, [bind.source]) == [posixpath.normpath(bind.target)]
        )

    return [bind for bind in binds if not is_repeat(bind)]


def is_in(path: str, directory: str) -> bool:
    """Whether `path` is `directory` or lies below it."""
    return bool(directory) and f"{path}/".startswith(directory.rstrip("/") + "/")


def is_among(path: str, directories: Iterable[str]) -> bool:
    return any(is_in(path, each) for each in directories)


def _show(tree: NodeTree, path: str, omitted: Sequence[str]) -> Iterator[Step]:
    filesystem = tree.mounts.get(path) if path != "/" else None
    is_deep = filesystem in _TRANSIENT and path.count("/") > 1
    transient = is_deep and not any(is_in(each, path) for each in tree.needed)
    is_volume = filesystem is not None and _OF_KUBELETS.search(path)
    if transient or is_volume or any(is_in(path, other) for other in omitted):
        return
    kind = tree.kind(path)
    if kind == "link":
        yield Step("link", path)
    elif kind == "directory" and (filesystem is None or filesystem in LOWER_LAYERS):
        yield from _show_directory(tree, path, omitted)
    elif kind is not None:
        yield Step("read_only", path)


def _show_directory(tree: NodeTree, path: str, omitted: Sequence[str]) -> Iterator[Step]:
    prefix = path.rstrip("/") + "/"
    below = sorted(f"{each}/" for each in tree.mounts if each.startswith(prefix) and each != path)
    if (below and tree.in_user_namespace) or path in tree.rebuilt:
        yield Step("empty", path)
        for name in sorted(tree.entries(path)):
            yield from _show(tree, prefix + name, omitted)
        return
    yield Step("overlay", path)
    outer = ""
    for mount in below:
        if not is_in(mount, outer):
            outer = mount[:-1]
            yield from _show(tree, outer, omitted)
