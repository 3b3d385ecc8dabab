"""Mounts a container's root: an image's layers or the node's files, under a writable layer.

Runs in a forked child with a mount namespace of its own. Raises OSError.
"""

import contextlib
import errno
import os
import stat
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from podling.node import layer_deletions, rootless
from podling.node.runtime.shim import linux, process_table
from podling.node.runtime.shim.isolation import kept_layers, mount_plan
from podling.node.runtime.shim.isolation.mount_plan import NodeFiles, NodeTree, Step
from podling.node.runtime.shim.isolation.sandboxes import Sandbox
from podling.node.runtime.shim.protocol import ProcessSpec

WRITABLE: Final = ("/var/cache", "/var/lib", "/var/log", "/var/tmp")
"""The directories in which programs expect to create files, even on a node without root."""
_OUTLINED: Final = ("/var", "/var/cache", "/var/lib", "/var/log")
"""Programs expect their own directories in these, such as /var/log/nginx."""
NOBODY: Final = 65534


class Overlays:
    """The overlay mounts of one container, with their upper layers in `changes` or `kept`."""

    def __init__(self, spec: ProcessSpec, sandbox: Sandbox) -> None:
        self._spec = spec
        self._changes = spec.root.changes
        self._kept = spec.root.kept
        self._ways: Sequence[str] = mount_plan.KERNEL
        """The paths at which something is made or mounted while the node's files are in reach."""
        self._sandbox = sandbox
        self.root = f"{self._changes}/root"
        self.writable: list[int] = []
        """Descriptors of the mounts that must become read-only for a read-only root file system."""

    def mount(self, node: NodeFiles) -> None:
        """Mount everything at `root`."""
        os.makedirs(self._changes, mode=0o700, exist_ok=True)
        if self._sandbox.spec.mapped_ids and self._spec.root.layers:
            # Not so the node's own files: to them, the pod's root is an ordinary user.
            store = os.path.dirname(self._spec.root.layers[0])
            linux.attach_tree(self._sandbox.clone_tree(store), store)
        layers = self._spec.root.layers
        image = _lower_layers(layers, f"{self.root}.layers") if layers else ""
        try:
            self._mount(node, image)
        except OSError as error:
            if error.errno not in (errno.EINVAL, errno.ELOOP):
                raise
            # The node's disk cannot hold an upper layer: it is an overlay itself, or NFS.
            linux.mount("tmpfs", self._changes, "tmpfs", data="mode=700")
            self.writable.clear()
            self._kept = ""
            self._mount(node, image)

    def mount_over(self, directory: str, name: str, path: str) -> str:
        """After `mount`, put a writable layer over a directory, and return where that is.

        `path` is where the container gets it.
        """
        target = f"{self._changes}/{name}"
        layer = kept_layers.place(self._kept, "volume", path) if self._kept else f"{target}.layer"
        os.mkdir(target)
        if not os.path.exists(layer):
            _make_like(layer, directory)
        if rootless.is_real_root() and self._spec.user:
            os.chown(layer, self._spec.user, -1)
        self._overlay(_escaped(directory), layer, target)
        return target

    def _mount(self, node: NodeFiles, image: str) -> None:
        os.mkdir(self.root)
        if layers := self._spec.root.layers:
            self._overlay(image, self._layer("image", "/", layers[0]), self.root)
            return
        programs = mount_plan.programs_in_tmp(self._spec, os.path.exists)
        programs -= set(node.homes)
        node = replace(node, shown=(*node.shown, *programs))
        mounts = process_table.mounts()
        tree = NodeTree(mounts, partial(_kind, mounts), _entries, self._sandbox.rootless)
        steps = mount_plan.plan(tree, node)
        needed = () if rootless.is_real_root() else self._needed_directories()
        needed = [path for path in needed if mount_plan.is_seen(path, node)]
        places = {path: mount_plan.nearest(steps, path) for path in needed}
        made = (*(step.path for step in steps), *needed, *node.shown, *node.links, *_OUTLINED)
        self._ways = (*self._ways, *made, *node.closed, *node.homes)
        for step in steps:
            self._apply(step, [path for path in places if places[path] is step])
        # The homes come last, since one may lie in what is shown of a closed directory.
        closed = [each for each in node.closed if each not in node.homes]
        # Some programs write to the home of their account, not to $HOME, or expect /srv to exist.
        expected = (*filter(_is_directory, closed), *node.homes)
        for directory in (*closed, *mount_plan.outermost(node.homes)):
            if self._kept and directory in expected:
                self._provide(directory)  # The next start would cover it, and so hide its files.
            self._cover(directory, node, steps)
        for directory in expected:
            self._provide(directory)
        for directory in ("/run", *(_OUTLINED if "/var" in closed else ())):
            _copy_outline(directory, self.root, mounts)

    def _provide(self, directory: str) -> None:
        if not mount_plan.is_among(directory, mount_plan.PRIVATE):
            with contextlib.suppress(OSError):
                os.makedirs(self.root + directory, exist_ok=True)

    def _cover(self, home: str, node: NodeFiles, steps: Sequence[Step]) -> None:
        """Put an empty directory over a home, and bring back what is shown in it."""
        top = self.root + home
        inside = mount_plan.outermost(each for each in node.shown if mount_plan.is_in(each, home))
        if inside == [home] or not _is_directory(top):
            return
        trees = {}
        for path in inside:
            with contextlib.suppress(FileNotFoundError, PermissionError):
                trees[path] = linux.clone_tree(self.root + path)
        layer = self._layer("cover", home, home)
        os.chmod(layer, 0o755)  # Any user may need to reach what is shown.
        linux.bind(layer, top)
        self.writable.append(os.open(top, os.O_PATH))
        for path, tree in trees.items():
            make_mount_point(self.root + path, is_file=not _is_directory(path))
            linux.attach_tree(tree, self.root + path)
            below = (each for each in steps if mount_plan.is_in(each.path, path))
            own = (self.root + each.path for each in below if each.action in ("overlay", "empty"))
            self.writable += [tree, *(os.open(each, os.O_PATH) for each in own)]
        for link in node.links:
            if mount_plan.is_in(link, home) and not mount_plan.is_among(link, trees):
                with contextlib.suppress(OSError):
                    os.makedirs(os.path.dirname(self.root + link), exist_ok=True)
                    os.symlink(os.readlink(link), self.root + link)

    def _needed_directories(self) -> list[str]:
        """Return the directories to create in the upper layer, since a user cannot copy up
        root's.
        """
        parents = (os.path.dirname(os.path.realpath(bind.target)) for bind in self._spec.binds)
        return [*WRITABLE, os.path.realpath(self._spec.cwd), *parents]

    def _apply(self, step: Step, directories: list[str]) -> None:
        target = self.root + step.path
        if step.action == "link":
            with contextlib.suppress(FileExistsError):  # The last container has put files there.
                os.symlink(os.readlink(step.path), target)
            return
        make_mount_point(target, is_file=not _is_directory(step.path) and os.path.isfile(step.path))
        if step.action == "read_only":
            linux.bind(step.path, target, read_only=True)
            return
        layer = self._layer("node", step.path, step.path)
        if step.action == "empty":
            linux.bind(layer, target)
            self.writable.append(os.open(target, os.O_PATH))
            return
        for path in directories:
            os.makedirs(layer + path.removeprefix(step.path), exist_ok=True)
            if closed := _closed_directory(path, step.path):
                # Nothing can be mounted inside it, as in /var/lib/docker, unless it appears empty.
                with contextlib.suppress(OSError):
                    os.setxattr(layer + closed.removeprefix(step.path), "user.overlay.opaque", b"y")
        self._overlay(_escaped(step.path), layer, target)

    def _layer(self, use: str, path: str, lower: str) -> str:
        """Return the upper layer for a path. A new one has the mode and owner of `lower`, which the
        overlay's top then has.
        """
        layer = f"{self._changes}/{len(self.writable)}"
        if self._kept and not mount_plan.is_in(path, "/run"):  # That is empty after a boot too.
            layer = kept_layers.place(self._kept, use, path)
        if os.path.exists(layer):
            kept_layers.clear_ways(layer, path, self._ways)
        else:
            _make_like(layer, lower)
        return layer

    def _overlay(self, lower: str, upper: str, target: str) -> None:
        work = f"{upper}.work"
        os.makedirs(work, exist_ok=True)
        options = f"lowerdir={lower},upperdir={_escaped(upper)},workdir={_escaped(work)}"
        options += ",userxattr" if self._sandbox.rootless else ",index=off"
        if is_kept := mount_plan.is_in(upper, self._kept):
            # A directory that was renamed in one run would escape its masks in the next.
            options += "" if self._sandbox.rootless else ",redirect_dir=nofollow,metacopy=off"
        else:
            # Without this, the end of each container would sync the node's whole disk.
            options += ",volatile"
        linux.mount("overlay", target, "overlay", linux.MS_NODEV, options)
        self.writable.append(os.open(target, os.O_PATH))
        if not rootless.is_real_root():
            # The kernel leaves them with mode 0, and `rm -r` would fail.
            of_volatile = () if is_kept else ("work/incompat", "work/incompat/volatile")
            for name in ("work", *of_volatile):
                os.chmod(f"{work}/{name}", 0o700)


