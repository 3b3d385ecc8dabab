"""The supported volume types, each with the function that sets it up.

A volume is a directory of the pod, or a symlink to another place on the node:

    emptyDir, configMap                  a directory
    secret, downwardAPI, projected       a symlink into a tmpfs, or a directory
    emptyDir of medium Memory            a tmpfs, or a symlink into /dev/shm
    image                                nothing: the runtime mounts it
    hostPath                             a symlink to the path, or into the node's own directories
    persistentVolumeClaim, ephemeral     a symlink to the PersistentVolume
    csi, and claims of CSI drivers       a symlink to where the driver has mounted it
    nfs, and claims of NFS volumes       a symlink to where the kubelet has mounted it
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from podling.kube.objects import own_volumes, quantity
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_resources import LIMITS
from podling.node import host_paths, os_text
from podling.node.kubelet.containers.downward import PodFacts
from podling.node.kubelet.containers.references import MissingReferenceError, Sources
from podling.node.kubelet.logs import log_directory
from podling.node.kubelet.planning import pod_spec, resources
from podling.node.kubelet.planning.resources import amount
from podling.node.kubelet.volumes import (
    atomic_writer,
    backup_links,
    kubelet_directory,
    mount_guard,
    node_mounts,
    own_host_paths,
    ownership,
    volume_files,
)

NFS_VOLUMES = "kubernetes.io~nfs"
"""The directory among a pod's volumes in which NFS exports are mounted."""


@dataclass(frozen=True, slots=True)
class NodeDirectories:
    """The directories of the node that volumes use or must avoid."""

    own_volumes: Path
    """The directory with the PersistentVolumes of Podling's own drivers."""
    logs: Path
    """The directory with the logs of the node's pods; see `log_directory`."""
    hidden: Path | None = None
    """The directory with the cluster's keys, in which no hostPath may lie."""
    secrets_in_memory: bool = False
    """Whether to keep secret, projected and downwardAPI volumes on a tmpfs."""
    extra_mounts: Sequence[host_paths.Mount] = ()
    """The files of the machine that this node has at other paths."""
    nests_files: bool = True
    """Whether a file can be mounted inside a projected volume, which upstream fails to do."""


@dataclass(frozen=True, slots=True)
class SetUp:
    """The inputs for setting up one volume of a pod."""

    pod: Object
    volume: Object
    sources: Sources
    facts: PodFacts
    directories: NodeDirectories
    root: Path
    """The kubelet's directory."""
    is_update: bool
    """Whether the kubelet has set up this volume before, since it started."""
    redirected: Callable[[str], None]
    """Takes the message about a hostPath that leads to one of the `own_host_paths`."""


def set_up(path: Path, given: SetUp) -> None:
    """Create or update a volume at `path`. Raises OSError or MissingReferenceError."""
    kind = next((field for field in given.volume if field != "name"), "emptyDir")
    make = TYPES.get(kind)
    if make is None:
        raise MissingReferenceError(f"volumes of type {kind} are not supported by this node")
    make(path, given)
    if not given.is_update:
        backup_links.create(path, given.volume, given.sources.volumes.get(path.name))


def _files(path: Path, given: SetUp) -> None:
    path.mkdir(parents=True, exist_ok=True)
    if not (path / atomic_writer.DATA).is_symlink():
        path.chmod(0o777 if "configMap" in given.volume else 0o1777)
        ownership.apply(path, given.pod, ownership.READ)
    files = volume_files.files(given.pod, given.volume, given.sources, given.facts)
    # Upstream's tmpfs is no larger than the pod's memory limit, which `128m` makes one byte.
    size = 0 if "configMap" in given.volume else _memory_size({}, given)
    if 0 < size < sum(len(file.content) for file in files):
        raise MissingReferenceError(f"its files exceed the pod's memory limit of {size} bytes")
    named = (replace(file, path=os_text.of(file.path)) for file in files)
    atomic_writer.write_files(
        path, named, partial(ownership.apply, pod=given.pod, permissions=ownership.READ)
    )


def _secret_files(path: Path, given: SetUp) -> None:
    on_disk = path.is_dir() and not path.is_symlink()  # Containers may have it mounted.
    if given.directories.secrets_in_memory and not on_disk:
        if memory := node_mounts.secrets_directory(path.parent.parent):
            (memory / path.name).mkdir(parents=True, exist_ok=True)
            _link(path, memory.absolute() / path.name)
        else:
            path.unlink(missing_ok=True)
    _files(path, given)


