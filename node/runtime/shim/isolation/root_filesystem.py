"""Gives a container its own root, with its volumes in it.

    /                 an image or the node's files, copy-on-write (`overlays`)
    /proc /sys /dev   `kernel_files`
    volumes           cloned from the node first, and attached when the node's files are out of
                      reach, so that no symbolic link in an image or a volume can lead there

Runs in a forked child with a mount namespace of its own: it must neither log nor import.
"""

import contextlib
import errno
import os
import stat
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from podling.aiokit.files.file_trees import is_mount_point
from podling.node.runtime.shim import linux, process_table
from podling.node.runtime.shim.isolation import (
    credentials,
    declared_volumes,
    kernel_files,
    mount_plan,
    overlays,
)
from podling.node.runtime.shim.isolation.live_overlays import LiveOverlays
from podling.node.runtime.shim.isolation.mount_plan import NodeFiles, is_among, is_in
from podling.node.runtime.shim.isolation.sandboxes import Sandbox
from podling.node.runtime.shim.protocol import Bind, Grants, ProcessSpec

_PROPAGATION = {"private": linux.MS_PRIVATE, "slave": linux.MS_SLAVE, "shared": linux.MS_SHARED}


@dataclass(frozen=True, slots=True)
class _Volume:
    bind: Bind
    tree: int
    """Descriptor of the detached mounts."""
    masked: tuple[str, ...] = ()
    """The container paths at which the volume would expose hidden files of the node."""


def enter(spec: ProcessSpec, sandbox: Sandbox, node: NodeFiles, live: LiveOverlays | None) -> None:
    """Switch this process to the container's root, and create `spec.cwd` in it.

    Leaves descriptors open. Raises OSError with the name of the failed call.
    """
    os.umask(0o022)
    node = replace(node, secret=tuple(credentials.of_other_clusters(node.hidden)))
    if sandbox.spec.mapped_ids:
        linux.create_files_as(sandbox.spec.host_uid, sandbox.spec.host_gid)
    # Before the next line: a bidirectional volume has to remain a peer of the node's mount.
    volumes = [_node_volume(bind, spec, sandbox, node) for bind in spec.binds if not bind.layers]
    linux.mount("none", "/", flags=linux.MS_REC | linux.MS_PRIVATE)
    layers = overlays.Overlays(spec, sandbox)
    node = _with_grants(node, spec.grants)
    reserved = _to_mask(spec, node, _places_of_other_clusters(node))
    hidden = spec.grants.hidden if spec.grants else ()
    masked = _to_mask(spec, node, [*reserved, *credentials.located(), *node.secret, *hidden])
    covered = filter(os.path.isfile, (*masked, *(bind.target for bind in spec.binds)))
    layers.mount(replace(node, covered=tuple(map(os.path.realpath, covered))))
    if live and not sandbox.spec.mapped_ids:
        volumes = [_copy_on_write(each, layers, live, node) for each in volumes]
    for number, bind in enumerate(spec.binds):
        if bind.layers:
            volumes.append(_image_volume(bind, f"{spec.root.changes}/image-{number}", sandbox))
    kernel_files.mount(layers.root, spec, sandbox)
    declared = declared_volumes.create(spec)
    linux.pivot_root(layers.root)
    # From here on, every path and symbolic link resolves inside the container.
    for path in reserved:  # A mask needs a mount point, to hide a cluster that is created later.
        with contextlib.suppress(OSError):
            os.mkdir(path)
    around_volumes = [path for path in masked if _holds_a_volume(path, spec)]
    for path in mount_plan.outermost(around_volumes):  # A mask on top would hide the volumes too.
        linux.mount("tmpfs", path, "tmpfs", data="mode=755")
        layers.writable.append(os.open(path, os.O_PATH))
    declared_volumes.attach(declared, spec)
    shared = [bind.target for bind in spec.binds if bind.propagation == "shared"]
    # Outer volumes come first, or they would cover those that are mounted inside them.
    for volume in sorted(volumes, key=lambda each: os.path.realpath(each.bind.target).count("/")):
        _attach(volume, shared)
    _make_home_and_cwd(spec, sandbox)
    for path in filter(os.path.exists, spec.root.read_only_paths):
        linux.bind(path, path, read_only=True)
    for path in (*spec.root.masked_paths, *(each for each in masked if each not in around_volumes)):
        _mask(path)
    # This comes last, since the steps above create mount points. It is not recursive, so that
    # volumes stay writable.
    if spec.root.read_only:
        for mount in layers.writable:
            linux.set_read_only(mount, recursive=False)


