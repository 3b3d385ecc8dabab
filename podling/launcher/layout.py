"""Where everything of one cluster lives: one folder, by default `~/.podling`.

cluster.yaml                 the launcher's one truth: replicas, nodes, addresses, ports
kubeconfig                   the administrator's, for kubectl and every other client
machines.json                the other machines, if the cluster has several
backups/, backups.json       backups, unless they go elsewhere, and their schedule
images/                      pulled images, as an OCI image layout
pki/ca.crt, pki/ca.key       the cluster's own certificate authority
pki/NAME.crt, pki/NAME.key   one certificate for each identity
pki/sa.key                   signs the tokens of service accounts
data/NAME/                   a replica's log and snapshots; a node's pods and their state
data/volumes/DRIVER/         the volumes that claims are bound to
logs/NAME.log                what each process says
run/NAME.lock                held by the running process, holds its pid
run/NAME.ready               holds the pid of a process without a port, once it is ready
run/NAME.busy                held by who writes a file that several write
run/*.sock                   sockets between processes of this machine
"""

import contextlib
import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from podling.compat import old_names
from podling.launcher.errors import LauncherError

SOCKET_PATH_MAX = 107
"""Bytes of a Unix socket's path (unix(7): sun_path holds 108 with its final zero)."""
PROCESS_NAME_MAX = 24
FOLDERS = ("pki", "data", "logs", "run")
ADMIN = "admin"
"""The administrator's identity."""
ETCD_FILES = ("etcd-ca.crt", "etcd-client.crt", "etcd-client.key")
"""In `pki`, each if the etcd of `--etcd-servers` needs it."""
OPEN_FILES = "/proc/self/fd"
"""Linux shows a process its open files and folders there."""


class DirectoryError(LauncherError):
    """The folder cannot hold a cluster; the text says why and what to do."""


@dataclass(frozen=True, slots=True)
class Layout:
    """The paths of the cluster in `root`, which is absolute."""

    root: Path

    @classmethod
    def at(cls, root: Path) -> "Layout":
        return cls(Path(os.path.abspath(root.expanduser())))

    @property
    def cluster_file(self) -> Path:
        return self.root / "cluster.yaml"

    @property
    def kubeconfig(self) -> Path:
        return self.root / "kubeconfig"

    @property
    def roster(self) -> Path:
        return self.root / "machines.json"

    @property
    def service(self) -> Path:
        """The command that starts the service of `podling install`."""
        return self.root / "service"

    @property
    def backups(self) -> Path:
        return self.root / "backups"

    @property
    def backup_schedule(self) -> Path:
        return self.root / "backups.json"

    @property
    def pki(self) -> Path:
        return self.root / "pki"

    @property
    def images(self) -> Path:
        return self.root / "images.yaml"

    def certificate(self, name: str) -> Path:
        return self.pki / f"{name}.crt"

    def key(self, name: str) -> Path:
        return self.pki / f"{name}.key"

    def data(self, name: str) -> Path:
        return self.root / "data" / name

    @property
    def volumes(self) -> Path:
        """What claims hold; all nodes of the cluster see it."""
        return self.data("volumes")

    @property
    def image_store(self) -> Path:
        """Pulled images, for all nodes of this machine."""
        return self.root / "images"

    def log(self, name: str) -> Path:
        return self.root / "logs" / f"{name}.log"

    def lock(self, name: str) -> Path:
        return self.root / "run" / f"{name}.lock"

    def ready(self, name: str) -> Path:
        return self.root / "run" / f"{name}.ready"

    def busy(self, name: str) -> Path:
        """A lock that is held for a moment, by who writes (`private_files.locked`)."""
        return self.root / "run" / f"{name}.busy"

    def socket(self, name: str) -> Path:
        """The socket as its server names it: relative, because every process runs in `root`.

        A Unix socket's path is short by law, and a test's temporary folder is not.
        """
        return Path("run") / f"{name}.sock"

    def shim_state(self, node: str) -> Path:
        """Where the node's shim remembers its processes."""
        return self.data(node) / "shim"

    def kubelet_directories(self, node: str = "*") -> list[Path]:
        """Volumes may be mounted in them: release them before removal."""
        return list(self.root.glob(f"data/{node}/kubelet"))

    @contextlib.contextmanager
    def reach(self, name: str) -> Iterator[str]:
        """The same socket as a process with another working directory reaches it.

        A path that is too long for a socket is shortened by way of its opened folder.
        """
        path = self.root / self.socket(name)
        if len(os.fsencode(path)) <= SOCKET_PATH_MAX:
            yield str(path)
            return
        folder = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            yield f"{OPEN_FILES}/{folder}/{path.name}"
        finally:
            os.close(folder)

    def has_data(self) -> bool:
        """Whether a replica or a node has left some; volumes do not count."""
        return any(each != self.volumes for each in (self.root / "data").iterdir())

    def create(self) -> None:
        """Make the folders, readable by their owner only; raises DirectoryError."""
        if self.root.exists() and not self.root.is_dir():
            raise DirectoryError(f"{self.root} is a file; a cluster needs a folder of its own")
        try:
            self._check_no_foreign_files()
            for folder in (self.root, *(self.root / name for name in FOLDERS)):
                folder.mkdir(mode=0o700, parents=True, exist_ok=True)
                _check_usable(folder)
        except OSError as error:
            raise DirectoryError(f"cannot make {error.filename}: {error.strerror}") from error
        longest = self.root / self.socket("x" * PROCESS_NAME_MAX)
        if len(os.fsencode(longest)) > SOCKET_PATH_MAX and not os.path.isdir(OPEN_FILES):
            raise DirectoryError(
                f"the path {self.root} is too long for a socket; use another --dir"
            )

    def _check_no_foreign_files(self) -> None:
        """`down --purge` removes these folders, and a user's project may have the same names."""
        is_store = (self.image_store / ".fetching").exists()
        names = FOLDERS if is_store else (*FOLDERS, self.image_store.name)
        found = (path for name in names for path in self.root.glob(f"{name}/*"))
        # Another `up` or `down` may be at work, so the file is looked for before and after.
        with contextlib.suppress(FileNotFoundError):
            path = next((path for path in found if path != self.volumes), None)
            if path and not self._is_cluster() and os.path.lexists(path):
                raise DirectoryError(
                    f"{self.root} has files that are not a cluster's, such as {path}: "
                    "use another --dir"
                )

    def _is_cluster(self) -> bool:
        """Also one that is half made, half purged, or copied without `run` and `logs`."""
        return (
            all((self.root / name).is_dir() for name in FOLDERS)
            or self.busy("launcher").exists()
            or (self.cluster_file.exists() and self.certificate("ca").exists())
        )


def _check_usable(folder: Path) -> None:
    if not os.access(folder, os.R_OK | os.W_OK | os.X_OK):
        raise DirectoryError(
            f"{folder} is not yours to write: give it to this user, or use another --dir"
        )


old_names.restore(__name__)
