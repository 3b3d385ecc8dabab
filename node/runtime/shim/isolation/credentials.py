"""The credentials that stay hidden even in a directory that is given to a container, or packed.

Among them are the keys of the user's other clusters. Those outside the default directories are
found through `CLUSTER_LINKS`. Paths are looked up for each container, since this module may have
been imported for an earlier cluster with another home directory.
"""

import contextlib
import os
import zlib
from pathlib import Path

from podling.node.runtime.shim.isolation import homes

OF_THE_MACHINE = ("/etc/shadow", "/etc/shadow-", "/etc/ssh", "/etc/ssl/private")
IN_A_HOME = (
    ".aws", ".azure", ".cargo/credentials.toml", ".config/containers", ".config/gcloud",
    ".config/gh", ".config/git/credentials", ".config/glab-cli", ".config/helm/registry",
    ".config/sops", ".docker", ".git-credentials", ".gnupg", ".kube", ".minikube", ".my.cnf",
    ".netrc", ".npmrc", ".pgpass", ".pypirc", ".ssh", ".terraform.d/credentials.tfrc.json",
    ".vault-token",
)  # fmt: skip
DEFAULT_CLUSTER = ".podling"
KIND_CLUSTERS = ".podling-kind"
CLUSTER_LINKS = ".local/state/podling/clusters-1"
"""The directory in a home with a symbolic link to each cluster. The number is its format."""
IN_A_CLUSTER = ("backups", "data", "kubeconfig", "pki", "run", "service.env")
"""The secret parts of a cluster's directory, which may also hold a project that pods need."""


def common() -> list[str]:
    """Return the places of other programs' credentials, whether or not they exist."""
    return [*OF_THE_MACHINE, *(str(home / name) for home in homes.own() for name in IN_A_HOME)]


def located() -> list[str]:
    """Return where the credentials that exist really are, which a link may put outside a home."""
    real = map(os.path.realpath, homes.own())
    places = (f"{home}/{name}" for home in real for name in IN_A_HOME)
    existing = (path for path in places if os.access(path, os.F_OK))
    return [*OF_THE_MACHINE, *map(os.path.realpath, existing)]


def default_directories() -> list[str]:
    """Return the directories in which clusters are created by default, without symlinks."""
    names = (DEFAULT_CLUSTER, KIND_CLUSTERS)
    return [os.path.realpath(home / name) for home in homes.own() for name in names]


def of_other_clusters(own: str) -> list[str]:
    """Return the secret paths of the user's clusters, except that in the directory `own`."""
    roots = {os.path.realpath(each) for home in homes.own() for each in _clusters(home)}
    others = [root for root in sorted(roots - {own}) if os.path.isdir(f"{root}/pki")]
    return [f"{root}/{name}" for root in others for name in IN_A_CLUSTER]


def register_cluster(root: Path) -> None:
    """Let the user's other clusters find this one, and forget those that are gone."""
    with contextlib.suppress(OSError):
        home = homes.for_state()
        if os.path.realpath(root) in map(os.path.realpath, _clusters(home)):
            return
        folder = home / CLUSTER_LINKS
        folder.mkdir(0o700, parents=True, exist_ok=True)
        (folder / f"{zlib.crc32(bytes(root)):08x}").symlink_to(root)
        for link in folder.iterdir():
            if link.is_symlink() and not link.exists():
                link.unlink(missing_ok=True)


def _clusters(home: Path) -> list[Path]:
    found = [home / DEFAULT_CLUSTER]
    for name in (KIND_CLUSTERS, CLUSTER_LINKS):
        with contextlib.suppress(OSError):
            found += (home / name).iterdir()
    return found
