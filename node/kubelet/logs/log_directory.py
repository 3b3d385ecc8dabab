"""The log files of a node's pods, in the places where log collectors look for them.

    /var/log/pods/NAMESPACE_POD_UID/CONTAINER/ATTEMPT.log    the log of one container start
    /var/log/containers/POD_NAMESPACE_CONTAINER-ID.log       a symlink to each of these

Several nodes may share a machine, so each keeps both directories below its own log directory, and a
hostPath to one of the paths above leads there. Pods get both read-only, since the kubelet and the
runtime would follow a symlink planted there. Whatever pods write to /var/log itself goes to a third
directory.
"""

import os
import posixpath
from collections.abc import Callable, Container
from pathlib import Path
from typing import Final

from podling.aiokit.files.file_trees import remove_tree
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

NAME_MAX: Final = 255
"""The longest file name in bytes. A pod's name alone may have 253."""
HOST: Final = "/var/log"
PODS: Final = "pods"
CONTAINERS: Final = "containers"
OTHER: Final = "other"


def find(path: str, directory: Path) -> Path | None:
    """Map a host log path such as /var/log/pods into the node's `directory`; None for other
    paths.
    """
    below = posixpath.relpath(posixpath.normpath(path), HOST)
    is_kept = below == "." or below.split("/")[0] in (PODS, CONTAINERS)
    return directory / below if is_kept else None


class LogDirectory:
    """Creates and removes pod log directories and symlinks below `root`. Calls block briefly."""

    def __init__(self, root: Path, before_removal: Callable[[Path], None] = lambda _: None) -> None:
        """`before_removal` is given a pod's directory before any file in it is deleted."""
        self._before_removal = before_removal
        self._pods = root / PODS
        self._containers = root / CONTAINERS

    def of(self, pod: Object) -> Path:
        """Return the directory of a pod's logs, which is absolute if the root is."""
        start, end = f"{meta.namespace(pod)}_{meta.name(pod)}", f"_{meta.uid(pod)}"
        return self._pods / (start[: NAME_MAX - len(end)] + end)

    @staticmethod
    def uid_of(folder: Path) -> str:
        return folder.name.rpartition("_")[2]

    def folders(self) -> list[Path]:
        """Return the directories of all pods."""
        return [*self._pods.glob("*_*_*")]

    def make(self, pod: Object, container: str = "") -> None:
        """Make the directory of a pod, or of one of its containers."""
        for folder in (self._containers, self.of(pod) / container):
            folder.mkdir(mode=0o755, parents=True, exist_ok=True)

    def link(self, pod: Object, container: str, container_id: str, log_path: str) -> None:
        """Create the symlink in `containers` to a new container's log, `log_path` in the pod's
        directory.
        """
        stem = f"{meta.name(pod)}_{meta.namespace(pod)}_{container}-{container_id}"
        name = f"{stem[: NAME_MAX - 4]}.log"
        # Relative, so that it holds wherever a pod mounts the directory that has both.
        target = os.path.relpath(self.of(pod) / log_path, self._containers)
        link = self._containers / name
        link.unlink(missing_ok=True)
        link.symlink_to(target)

    def remove(self, log_path: Path) -> None:
        """Remove one log, with its rotated files."""
        self._before_removal(log_path.parent.parent)
        for path in log_path.parent.glob(f"{log_path.name}*"):
            path.unlink(missing_ok=True)
        self._remove_dangling_links()

    def remove_pod(self, pod: Object) -> None:
        self._before_removal(self.of(pod))
        remove_tree(self.of(pod))
        self._remove_dangling_links(meta.name(pod)[: NAME_MAX - 4])

    def keep(self, uids: Container[str]) -> None:
        """Remove the logs of all pods but these."""
        for folder in self.folders():
            if self.uid_of(folder) not in uids:
                self._before_removal(folder)
                remove_tree(folder)
        self._remove_dangling_links()

    def _remove_dangling_links(self, prefix: str = "") -> None:
        for name in os.listdir(self._containers) if self._containers.is_dir() else ():
            if name.startswith(prefix) and not (link := self._containers / name).exists():
                link.unlink(missing_ok=True)
