"""Manages the volumes of the node's pods as directories, files and symlinks on the host.

ROOT/pods/UID/volumes/NAME      one volume of one pod; see `volume_types`
ROOT/pods/UID/volumes/*~*       the mount points of CSI and NFS volumes, to which NAME links,
                                and links to other volumes (`backup_links`)
ROOT/pods/UID/claim-mounts      empty mount points for the containers of a backup agent
ROOT/pods/UID/etc-hosts         the pod's /etc/hosts
ROOT/pods/UID/volume-subpaths   mount points used while a container starts (`sub_paths`)
ROOT/host-paths/PATH            a hostPath that the machine cannot have (`own_host_paths`)
ROOT/secrets/UID/NAME           the files of a volume that is kept in memory
"""

import contextlib
import os
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from functools import partial
from pathlib import Path

from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system import os_errors
from podling.kube.objects import meta, own_volumes
from podling.kube.objects.meta import Object
from podling.kube.objects.volumes import claims_of
from podling.node import os_text
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.containers import expansion, pod_dns
from podling.node.kubelet.containers.downward import PodFacts
from podling.node.kubelet.containers.references import MissingReferenceError, Sources, VolumeError
from podling.node.kubelet.logs import log_directory
from podling.node.kubelet.volumes import (
    backup_links,
    kubelet_directory,
    lease_gate,
    node_mounts,
    sub_paths,
    volume_files,
    volume_types,
)
from podling.node.kubelet.volumes.metrics import VolumeMetrics
from podling.node.kubelet.volumes.pod_threads import PodThreads, may_hang
from podling.node.kubelet.volumes.volume_types import NodeDirectories, SetUp

LASTING = frozenset({"persistentVolumeClaim", "ephemeral", "hostPath", "nfs"})
MOUNTS_FEW = 50
READ_LIMIT = 1 << 20
"""The most characters that are read from a file in a volume."""
PROPAGATIONS = {
    "HostToContainer": cri.PROPAGATION_HOST_TO_CONTAINER,
    "Bidirectional": cri.PROPAGATION_BIDIRECTIONAL,
}


