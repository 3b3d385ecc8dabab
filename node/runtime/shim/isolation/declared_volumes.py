"""Gives each VOLUME of an image a real directory with a copy of its files, as containerd does.

In an overlay, a directory of the image cannot be renamed. Runs in a forked child. Raises OSError.
"""

import os
import shutil
import stat

from podling.node.runtime.shim import linux
from podling.node.runtime.shim.isolation import kept_layers, mount_plan
from podling.node.runtime.shim.isolation.overlays import make_mount_point
from podling.node.runtime.shim.protocol import ProcessSpec


def create(spec: ProcessSpec) -> dict[str, int]:
    """Return a detached mount of a directory for each path, before the root changes."""
    trees = {}
    for number, path in enumerate(spec.root.writable_paths):
        directory = f"{spec.root.changes}/volume-{number}"
        if spec.root.kept:
            directory = kept_layers.place(spec.root.kept, "declared", path)
        os.makedirs(directory, exist_ok=True)
        # Like the overlay, it must not let a container use a device file that it creates.
        trees[path] = linux.clone_tree(directory)
        linux.forbid_devices(trees[path])
    return trees


def attach(trees: dict[str, int], spec: ProcessSpec) -> None:
    """Fill and mount the directories, inside the container's root."""
    covered = [*mount_plan.KERNEL, *(os.path.realpath(bind.target) for bind in spec.binds)]
    for path, tree in sorted((os.path.realpath(path), tree) for path, tree in trees.items()):
        if path == "/" or any(mount_plan.is_in(path, each) for each in covered):
            continue
        make_mount_point(path, is_file=False)
        if os.path.isdir(path):
            os.fchdir(tree)
            if not os.listdir("."):  # Otherwise it is kept from the container's last run.
                _copy_contents(path, ".", {})
                _copy_attributes(path, ".")
            os.chdir("/")
            linux.attach_tree(tree, path)
        elif spec.root.read_only:
            linux.bind(path, path)


def _copy_contents(source: str, target: str, copies: dict[tuple[int, int], str]) -> None:
    """Copy all but devices and sockets. `copies` has the files so far, for their hard links."""
    for name in os.listdir(source):
        original, copy = f"{source}/{name}", f"{target}/{name}"
        status = os.lstat(original)
        identity = status.st_dev, status.st_ino
        if stat.S_ISDIR(status.st_mode):
            os.mkdir(copy)
            _copy_contents(original, copy, copies)
        elif identity in copies:
            os.link(copies[identity], copy, follow_symlinks=False)
        elif stat.S_ISLNK(status.st_mode):
            os.symlink(os.readlink(original), copy)
        elif stat.S_ISREG(status.st_mode):
            copies[identity] = shutil.copyfile(original, copy)
        elif stat.S_ISFIFO(status.st_mode):
            os.mkfifo(copy)
        else:
            continue
        _copy_attributes(original, copy)


def _copy_attributes(original: str, copy: str) -> None:
    if os.getuid() == 0:
        status = os.lstat(original)
        os.lchown(copy, status.st_uid, status.st_gid)
    shutil.copystat(original, copy, follow_symlinks=False)
