"""The volumes of the node's pods, as folders, files and links of the host.

ROOT/pods/UID/volumes/NAME      one volume of one pod; `volume_types` says what it is
ROOT/pods/UID/etc-hosts         its /etc/hosts
"""

import os
import shutil
from pathlib import Path

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.containers import expansion, pod_dns
from podling.node.kubelet.containers.downward import PodFacts
from podling.node.kubelet.containers.references import MissingReferenceError, Sources
from podling.node.kubelet.volumes import volume_files, volume_types
from podling.node.kubelet.volumes.volume_types import NodeDirectories, SetUp


class Volumes:
    """Makes and removes what is below `root`. Its calls block, for as long as small files take."""

    def __init__(self, root: Path, directories: NodeDirectories) -> None:
        self._root = root / "pods"
        self._directories = directories

    def set_up(self, pod: Object, sources: Sources, facts: PodFacts) -> None:
        """Make all volumes of the pod be there and current.

        MissingReferenceError names what is missing; what a pod may not have is said alike.
        """
        self._root.mkdir(mode=0o750, parents=True, exist_ok=True)
        for volume in pod["spec"].get("volumes") or []:
            given = SetUp(pod, volume, sources, facts, self._directories)
            try:
                volume_types.set_up(self.directory(meta.uid(pod), volume["name"]), given)
            except (OSError, MissingReferenceError) as error:
                raise MissingReferenceError(f'volume "{volume["name"]}": {error}') from None

    def mounts(self, pod: Object, spec: Object, environment: dict[str, str]) -> list[cri.Mount]:
        """The mounts of container `spec`, whose volumes have been set up."""
        volumes = {volume["name"]: volume for volume in pod["spec"].get("volumes") or []}
        found = []
        for mount in spec.get("volumeMounts") or []:
            volume = volumes.get(mount["name"])
            if volume is None:
                raise MissingReferenceError(f'volume "{mount["name"]}" is not one of the pod\'s')
            try:
                host = self._host_path(pod, volume, mount, environment)
            except OSError as error:
                raise MissingReferenceError(f'volume "{mount["name"]}": {error}') from None
            readonly = bool(mount.get("readOnly")) or _is_read_only(volume)
            found.append(
                cri.Mount(container_path=mount["mountPath"], host_path=str(host), readonly=readonly)
            )
        return found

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
        readonly = bool((spec.get("securityContext") or {}).get("readOnlyRootFilesystem"))
        return [cri.Mount(container_path=pod_dns.HOSTS, host_path=str(path), readonly=readonly)]

    def tear_down(self, uid: str) -> None:
        """Remove everything of a pod; it may be gone already."""
        shutil.rmtree(self._root / uid, ignore_errors=True)

    def uids(self) -> list[str]:
        """The pods that have directories here."""
        return sorted(path.name for path in self._root.iterdir()) if self._root.is_dir() else []

    def directory(self, uid: str, name: str) -> Path:
        return self._root / uid / "volumes" / name

    def _host_path(
        self, pod: Object, volume: Object, mount: Object, environment: dict[str, str]
    ) -> Path:
        base = self.directory(meta.uid(pod), volume["name"])
        if base.is_symlink():
            base = base.readlink()
        below = mount.get("subPath") or ""
        if mount.get("subPathExpr"):
            below = expansion.expand(mount["subPathExpr"], environment)
        if not below:
            return base
        real = (base / below).resolve()
        if not real.is_relative_to(base.resolve()):
            raise MissingReferenceError(
                f'volume "{volume["name"]}": subPath "{below}" leads out of the volume'
            )
        if not real.exists():
            real.mkdir(parents=True)
        return real


def _is_read_only(volume: Object) -> bool:
    claim = volume.get("persistentVolumeClaim") or {}
    return bool(claim.get("readOnly")) or volume_files.has_files(volume)