def mount_image(layers: Sequence[str], target: str, sandbox: Sandbox) -> None:
    """Mount an image read-only at the new directory `target`."""
    os.makedirs(target)
    # An overlay without an upper layer needs two lower ones: the empty target is the last.
    options = f"lowerdir={_lower_layers(layers, f'{target}.layers')}:{_escaped(target)}"
    options += ",userxattr" if sandbox.rootless else ""
    linux.mount("overlay", target, "overlay", linux.MS_RDONLY | linux.MS_NODEV, options)


def make_mount_point(path: str, *, is_file: bool) -> None:
    """Create an empty file or directory with its parents, unless something is there."""
    if os.path.exists(path):
        return
    os.makedirs(os.path.dirname(path) if is_file else path, exist_ok=True)
    if is_file:
        os.close(os.open(path, os.O_WRONLY | os.O_CREAT, 0o644))


def _closed_directory(path: str, top: str) -> str:
    """Return the directory between `top` and `path` that this user may not enter, if any."""
    while path.startswith(f"{top}/"):
        if os.path.isdir(path):
            return "" if os.path.exists(f"{path}/.") else path
        path = os.path.dirname(path)
    return ""


def _lower_layers(layers: Sequence[str], scratch: str) -> str:
    """Change into the layers' directory and return their relative names, which must fit in a
    page. If some list their deletions, that is the new directory `scratch`.
    """
    if any(map(layer_deletions.are_listed, layers)):
        os.mkdir(scratch)
        linux.mount("tmpfs", scratch, "tmpfs", data="mode=700")
        os.chdir(scratch)
        return ":".join(_with_whiteouts(layers))
    os.chdir(os.path.dirname(layers[0]))
    return ":".join(os.path.basename(layer) for layer in layers)