class Volumes:
    """Creates and removes the pod volumes below `root`.

    `set_up` and `mounts` block for as long as a volume's file system does; on the event loop, use
    `prepare` and `mounted`. Other calls block briefly on small files.
    """

    def __init__(self, root: Path, directories: NodeDirectories) -> None:
        self._root = root / "pods"
        self._above_pods = {root.resolve(), self._root.resolve()}
        self._directories = directories
        self._threads = PodThreads()
        self._done: dict[str, set[str]] = {}
        """The names of the volumes that `set_up` has completed, by their pod's UID."""
        self._large: set[str] = set()
        """The pods whose volumes have had many files, which an update may have to remove."""
        self.metrics = VolumeMetrics(self._done)

    async def prepare(self, pod: Object, sources: Sources, facts: PodFacts) -> list[str]:
        """Call `set_up`, in a thread of the pod if it may take long. Raises VolumeError."""
        if volume_files.is_much(pod, sources):
            self._large.add(meta.uid(pod))
        if may_hang(pod) or meta.uid(pod) in self._large:
            return await self._threads.run(meta.uid(pod), partial(self.set_up, pod, sources, facts))
        return self.set_up(pod, sources, facts)

    @contextlib.asynccontextmanager
    async def mounted(
        self, pod: Object, spec: Object, environment: Mapping[str, str], *, pin: bool = True
    ) -> AsyncIterator[list[cri.Mount]]:
        """Like `mounts`, which is entered in a thread of the pod if it may take long."""
        stack = contextlib.ExitStack()
        enter = partial(stack.enter_context, self.mounts(pod, spec, environment, pin=pin))
        is_slow = may_hang(pod) or len(spec.get("volumeMounts") or ()) > MOUNTS_FEW
        try:
            found = await self._threads.run(meta.uid(pod), enter) if is_slow else enter()
        except BaseException:
            if not self._threads.defer(meta.uid(pod), stack.close):
                stack.close()
            raise
        with stack:
            yield found

    def set_up(self, pod: Object, sources: Sources, facts: PodFacts) -> list[str]:
        """Create or update all volumes of a pod, and return a message for each redirected hostPath.

        Raises VolumeError for the first that is missing or forbidden. The others are still updated,
        so that a deleted ConfigMap does not let a token expire.
        """
        self._root.mkdir(mode=0o750, parents=True, exist_ok=True)
        redirects: list[str] = []
        failures, done = [], self._done.setdefault(meta.uid(pod), set())
        for volume in pod["spec"].get("volumes") or []:
            is_update = volume["name"] in done
            given = SetUp(
                pod,
                volume,
                sources,
                facts,
                self._directories,
                self._root.parent,
                is_update,
                redirects.append,
            )
            by_driver = volume["name"] in sources.published
            try:
                with self.metrics.mounting(meta.uid(pod), volume["name"], by_driver=by_driver):
                    volume_types.set_up(self.directory(meta.uid(pod), volume["name"]), given)
                done.add(volume["name"])
            except (OSError, MissingReferenceError) as error:
                why = os_errors.describe(error)
                failures.append(f'MountVolume.SetUp failed for volume "{volume["name"]}" : {why}')
        if failures:
            raise VolumeError(failures[0])
        return redirects

    @contextlib.contextmanager
    def mounts(
        self, pod: Object, spec: Object, environment: Mapping[str, str], *, pin: bool = True
    ) -> Iterator[list[cri.Mount]]:
        """Yield the CRI mounts of container `spec`, which must be started inside the context.

        There is one for each volumeMount, in order, followed by those that complete /var/log and
        /var/lib/kubelet. The volumes must be set up already. Pass `pin` as False for a container
        without a mount namespace, which keeps using the host paths. Raises MissingReferenceError.
        """
        places = self._root / meta.uid(pod) / "volume-subpaths" / spec["name"]
        with contextlib.ExitStack() as stack:
            found, logs = [], []
            of_all_pods, volume_of = [], _volumes(pod)
            for index, entry in enumerate(spec.get("volumeMounts") or []):
                volume = volume_of(entry["name"])
                if (volume.get("emptyDir") or {}).get("medium") == "Memory":
                    node_mounts.renew_memory(self.directory(meta.uid(pod), entry["name"]))
                mount = self._mount(pod, entry, volume)
                below = _sub_path(entry, environment)
                if volume_files.has_files(volume):  # Lasting volumes keep the names that they have.
                    below = os_text.of(below)
                if mount.host_path:
                    self._check_and_share(mount)
                if pin:
                    logs += _protect_logs(mount, below, self._directories.logs)
                    if self._shows_all_pods(mount, below):
                        of_all_pods.append(mount)
                if mount.HasField("image"):
                    mount.image_sub_path = below
                elif below:
                    pinned = sub_paths.pinned(
                        Path(mount.host_path), below, places / str(index) if pin else None
                    )
                    try:
                        mount.host_path = str(stack.enter_context(pinned))
                    except (OSError, MissingReferenceError) as error:
                        raise MissingReferenceError(
                            f'failed to prepare subPath for volumeMount "{entry["name"]}" of '
                            f'container "{spec["name"]}": {os_errors.describe(error)}'
                        ) from None
                found.append(mount)
            inside = _nested(found)
            for entry, mount in zip(spec.get("volumeMounts") or [], found, strict=True):
                if volume_files.has_files(volume_of(entry["name"])):
                    inner = inside.get(_parts(mount), [])
                    _make_mount_points(mount, inner, self._directories.nests_files)
            taken = {Path(mount.container_path) for mount in found}
            added = logs + self._claims(pod, of_all_pods)
            yield found + [mount for mount in added if Path(mount.container_path) not in taken]

    def lasting(self, pod: Object, spec: Object) -> dict[str, str]:
        """Return the container's volumes in the form that `lasting_volumes` describes."""
        found, claims = {}, dict(claims_of(pod))
        volume_of = _volumes(pod)
        for entry in spec.get("volumeMounts") or []:
            volume = volume_of(entry["name"])
            if LASTING.isdisjoint(volume) or (mount := self._mount(pod, entry, volume)).readonly:
                continue
            name, path = mount.host_path, Path(mount.host_path)
            if export := volume.get("nfs"):
                name = f"nfs:{export['server']}{export['path']}"
            elif path.parent.name == volume_types.NFS_VOLUMES:
                name = f"nfs:{meta.namespace(pod)}/{claims.get(entry['name'])}"
            elif path.parent.parent.name == kubelet_directory.CSI_VOLUMES:
                name = f"csi:{path.parent.name}"
            found[mount.container_path] = str(Path(name, entry.get("subPath") or ""))
        return found

    def devices(self, pod: Object, spec: Object) -> list[cri.Device]:
        """The container's raw block volumes. Raises MissingReferenceError."""
        found, volume_of = [], _volumes(pod)
        for entry in spec.get("volumeDevices") or []:
            path = self.directory(meta.uid(pod), entry["name"]).resolve()
            if not path.is_block_device():
                raise MissingReferenceError(f'volume "{entry["name"]}" is not a block device')
            access = "r" if self._is_read_only(pod, volume_of(entry["name"])) else "mrw"
            found.append(
                cri.Device(
                    container_path=entry["devicePath"], host_path=str(path), permissions=access
                )
            )
        return found

    def read(self, pod: Object, volume: str, path: str) -> str:
        """The text of a small file that the pod wrote; empty if there is none. Raises OSError."""
        directory = self.directory(meta.uid(pod), volume)
        with (
            contextlib.suppress(FileNotFoundError),
            sub_paths.opened(directory, path, create=False) as descriptor,
        ):
            if sub_paths.path_of(descriptor).is_file():
                with sub_paths.path_of(descriptor).open(errors="surrogateescape") as file:
                    return file.read(READ_LIMIT)
        return ""

    def hosts_mount(self, pod: Object, spec: Object, text: str) -> list[cri.Mount]:
        """Write the pod's /etc/hosts, unless the container mounts its own. Raises OSError."""
        if any(mount["mountPath"] == pod_dns.HOSTS for mount in spec.get("volumeMounts") or []):
            return []
        path = self._root / meta.uid(pod) / "etc-hosts"
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        # In place and never empty: the pod's other containers have this very file mounted.
        with open(os.open(path, os.O_WRONLY | os.O_CREAT), "wb") as file:
            os.fchmod(file.fileno(), 0o644)
            file.truncate(file.write(text.encode()))
        return [cri.Mount(container_path=pod_dns.HOSTS, host_path=str(path))]

    def tear_down(self, uid: str, *, only_volumes: bool = False) -> None:
        """Remove everything of a pod, or only what it mounted; it may be gone already.

        The directory in which CSI drivers mount is left alone, so call this again once it is gone.
        Several threads may call this at once, and it never waits for a mounted file system.
        """
        # A setup that was given up on may still create something.
        self._threads.defer(uid, partial(self.tear_down, uid, only_volumes=only_volumes))
        self._done.pop(uid, None)
        self._large.discard(uid)
        self.metrics.forget(uid)
        directory = self._root / uid
        doomed = directory / "volumes" if only_volumes else directory
        if doomed.exists() and node_mounts.release(directory):
            remove_tree(doomed, keep=directory / "volumes" / kubelet_directory.CSI_VOLUMES)
            if only_volumes:
                remove_tree(directory / "volume-subpaths")
                remove_tree(directory / "claim-mounts")
                remove_tree(self.kept_files(uid))
                with contextlib.suppress(OSError):
                    (directory / "etc-hosts").unlink()

    def exist(self, uid: str) -> bool:
        return (self._root / uid / "volumes").exists()

    def uids(self) -> list[str]:
        """The pods that have directories here."""
        return sorted(path.name for path in self._root.iterdir()) if self._root.is_dir() else []

    def directory(self, uid: str, name: str) -> Path:
        return self._root / uid / "volumes" / name

    def why_fenced(self, uid: str) -> str:
        """Return why a lease lets no container of a pod start, or "". Raises OSError."""
        return lease_gate.why_closed(self._root / uid / "volumes", self._directories.own_volumes)

    async def why_fenced_after_start(self, uid: str) -> str:
        links = self._root / uid / "volumes"
        return await lease_gate.why_closed_after_start(links, self._directories.own_volumes)

    def kept_files(self, uid: str) -> Path:
        """Return where a pod's containers may keep what they write. The number is its format."""
        return self._root / uid / "kept-files.1"

    def _shows_all_pods(self, mount: cri.Mount, sub_path: str) -> bool:
        """Whether a backup agent may have this mount. A bidirectional one is a CSI driver's."""
        is_of_driver = mount.propagation == cri.PROPAGATION_BIDIRECTIONAL
        return not is_of_driver and Path(mount.host_path, sub_path) in self._above_pods

    def _claims(self, pod: Object, of_all_pods: list[cri.Mount]) -> list[cri.Mount]:
        """Return the mounts that `backup_links` lead to, if a container can see those links."""
        if not of_all_pods:
            return []
        found = backup_links.mounts(
            self._root / meta.uid(pod) / "claim-mounts",
            self._directories.own_volumes,
            pod["spec"]["nodeName"],
            read_only=all(mount.readonly for mount in of_all_pods),
        )
        for mount in found:
            self._check_and_share(mount)
        return found

    def _check_and_share(self, mount: cri.Mount) -> None:
        """Prepare the propagation of a mount, after checking once more where it leads: a pod may
        have replaced a directory with a symlink since the volume was set up.
        """
        try:
            source = node_mounts.real_path(Path(mount.host_path))
        except OSError:
            return  # The runtime reports it.
        root, directories = self._root.parent.resolve(), self._directories
        if source.is_relative_to(root):
            if mount.propagation != cri.PROPAGATION_PRIVATE:
                with contextlib.suppress(PermissionError):  # FieldsNotApplied has said so.
                    node_mounts.share(root)
        elif directories.hidden and source.is_relative_to(directories.hidden.resolve()):
            # Beside the drivers' directories are the marks, copies and files that were set aside.
            shown = *(directories.own_volumes / d for d in own_volumes.DRIVERS), directories.logs
            if not any(source.is_relative_to(each.resolve()) for each in shown):
                raise MissingReferenceError(
                    f"the volume at {mount.container_path} leads into the cluster's data "
                    "directory, which pods may not see"
                )

    def _is_read_only(self, pod: Object, volume: Object) -> bool:
        marker = volume_types.read_only_marker(self.directory(meta.uid(pod), volume["name"]))
        return _is_read_only(volume) or marker.exists()

    def _mount(self, pod: Object, entry: Object, volume: Object) -> cri.Mount:
        """Return the CRI mount for a volumeMount, ignoring its subPath."""
        mount = cri.Mount(
            container_path=os.path.join("/", entry["mountPath"]),
            readonly=bool(entry.get("readOnly")) or self._is_read_only(pod, volume),
            propagation=PROPAGATIONS.get(
                entry.get("mountPropagation", ""), cri.PROPAGATION_PRIVATE
            ),
        )
        if "image" in volume:
            mount.image.image = mount.image.user_specified_image = volume["image"]["reference"]
        else:
            path = self.directory(meta.uid(pod), volume["name"])
            mount.host_path = str(path.readlink() if path.is_symlink() else path)
        return mount