def _empty(path: Path, given: SetUp) -> None:
    source, pod_directory = given.volume.get("emptyDir") or {}, path.parent.parent
    medium = source.get("medium")
    if medium == "Memory":
        if node_mounts.is_in_memory(path, pod_directory):
            return
        node_mounts.make_in_memory(path, _memory_size(source, given), pod_directory)
    elif medium:
        raise MissingReferenceError(f'unknown storage medium "{medium}"')
    elif path.exists():
        return
    else:
        path.mkdir(parents=True)
    path.chmod(0o1777 if medium else 0o777)  # Upstream leaves a tmpfs its sticky bit.
    ownership.apply(path, given.pod)


def _memory_size(source: Object, given: SetUp) -> int:
    """Return a memory volume's size in bytes: the least of its, the pod's and the node's limit, or
    0.
    """
    spec = given.pod["spec"]
    limits = [amount(each, LIMITS, "memory") for each in pod_spec.all_containers(given.pod)]
    is_limited = all(limits) or amount(spec, LIMITS, "memory")
    of_pod = resources.of_whole_pod(spec, LIMITS, "memory").value() if is_limited else 0
    amounts = source.get("sizeLimit"), given.facts.allocatable.get("memory")
    sizes = [quantity.parse(each or "0").value() for each in amounts]
    return min(filter(None, [*sizes, of_pod]), default=0)


def _host_path(path: Path, given: SetUp) -> None:
    source = given.volume["hostPath"]
    logs = log_directory.find(source["path"], given.directories.logs)
    if _is_on_read_only_mount(source, given):
        _mark_read_only(path)
    _link(path, logs or _checked(source, given))


def _is_on_read_only_mount(source: Object | None, given: SetUp) -> bool:
    mount = host_paths.covering(source["path"], given.directories.extra_mounts) if source else None
    return mount is not None and mount.read_only


def _published(path: Path, given: SetUp) -> None:
    volume = given.sources.published[given.volume["name"]]
    # After a reboot the link is still there, but the driver may have made the volume anew. Updates
    # do not check, or pods with different groups would keep taking a volume from each other.
    if volume.apply_fs_group and not (
        path.is_symlink() and (given.is_update or ownership.has_group(Path(volume.path), given.pod))
    ):
        ownership.apply(Path(volume.path), given.pod)
    _link(path, Path(volume.path))


def _nfs(path: Path, source: Object, options: Sequence[str] = ()) -> None:
    """Mount an export. As upstream, its files do not get the pod's fsGroup."""
    from podling.node.kubelet.volumes import nfs

    target = path.parent / NFS_VOLUMES / path.name
    nfs.mount(source, options, target)
    _link(path, target.absolute())


def read_only_marker(path: Path) -> Path:
    """Return the file whose existence says that the volume at `path` is read-only."""
    return path.with_name(f"{path.name}.read-only")


def _mark_read_only(path: Path) -> None:
    path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    read_only_marker(path).touch()


def _claimed(path: Path, given: SetUp) -> None:
    volume = given.sources.volumes.get(given.volume["name"], {})
    spec = volume.get("spec", {})
    is_protected = _is_on_read_only_mount(spec.get("hostPath") or spec.get("local"), given)
    if is_protected or (spec.get("csi") or spec.get("nfs") or {}).get("readOnly"):
        _mark_read_only(path)
    if given.volume["name"] in given.sources.published:
        _published(path, given)
        return
    kind = next(field for field in spec if field not in NO_TYPE)
    read_only = given.volume.get("persistentVolumeClaim", {}).get("readOnly")
    read_only = read_only or read_only_marker(path).exists()
    if kind == "nfs":
        _nfs(path, spec[kind] | {"readOnly": read_only}, spec.get("mountOptions") or ())
        return
    find = PERSISTENT.get(kind)
    if find is None:
        raise MissingReferenceError(
            f"PersistentVolumes of type {kind} are not supported by this node"
        )
    target = find(spec[kind], given)
    if given.is_update and path.is_symlink() and path.readlink() == target:
        return  # A pod keeps a volume that is being closed until it stops.
    admitted = partial(mount_guard.admitted, volume, given.directories.own_volumes)
    if kind != "hostPath" and not read_only and not path.is_symlink() and target.is_dir():
        with admitted():
            pass  # This takes too long for the lock, and the link says that it is done.
        ownership.apply(target, given.pod)
    with admitted():
        _link(path, target)


