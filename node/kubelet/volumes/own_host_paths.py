"""Gives a node its own directory for a hostPath that its user may not create on the machine.

Manifests expect a kubelet that is root, and name paths such as /var/lib/vector. These are kept in
one tree below the kubelet's directory, so they nest as on a machine, and outlast their pods.
"""

import errno
import os
from pathlib import Path
from typing import Final

from podling.node.kubelet.containers.references import MissingReferenceError

DIRECTORY: Final = "host-paths"
REASON: Final = "HostPathRedirected"


def locate(path: Path, kind: str, root: Path) -> Path:
    """Return the resolved `path`, or its place below the kubelet's `root`.

    `kind` is the hostPath's `type`. If that asks for it, the machine's directory is created. A path
    behind a directory that the user may not enter, as /var/lib/docker is, counts as missing.
    Raises OSError or MissingReferenceError.
    """
    if os.path.exists(path):
        return path
    tree = root.resolve() / DIRECTORY
    own = Path(os.path.realpath(tree / path.relative_to("/")))
    if not own.is_relative_to(tree):
        raise MissingReferenceError(f"a symlink leads {path} out of the node's own directory")
    if os.path.exists(own) or (os.path.exists(own.parent) and not os.path.exists(path.parent)):
        return own
    if kind in ("", "DirectoryOrCreate"):
        try:
            path.mkdir(mode=0o755, parents=True, exist_ok=True)
        except OSError as error:
            if error.errno != errno.EACCES:  # Root would fail too.
                raise
            return own
    return path


def message(path: Path, own: Path) -> str:
    return (
        f"This node's user may not create or reach the hostPath {path} on the machine, so the pod "
        f"gets {own}, which belongs to this node and is deleted with it"
    )
