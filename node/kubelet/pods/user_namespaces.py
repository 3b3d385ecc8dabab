"""Allocates the host user and group IDs for pods with `hostUsers: false`.

ROOT/pods/UID/userns holds the first ID of a pod's range, and is removed with the pod's directory.
"""

import zlib
from pathlib import Path
from typing import Final

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.cripb import api_pb2 as cri

IDS: Final = 65536
"""The number of IDs in one pod's range."""
RANGES: Final = range(0x1000_0000, 0x7000_0000, IDS)
"""The first IDs of the ranges: reserved for containers (https://systemd.io/UIDS-GIDS), and far
above the usual /etc/subuid.
"""


class UserNamespaces:
    """Allocates ranges that no two pods of this node share."""

    def __init__(self, root: Path) -> None:
        self._pods = root / "pods"

    def apply_to_sandbox(self, pod: Object, config: cri.PodSandboxConfig) -> None:
        """Add the pod's mappings, if it wants a user namespace. Raises OSError."""
        if pod["spec"].get("hostUsers") is False:
            mapping = cri.IDMapping(host_id=self._first_id(meta.uid(pod)), length=IDS)
            users = cri.UserNamespace(mode=cri.POD, uids=[mapping], gids=[mapping])
            config.linux.security_context.namespace_options.userns_options.CopyFrom(users)

    def _first_id(self, uid: str) -> int:
        taken = {path.parent.name: path.read_text() for path in self._pods.glob("*/userns")}
        if taken.get(uid, "").isdecimal():
            return int(taken[uid])
        # Not the lowest free one: the nodes of one machine would all choose that.
        index = zlib.crc32(uid.encode())
        while str(first := RANGES[index % len(RANGES)]) in taken.values():
            index += 1
        (self._pods / uid).mkdir(mode=0o750, parents=True, exist_ok=True)
        (self._pods / uid / "userns").write_text(str(first))
        return first


def apply_to_container(sandbox: cri.PodSandboxConfig, config: cri.ContainerConfig) -> None:
    """Copy the sandbox's ID mappings into a container and each of its mounts, as CRI requires."""
    users = sandbox.linux.security_context.namespace_options.userns_options
    if users.uids:
        config.linux.security_context.namespace_options.userns_options.CopyFrom(users)
        for mount in config.mounts:
            mount.uidMappings.extend(users.uids)
            mount.gidMappings.extend(users.gids)