def _with_whiteouts(layers: Sequence[str]) -> Iterator[str]:
    """Link each layer into this directory, above one with its whiteouts, and yield their names.

    A whiteout below a directory makes it opaque. That needs no extended attributes, which tmpfs
    denies to users before Linux 6.6.
    """
    _make_like("top", layers[0])
    layer_deletions.make_whiteout(f"top/{layer_deletions.NAME}")
    yield "top"
    for number, layer in enumerate(layers):
        os.symlink(layer, str(number))
        yield str(number)
        for path in (paths := layer_deletions.read(layer)):
            with contextlib.suppress(FileExistsError, NotADirectoryError):  # A parent is deleted.
                os.makedirs(os.path.dirname(f"w{number}/{path}"), exist_ok=True)
                layer_deletions.make_whiteout(f"w{number}/{path}")
        if paths:
            yield f"w{number}"


def _escaped(path: str) -> str:
    return path.replace("\\", "\\\\").replace(",", "\\,").replace(":", "\\:")


def _make_like(path: str, original: str) -> None:
    os.mkdir(path)
    with contextlib.suppress(FileNotFoundError):
        status = os.stat(original)
        os.chmod(path, stat.S_IMODE(status.st_mode) | stat.S_IRWXU)
        # In a cluster's user namespace, the files of other users only seem to be `nobody`'s.
        is_unmapped = rootless.is_active() and status.st_uid == NOBODY
        if os.stat(path).st_uid == 0 and not is_unmapped:
            with contextlib.suppress(OSError):  # The owner has no id in this user namespace.
                os.chown(path, status.st_uid, status.st_gid)


def _copy_outline(directory: str, root: str, mounts: Mapping[str, str]) -> None:
    """Recreate the subdirectories and symlinks in a directory of the node, but none of its data."""
    if os.path.islink(root + directory):
        return  # It would lead to the node's own files.
    for original in (f"{directory}/{name}" for name in _entries(directory)):
        may_hang = original in mounts and mounts[original] not in mount_plan.LOWER_LAYERS
        with contextlib.suppress(FileExistsError, FileNotFoundError):
            if may_hang and _is_directory(original):
                os.mkdir(root + original)
            elif os.path.islink(original):
                os.symlink(os.readlink(original), root + original)
            elif os.path.isdir(original) and original != "/run/secrets":
                _make_like(root + original, original)


def _is_directory(path: str) -> bool:
    """Like `os.path.isdir`, but without asking a file system that is mounted there."""
    try:
        os.close(os.open(path, os.O_PATH | os.O_DIRECTORY))
    except OSError:
        return False
    return True


def _kind(mounts: Mapping[str, str], path: str) -> mount_plan.Kind | None:
    if path in mounts and mounts[path] not in mount_plan.LOWER_LAYERS and _is_directory(path):
        return "directory"  # NFS or FUSE may never answer, and every container would wait.
    if os.path.islink(path):
        return "link"
    if os.path.isdir(path):
        return "directory" if os.access(path, os.X_OK) else None
    return "file" if os.path.isfile(path) else None


def _entries(directory: str) -> list[str]:
    try:
        return os.listdir(directory)
    except OSError:
        return []
