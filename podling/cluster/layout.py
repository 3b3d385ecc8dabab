"""The paths of a cluster's files, all in one directory, by default `~/.podling`.

cluster.yaml                 the replicas, nodes, addresses, ports and settings
kubeconfig                   the administrator's, for kubectl and every other client
machines.json                the other machines, if the cluster has several
backups/, backups.json       backups, unless they go elsewhere, and their schedule
backup-mounts.json           the mounted file systems that backups have gone to
restore-hold.json            what a restore holds back, until `podling after-restore`
user-ids.json                the subordinate IDs of images and volumes, if the cluster has them
images/                      pulled images, as an OCI image layout
pki/ca.crt, pki/ca.key       the cluster's own certificate authority
pki/NAME.crt, pki/NAME.key   one certificate for each identity
pki/sa.key                   signs the tokens of service accounts
pki/encryption.yaml          the keys with which Secrets are stored
pki/restic-variables.json    the credentials of the storage of scheduled backups
data/NAME/                   a replica's log and snapshots; a node's pods and their state
data/volumes/DRIVER/         the volumes that claims are bound to
data/moved_ports.1/          the ports that the cluster leaves to the machine, in format 1
data/new_addresses.1/        the next stores and settings, during `podling up --relocate`
logs/NAME.log                each process's log; older parts are NAME.log.1 and NAME.log.2
logs/NAME-audit.jsonl        each replica's audit log
logs/substitutes.1.jsonl     the images for which another program ran, in format 1
logs/last-backups.1.json     when this machine last backed up each volume, in format 1
run/NAME.lock                held by the running process, holds its pid
run/host.1.json              the host or container in which the cluster runs, in format 1
run/NAME.version             the version of Podling that the process runs
run/NAME.ready               holds the pid of a process without a port, once it is ready
run/NAME.busy                held briefly by a process that writes a shared file
run/NAME.position.1          how far a replica has written its log, in format 1
run/resize.1.json            the size that an unfinished change is to reach, in format 1
run/last-settings.yaml       a copy of cluster.yaml from the last `podling up`
run/alerts.1.json            the webhooks, and what they were told without a quorum, in format 1
run/faults.json              the faults that `podling chaos` has put in force
run/taken-ports/             the ports that the cluster needs, and another program has
run/*.sock                   sockets between processes of this machine
"""

import contextlib
import os
import pwd
import shlex
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from podling.aiokit.files import user_paths
from podling.aiokit.system import portable
from podling.cluster import ownership
from podling.cluster.errors import LauncherError

SOCKET_PATH_MAX = 103
"""The maximum length of a Unix socket's path in bytes on macOS. Linux allows four more."""
FOLDERS = ownership.FOLDERS
LAUNCHER = "launcher"
"""The name of the `busy` lock that a command holds while it starts or stops processes."""
RESTORING = "restoring"
"""The name of the file that exists while `podling up --restore` writes the stores."""
ADMIN = "admin"
"""The name of the administrator's certificate and key."""
ALERTS = "kube-system", "podling-alerts"
"""The namespace and name of the Secret of which `Layout.alerts` has a copy."""
OWN_FILES = (
    "cluster.yaml",
    "kubeconfig",
    "run/*.lock",
    "logs/*.log",
    "data/*/wal/*",
    "data/*/shim/*",
)
"""Files that only the cluster's own processes write, never its pods."""
ETCD_FILES = ("etcd-ca.crt", "etcd-client.crt", "etcd-client.key")
"""The copies in `pki` of the TLS files for an external etcd. Each is optional."""
OPEN_FILES = "/proc/self/fd"
"""The directory in which Linux lists the open file descriptors of a process."""


class DirectoryError(LauncherError):
    """The directory cannot hold a cluster. The message says why and what to do."""