def _with_grants(node: NodeFiles, grants: Grants | None) -> NodeFiles:
    if grants is None:
        return replace(node, homes=())
    if grants.only_shown:
        entries = (each.path for each in os.scandir("/") if not each.is_symlink())
        shown_in_full = replace(node, shown=(*node.shown, *grants.shown))
        node = replace(node, closed=mount_plan.to_close(entries, shown_in_full))
    covered = (path for path in grants.shown if is_among(path, (*node.homes, *node.closed)))
    given = [path for path in covered if not is_in(path, node.hidden)]
    links = tuple(filter(os.path.islink, given))
    shown = (path for path in given if path not in links)
    return replace(node, shown=(*node.shown, *shown), links=links)


def _make_home_and_cwd(spec: ProcessSpec, sandbox: Sandbox) -> None:
    for directory in filter(None, (spec.root.home, spec.cwd)):
        os.makedirs(os.path.realpath(directory), exist_ok=True)
    # A volume that is mounted as the home directory keeps its owner.
    if spec.root.home and spec.user and os.getuid() == 0 and not os.path.ismount(spec.root.home):
        os.chown(spec.root.home, sandbox.node_uid(spec), -1)


def _places_of_other_clusters(node: NodeFiles) -> list[str]:
    """Return the default directories of clusters that can be hidden as a whole."""
    return [
        path
        for path in credentials.default_directories()
        if path != node.hidden and not any(is_in(each, path) for each in node.shown)
    ]


def _to_mask(spec: ProcessSpec, node: NodeFiles, paths: list[str]) -> list[str]:
    """Return those of the node's paths that the container would see, apart from its volumes."""
    if spec.root.layers or spec.root.privileged:
        return []
    targets = [bind.target for bind in spec.binds]
    return [
        path for path in paths if mount_plan.is_seen(path, node) and not is_among(path, targets)
    ]


def _holds_a_volume(path: str, spec: ProcessSpec) -> bool:
    return os.path.isdir(path) and any(is_in(bind.target, path) for bind in spec.binds)


def _node_volume(bind: Bind, spec: ProcessSpec, sandbox: Sandbox, node: NodeFiles) -> _Volume:
    """Clone a path of the node as a detached mount, which stays usable after `pivot_root`."""
    if not os.path.exists(bind.source):
        raise _cannot_mount(bind, "it does not exist")
    bind = replace(bind, source=os.path.realpath(bind.source))
    tree = sandbox.clone_tree(bind.source)
    linux.set_propagation(tree, _PROPAGATION[bind.propagation])
    if bind.read_only:
        linux.set_read_only(tree, recursive=bind.recursive_read_only)
    if bind.device or bind.propagation == "shared":  # A mask would propagate to the node.
        return _Volume(bind, tree)
    secret = [node.hidden, *node.secret]
    if not spec.root.privileged and (bind.source == "/" or is_in(bind.source, "/dev")):
        secret += kernel_files.disks()
    return _Volume(bind, tree, tuple(mount_plan.seen_through(bind, secret)))


