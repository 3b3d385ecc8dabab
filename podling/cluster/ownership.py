"""Tells a cluster's files from a user's, so that a purge removes only what Podling has made.

Names such as `data` and `cluster.yaml` prove nothing, since many projects use them. A directory
becomes a cluster's only while it has no file of a user under a name that a purge removes, and gets
the file `MARK` before anything else. Every release has made that file to lock the cluster.
"""

import binascii
import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path

from podling.cluster.config.host_names import is_node_process

FOLDERS = ("pki", "data", "logs", "run")
FILES = (
    "kubeconfig",
    "machines.json",
    "clock.json",
    "restoring",
    "backups.json",
    "backup-mounts.json",
    "restore-hold.json",
    "service",
    "service.env",
    "cluster.yaml",
    "user-ids.json",
)
"""The files that a purge removes, apart from `images.yaml`, which a user may have supplied."""
MARK = "run/launcher.busy"
SUPPLIED_IMAGES = "run/images.supplied"
"""An empty file which says that `images.yaml` is older than the cluster, and outlives it."""
KEPT_VOLUMES = "data/volumes/.kept.podling.io"
"""An empty file which says that a purge has left these volumes, whatever their names."""
HEAD_BYTES = 4096


def is_cluster(root: Path) -> bool:
    """Return whether Podling has provably taken the directory, whatever was removed since."""
    if any((root / name).exists() for name in (MARK, "run/images.busy", "run/forkserver.lock")):
        return True
    if re.match(rb'{"version": \d+, "uids": \[\[.*"gids": \[\[', _head(root / "user-ids.json")):
        return True  # It stays for as long as files of its IDs do.
    if _is_empty_file(root / "restoring") and all((root / name).is_dir() for name in FOLDERS):
        return True  # A power cut has interrupted a restore, whose mark alone is flushed.
    # A user may have copied one of these to a project.
    signs = (
        _has_own_settings(root),
        _has_own_authority(root),
        any(root.glob("data/replica-*/member.json")),
        (root / "logs/forkserver.log").exists(),
    )
    return sum(signs) > 1


def has_only_leftovers(root: Path) -> bool:
    """Return whether a purge would find something of Podling's, and nothing else."""
    folders = [root / name for name in FOLDERS]
    is_begun = all(each.is_dir() and not each.stat().st_mode & 0o077 for each in folders)
    has_data = any(root.glob("data/*/*"))
    return (is_begun or has_data) and foreign_file(root) is None


def foreign_file(root: Path) -> Path | None:
    """Return a path that a purge would remove, although nothing shows that Podling made it."""
    # Another `up` or `down` may be at work, so the path is looked for before and after the proof.
    with contextlib.suppress(FileNotFoundError):
        path = next((each for each in _purged(root) if not _is_leftover(root, each)), None)
        if path and not is_cluster(root) and os.path.lexists(path):
            return path
    return None


def mark(root: Path) -> None:
    """Record that the directory is a cluster's. It must have no `foreign_file`."""
    (root / "run").mkdir(mode=0o700, parents=True, exist_ok=True)
    if os.path.lexists(root / "images.yaml") and not is_cluster(root):
        (root / SUPPLIED_IMAGES).touch(0o600)
    if not (root / MARK).exists():
        (root / MARK).touch(0o600)


def _purged(root: Path) -> Iterator[Path]:
    for name in (*FOLDERS, "images"):
        yield from root.glob(f"{name}/*")
    yield from filter(os.path.lexists, (root / name for name in FILES))


def _is_leftover(root: Path, path: Path) -> bool:
    """Return whether the path is one of the parts of a cluster that can exist without the rest."""
    match path.relative_to(root).parts:
        case ("cluster.yaml",):
            return _has_own_settings(root)
        case ("kubeconfig",):  # Scripts create it in advance, to set its mode.
            return _is_empty_file(path)
        case ("images", _):  # `podling runtime` fills the store without a cluster.
            return (root / "images/.fetching").exists()
        case ("data", "volumes") if path.is_dir():  # from `down --purge --keep-volumes`
            names = os.listdir(path)
            return not names or any(re.search(r"\.podling\.io$|^\.stand-ins-", n) for n in names)
        case ("data", node) if is_node_process(node) and path.is_dir():
            # `rm -r` leaves the directories in which volumes are mounted.
            below = {each.name for each in path.glob("kubelet/*")}
            return set(os.listdir(path)) <= {"kubelet"} and below <= {"pods", "plugins"}
    return False


def _has_own_settings(root: Path) -> bool:
    keys = set(re.findall(rb"(?m)^(\w+):", _head(root / "cluster.yaml")))
    return keys >= {b"cluster_id", b"api_address", b"dns_address", b"timings"}


def _has_own_authority(root: Path) -> bool:
    """Look for the CA's name without parsing X.509, whose import would slow every new cluster."""
    with contextlib.suppress(IndexError, binascii.Error):
        encoded = _head(root / "pki/ca.crt").split(b"-----")[2]
        return b"podling-ca" in binascii.a2b_base64(encoded)
    return False


def _is_empty_file(path: Path) -> bool:
    return path.is_file() and not path.lstat().st_size


def _head(path: Path) -> bytes:
    with contextlib.suppress(OSError):
        if path.is_file():
            with path.open("rb") as file:
                return file.read(HEAD_BYTES)
    return b""