def _volumes(pod: Object) -> Callable[[str], Object]:
    """Return a function that finds a volume by its name, or raises MissingReferenceError."""
    by_name: dict[str, Object] = {
        each["name"]: each for each in reversed(pod["spec"].get("volumes") or [])
    }

    def find(name: str) -> Object:
        if name not in by_name:
            raise MissingReferenceError(f'cannot find volume "{name}" to mount into container')
        return by_name[name]

    return find


def _parts(mount: cri.Mount) -> tuple[str, ...]:
    return tuple(filter(None, os.path.normpath(mount.container_path).split("/")))


def _nested(mounts: list[cri.Mount]) -> dict[tuple[str, ...], list[cri.Mount]]:
    """Return the mounts below each mount, by the `_parts` of its path."""
    found: dict[tuple[str, ...], list[cri.Mount]] = {_parts(mount): [] for mount in mounts}
    depths = set(map(len, found))
    for mount in mounts:
        parts = _parts(mount)
        for depth in depths:
            if depth < len(parts) and parts[:depth] in found:
                found[parts[:depth]].append(mount)
    return found


def _protect_logs(mount: cri.Mount, sub_path: str, logs: Path) -> list[cri.Mount]:
    """Adjust a mount of the node's logs as `log_directory` describes, and return mounts to add.

    The machine's own /var/log is mounted unchanged, as upstream.
    """
    source, kept = Path(mount.host_path, sub_path), (log_directory.PODS, log_directory.CONTAINERS)
    if not source.is_relative_to(logs) or logs == Path(log_directory.HOST):
        return []
    if any(source.is_relative_to(logs / name) for name in kept):
        mount.readonly = True
        return []
    if Path(mount.host_path) != logs:
        return []
    mount.host_path = str(logs / log_directory.OTHER)
    for name in kept:
        with contextlib.suppress(FileExistsError):
            Path(mount.host_path, name).mkdir(parents=True)
    return [
        cri.Mount(
            container_path=os.path.join(mount.container_path, name),
            host_path=str(logs / name),
            readonly=True,
        )
        for name in kept
        if source == logs
    ]