def _copy_on_write(
    volume: _Volume, layers: overlays.Overlays, live: LiveOverlays, node: NodeFiles
) -> _Volume:
    """Return a volume with the writable layer that it asks for, or else unchanged."""
    if not volume.bind.copy_on_write:
        return volume
    source = volume.bind.source
    inner = (each for each in process_table.mounts() if each.startswith(f"{source}/"))
    if not all(is_in(each, node.hidden) for each in inner):
        return volume  # An overlay would hide the files of those mounts.
    try:
        layered = layers.mount_over(source, f"volume-{volume.tree}", volume.bind.target)
        tree = linux.clone_tree(layered)
        if not is_in(source, node.hidden):  # The cluster's own files do not change.
            live.add(tree)
    except OSError:
        return volume
    layers.writable[-1] = tree  # The container gets the clone.
    return replace(volume, tree=tree)


def _image_volume(bind: Bind, directory: str, sandbox: Sandbox) -> _Volume:
    overlays.mount_image(bind.layers, directory, sandbox)
    source = os.path.realpath(os.path.join(directory, bind.source))
    if not is_in(source, os.path.realpath(directory)) or not os.path.exists(source):
        raise _cannot_mount(bind, "the image has no such path")
    return _Volume(bind, linux.clone_tree(source))


def _attach(volume: _Volume, shared: list[str]) -> None:
    """Mount a volume. `shared` has the targets of the container's bidirectional volumes."""
    target = os.path.realpath(volume.bind.target)
    if target == "/" or is_in(target, "/proc"):
        raise _cannot_mount(volume.bind, "a volume cannot replace the root or be in /proc")
    is_directory = stat.S_ISDIR(os.fstat(volume.tree).st_mode)
    overlays.make_mount_point(target, is_file=not is_directory)
    if os.path.isdir(target) != is_directory:
        raise _cannot_mount(
            volume.bind, "one of source and target is a file, the other a directory"
        )
    enclosing = (os.path.realpath(each) for each in shared if each != volume.bind.target)
    is_nested = any(is_in(target, each) for each in enclosing)
    with _not_propagating(target) if is_nested else contextlib.nullcontext():
        linux.attach_tree(volume.tree, target)
    for path in volume.masked:
        _mask(path)


@contextlib.contextmanager
def _not_propagating(path: str) -> Iterator[None]:
    """Take the mount that holds `path` out of its peer group for the time of the context.

    What is mounted there would otherwise appear on the node, and stay when the container ends.
    """
    point = _mount_point_of(path)
    holder = os.open(point, os.O_PATH)
    # This clone stays in the peer group, so that the mount can rejoin the group through it.
    peer = linux.clone_tree(point, recursive=False)
    # Leaving and rejoining is tried on another clone first, where a failure does no harm.
    trial = linux.clone_tree(point, recursive=False)
    try:
        linux.set_propagation(trial, linux.MS_PRIVATE)
        linux.copy_propagation(peer, trial)
    except OSError:  # It has no peers, or this kernel could not put it back among them.
        yield
        return
    linux.set_propagation(holder, linux.MS_PRIVATE, recursive=False)
    yield
    linux.copy_propagation(peer, holder)


def _mount_point_of(path: str) -> str:
    return str(next(filter(is_mount_point, (Path(path), *Path(path).parents)), "/"))


def _mask(path: str) -> None:
    """Hide a path, if it exists, under an empty directory or /dev/null."""
    try:
        if os.path.isdir(path):
            linux.mount("tmpfs", path, "tmpfs", linux.MS_RDONLY)
        elif os.path.exists(path):
            if not stat.S_ISCHR(os.stat(os.devnull).st_mode):  # It could lead back to `path`.
                raise OSError(errno.EINVAL, f"a volume has replaced {os.devnull}")
            linux.bind(os.devnull, path)
    except FileNotFoundError:
        if os.path.exists(path):  # Otherwise it was another cluster's, which has just been purged.
            raise


def _cannot_mount(bind: Bind, reason: str) -> OSError:
    return OSError(errno.EINVAL, f"cannot mount {bind.source} at {bind.target}: {reason}")