def _local(source: Object, given: SetUp) -> Path:
    return _existing(_allowed(source["path"], given))


def _csi(source: Object, given: SetUp) -> Path:
    try:
        return _existing(given.directories.own_volumes / own_volumes.folder(source))
    except ValueError as error:
        raise MissingReferenceError(str(error)) from None


def _existing(path: Path) -> Path:
    if not path.exists():
        raise MissingReferenceError(f"path {path} does not exist")
    return path


NO_TYPE = frozenset(
    {
        "accessModes", "capacity", "claimRef", "mountOptions", "nodeAffinity",
        "persistentVolumeReclaimPolicy", "storageClassName", "volumeAttributesClassName",
        "volumeMode",
    }
)  # fmt: skip
"""The fields of a PersistentVolume's spec that are not its volume source."""

PERSISTENT: Mapping[str, Callable[[Object, SetUp], Path]] = {
    "csi": _csi,
    "hostPath": lambda source, given: _checked(source, given),
    "local": _local,
}
"""For each PersistentVolume source type, the function that returns its path on this node."""

TYPES: Mapping[str, Callable[[Path, SetUp], None]] = {
    "configMap": _files,
    "csi": _published,
    "downwardAPI": _secret_files,
    "emptyDir": _empty,
    "ephemeral": _claimed,
    "hostPath": _host_path,
    "image": lambda path, given: None,
    "nfs": lambda path, given: _nfs(path, given.volume["nfs"]),
    "persistentVolumeClaim": _claimed,
    "projected": _secret_files,
    "secret": _secret_files,
}
"""For each pod volume type, the function that sets it up."""


def _link(path: Path, target: Path) -> None:
    if path.is_symlink():
        if path.readlink() == target:
            return
        path.unlink()
    path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    path.symlink_to(target)


def _allowed(path: str, given: SetUp) -> Path:
    """Resolve a host path. Raises MissingReferenceError if it is in the cluster's own directory,
    unless it has led through /var/lib/kubelet into the kubelet's or to a pod's claim.
    """
    mapped, hidden = kubelet_directory.find(path, given.root), given.directories.hidden
    mount = None if mapped else host_paths.covering(path, given.directories.extra_mounts)
    found = (mount.translate(path) if mount else mapped or Path(path)).resolve()
    if mapped and found.is_relative_to(given.root.resolve()):
        return found
    if mapped and found.is_relative_to(backup_links.CLAIMS):
        own = given.directories.own_volumes.resolve()
        found = (own / found.relative_to(backup_links.CLAIMS)).resolve()
        if any(found.is_relative_to(own / driver) for driver in own_volumes.DRIVERS):
            return found
    if hidden is not None and found.is_relative_to(hidden.resolve()):
        raise MissingReferenceError(
            f"path {path} is inside the cluster's data directory, which pods may not see"
        )
    if mount and not mount.source.exists():  # Docker creates it for kind.
        mount.source.mkdir(mode=0o755, parents=True, exist_ok=True)
    return found


def _checked(source: Object, given: SetUp) -> Path:
    """Return a hostPath's resolved path, after checking it against its `type`.

    A missing path without a type is created, as container engines do.
    """
    path, kind = _allowed(source["path"], given), source.get("type") or ""
    if not host_paths.covering(source["path"], given.directories.extra_mounts):
        located = own_host_paths.locate(path, kind, given.root)
        if located != path:
            given.redirected(own_host_paths.message(path, located))
        path = located
    if _is_on_read_only_mount(source, given):
        _existing(path)
    elif kind == "DirectoryOrCreate" or (not kind and not path.exists()):
        path.mkdir(mode=0o755, parents=True, exist_ok=True)
    elif kind == "FileOrCreate" and not path.exists():
        path.touch(mode=0o644, exist_ok=True)
    tests = {
        "Directory": path.is_dir,
        "DirectoryOrCreate": path.is_dir,
        "File": path.is_file,
        "FileOrCreate": path.is_file,
        "Socket": path.is_socket,
        "CharDevice": path.is_char_device,
        "BlockDevice": path.is_block_device,
    }
    if kind in tests and not tests[kind]():
        raise MissingReferenceError(f"hostPath type check failed: {path} is not a {kind}")
    return path