def _make_mount_points(outer: cri.Mount, mounts: list[cri.Mount], nests_files: bool) -> None:
    """Create the mount points for volumes nested in a read-only one, which the runtime cannot
    do.
    """
    for inner in mounts:
        below = os.path.relpath(inner.container_path, outer.container_path)
        point = Path(outer.host_path, os_text.of(below))
        if below.startswith("..") or point.exists():
            continue
        point.parent.mkdir(parents=True, exist_ok=True)
        if nests_files and os.path.isfile(inner.host_path):
            point.touch()
        else:
            point.mkdir()


def _sub_path(entry: Object, environment: Mapping[str, str]) -> str:
    expression = entry.get("subPathExpr")
    if not expression:
        return str(entry.get("subPath") or "")
    if missing := [name for name in expansion.names(expression) if not environment.get(name)]:
        raise MissingReferenceError(f"missing value for {', '.join(missing)}")
    path = expansion.expand(expression, environment)
    if path.startswith("/"):
        raise MissingReferenceError(f"error SubPath `{path}` must not be an absolute path")
    if ".." in path.split("/"):
        raise MissingReferenceError(f"unable to provision SubPath `{path}`: must not contain '..'")
    return path


def _is_read_only(volume: Object) -> bool:
    source = volume.get("persistentVolumeClaim") or volume.get("csi") or volume.get("nfs") or {}
    return bool(source.get("readOnly")) or "image" in volume or volume_files.has_files(volume)
