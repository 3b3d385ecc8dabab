"""Translates between /var/lib/kubelet and the directory that a kubelet really has. Pure.

The manifests of CSI drivers name /var/lib/kubelet, but several nodes may share a machine. So a
hostPath below it leads into the directory of the pod's own node.
"""

import posixpath
from pathlib import Path
from typing import Final

STANDARD: Final = "/var/lib/kubelet"
PLUGINS: Final = "plugins"
"""The subdirectory in which drivers keep their sockets, and in which volumes are staged."""
REGISTRY: Final = "plugins_registry"
"""The subdirectory in which drivers create a socket to register."""
CSI_VOLUMES: Final = "kubernetes.io~csi"
"""The directory among a pod's volumes in which drivers mount. Only they may unmount there."""


def find(path: str, root: Path) -> Path | None:
    """Map a path at or below /var/lib/kubelet into the kubelet's `root`; None for other paths.

    >>> str(find("/var/lib/kubelet/plugins/", Path("/data/node-1"))), find("/var/lib", Path("/"))
    ('/data/node-1/plugins', None)
    """
    below = posixpath.relpath(posixpath.join("/", path), STANDARD)
    return None if below.split("/")[0] == ".." else root / below