@dataclass(frozen=True, slots=True)
class Layout:
    """The paths of the cluster in `root`, which is absolute."""

    root: Path

    @classmethod
    def at(cls, root: Path) -> Layout:
        return cls(Path(os.path.abspath(user_paths.expand(root))))

    def program(self) -> list[str]:
        """Return the words with which a printed command reaches this cluster from this shell."""
        usual = os.path.expanduser(os.environ.get("PODLING_DIR") or "~/.podling")
        is_usual = os.path.realpath(usual) == os.path.realpath(self.root)
        return ["podling"] if is_usual else ["podling", "--dir", str(self.root)]

    @property
    def cluster_file(self) -> Path:
        return self.root / "cluster.yaml"

    @property
    def kubeconfig(self) -> Path:
        return self.root / "kubeconfig"

    @property
    def fork(self) -> Path:
        """The file that only a test's fork has, with its URL and its parent's directory."""
        return self.root / "fork.json"

    @property
    def roster(self) -> Path:
        return self.root / "machines.json"

    @property
    def user_ids(self) -> Path:
        return self.root / "user-ids.json"

    @property
    def service(self) -> Path:
        """The file with the command that starts the systemd service of `podling install`."""
        return self.root / "service"

    @property
    def service_environment(self) -> Path:
        """The file with those environment variables of the systemd service that hold passwords."""
        return self.root / "service.env"

    @property
    def backups(self) -> Path:
        return self.root / "backups"

    @property
    def backup_schedule(self) -> Path:
        return self.root / "backups.json"

    @property
    def backup_mounts(self) -> Path:
        return self.root / "backup-mounts.json"

    @property
    def restic_variables(self) -> Path:
        return self.pki / "restic-variables.json"

    @property
    def hold(self) -> Path:
        return self.root / "restore-hold.json"

    @property
    def restore_uploads(self) -> Path:
        return self.root / "run" / "restores"

    @property
    def last_backups(self) -> Path:
        return self.root / "logs" / "last-backups.1.json"

    @property
    def alerts(self) -> Path:
        return self.root / "run" / "alerts.1.json"

    @property
    def resize(self) -> Path:
        return self.root / "run" / "resize.1.json"

    @property
    def final_sync_warning(self) -> Path:
        """What the `podling down` that systemd ran has said about the copies of volumes."""
        return self.root / "run" / "rest-warning"

    @property
    def pki(self) -> Path:
        return self.root / "pki"

    @property
    def images(self) -> Path:
        return self.root / "images.yaml"

    @property
    def encryption(self) -> Path:
        """The EncryptionConfiguration, with the keys of stored Secrets. It may not exist."""
        return self.pki / "encryption.yaml"

    @property
    def encryption_marker(self) -> Path:
        """An empty file that tells a cluster with lost keys from one that never had any."""
        return self.pki / "encryption.required"

    def certificate(self, name: str) -> Path:
        return self.pki / f"{name}.crt"

    def key(self, name: str) -> Path:
        return self.pki / f"{name}.key"

    def data(self, name: str) -> Path:
        return self.root / "data" / name

    @property
    def snapshots(self) -> Path:
        """The directory of the files of `podling snapshot`."""
        return self.data("snapshots")

    @property
    def volumes(self) -> Path:
        """The directory of PersistentVolume data, which all nodes of this machine share."""
        return self.data("volumes")

    @property
    def pause_record(self) -> Path:
        """The file that is locked while a capture of volumes has paused pods."""
        return self.busy("pause")

    @property
    def moved_ports(self) -> Path:
        return self.data("moved_ports.1")  # No node can have this name.

    @property
    def new_addresses(self) -> Path:
        return self.data("new_addresses.1")

    @property
    def taken_ports(self) -> Path:
        return self.root / "run" / "taken-ports"

    @property
    def full_ports(self) -> Path:
        return self.root / "run" / "full-ports"

    @property
    def image_store(self) -> Path:
        """The directory of pulled images, which all nodes of this machine share."""
        return self.root / "images"

    def log(self, name: str) -> Path:
        return self.root / "logs" / f"{name}.log"

    def audit_log(self, replica: str) -> Path:
        return self.root / "logs" / f"{replica}-audit.jsonl"

    def access_log(self, node: str) -> Path:
        return self.root / "logs" / f"{node}-access.jsonl"

    @property
    def substitute_log(self) -> Path:
        """The images that ran on programs which did not have to fit, and may go on doing so."""
        return self.root / "logs" / "substitutes.1.jsonl"

    @property
    def stand_in_log(self) -> Path:
        """The images that ran on a fitting stand-in."""
        return self.root / "logs" / "stand-ins.1.jsonl"

    def log_position(self, replica: str) -> Path:
        return self.root / "run" / f"{replica}.position.1"

    def lock(self, name: str) -> Path:
        return self.root / "run" / f"{name}.lock"

    def version(self, name: str) -> Path:
        return self.root / "run" / f"{name}.version"

    @property
    def faults(self) -> Path:
        return self.root / "run" / "faults.json"

    def fault_receipt(self, name: str) -> Path:
        """Return the file in which a process records which version of `faults` it has read."""
        return self.root / "run" / f"{name}.receipt"

    @property
    def drill_lock(self) -> Path:
        """The file that a drill locks, and removes when it has cleaned up."""
        return self.busy("drill")

    def last_view(self, node: str) -> Path:
        """Return the record from which a node serves traffic until it reaches the API."""
        return self.root / "run" / f"{node}.view"

    def sightings(self, node: str) -> Path:
        """Return the journal that a node keeps during a drill."""
        return self.root / "run" / f"{node}.sightings"

    @property
    def injected_bug(self) -> Path:
        """The file that only the temporary cluster of `podling chaos run --inject` has."""
        return self.root / "injected-bug.json"

    def ready(self, name: str) -> Path:
        return self.root / "run" / f"{name}.ready"

    def busy(self, name: str) -> Path:
        """Return the lock file that is held briefly during a write (see `private_files.locked`)."""
        return self.root / "run" / f"{name}.busy"

    def socket(self, name: str) -> Path:
        """Return the path of a socket relative to `root`, where every process of the cluster runs.

        The kernel limits the length of a socket's path, and a test's temporary directory may be
        long.
        """
        return Path("run") / f"{name}.sock"

    def shim_state(self, node: str) -> Path:
        """Return the directory in which the node's shim records its processes."""
        return self.data(node) / "shim"

    def kubelet_directories(self, node: str = "*") -> list[Path]:
        """Return the kubelets' directories. Unmount the volumes in them before removing them."""
        return list(self.root.glob(f"data/{node}/kubelet"))

    @contextlib.contextmanager
    def reach(self, name: str) -> Iterator[str]:
        """Yield a path by which a process in another working directory can connect to a socket.

        A path that is too long for a socket is shortened through a descriptor of its directory, or
        through a link.
        """
        path = self.root / self.socket(name)
        if len(os.fsencode(path)) <= SOCKET_PATH_MAX:
            yield str(path)
            return
        if not portable.HAS_PROC:
            with tempfile.TemporaryDirectory(prefix="podling-", dir="/tmp") as short:
                os.symlink(path.parent, f"{short}/run")
                yield f"{short}/run/{path.name}"
            return
        folder = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            yield f"{OPEN_FILES}/{folder}/{path.name}"
        finally:
            os.close(folder)

    def has_traces(self) -> bool:
        """Return whether a cluster is or was here, even if it was copied or removed in part."""
        return ownership.is_cluster(self.root) or ownership.has_only_leftovers(self.root)

    def has_data(self) -> bool:
        """Return whether a replica or a node has data here. Volumes do not count."""
        others = self.volumes, self.moved_ports
        return any(each not in others for each in (self.root / "data").iterdir())

    def create(self, *, any_owner: bool = False) -> None:
        """Make the directories, readable by their owner only; raises DirectoryError."""
        if self.root.exists() and not self.root.is_dir():
            raise DirectoryError(f"{self.root} is a file; a cluster needs a directory of its own")
        try:
            self.check_no_foreign_files()
            if not any_owner:
                self.check_owner()
            for folder in (self.root, *(self.root / name for name in FOLDERS)):
                folder.mkdir(mode=0o700, parents=True, exist_ok=True)
                _check_usable(folder)
            ownership.mark(self.root)
        except OSError as error:
            raise DirectoryError(f"cannot make {error.filename}: {error.strerror}") from error

    def check_owner(self) -> None:
        """Raise DirectoryError if the cluster, or a part of it, belongs to another user.

        Root could run such a cluster, but would leave files that its owner cannot use.
        """
        if not self.cluster_file.exists():
            return
        files = (path for name in OWN_FILES for path in self.root.glob(name))
        foreign = next((path for path in files if _owner(path) not in (None, os.geteuid())), None)
        if foreign is None or _owner(foreign) == self._owner_of_new_files():
            return
        owner, me = _user_name(_owner(foreign) or 0), _user_name(os.geteuid())
        what = "the cluster" if foreign == self.cluster_file else f"{foreign.name} of the cluster"
        raise DirectoryError(
            f"{what} in {self.root} belongs to the user {owner}, and you are {me}. Run podling as "
            f"{owner}, use another --dir, or stop the cluster as {owner} and take it over with: "
            f"sudo chown -R --from={owner} {me} {shlex.quote(str(self.root))}"
        )

    def _owner_of_new_files(self) -> int:
        """Return who owns new files here. Some network file systems give all files the same
        owner.
        """
        try:
            with tempfile.TemporaryFile(dir=self.root) as file:
                return os.fstat(file.fileno()).st_uid
        except OSError:
            return os.geteuid()

    def check_no_foreign_files(self) -> None:
        """Raise DirectoryError if `down --purge` would remove a file that is not a cluster's."""
        if path := ownership.foreign_file(self.root):
            raise DirectoryError(
                f"{self.root} has files that are not a cluster's, such as {path}: use another --dir"
            )


def _owner(path: Path) -> int | None:
    try:
        return path.lstat().st_uid
    except FileNotFoundError:
        return None


def _user_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


def _check_usable(folder: Path) -> None:
    if not os.access(folder, os.R_OK | os.W_OK | os.X_OK):
        raise DirectoryError(
            f"{folder} is not writable by this user: change its owner, or use another --dir"
        )
