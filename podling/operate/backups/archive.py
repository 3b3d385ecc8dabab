"""The backup archive: one tar.gz file, which contains all of the cluster's secrets.

    version        the format number; the first backups of format 1 lack it
    snapshot       the store at one revision, as `etcdctl snapshot save` writes it
    cluster.yaml   settings and address ranges, which the stored objects refer to
    images.yaml    image names that are mapped to commands, if there are any
    clock.json     how far the cluster's time is ahead, if it was ever advanced
    backups.json   the machine's backup schedule, if it has one
    backup-mounts.json   the file systems that its backups go to, if they are mounted apart
    pki/           the CA, the signing key of service account tokens, and the keys of Secrets

Format 2 added the last of these, without which a reader of format 1 would lose all Secrets. Format
3 adds the members that `contents` describes, and a backup without those still has format 2.
Format 4 stores volumes as the changes that build them. The whole file may be encrypted (see
`passphrases`). For `restic`, it is not compressed.
"""

import asyncio
import contextlib
import dataclasses
import gzip
import hashlib
import os
import stat
import tarfile
from collections.abc import Callable, Iterator, Set
from functools import partial
from pathlib import Path
from urllib.parse import quote

import grpc.aio

from podling.aiokit.files import input_files, output_files, room
from podling.aiokit.files.durable_files import sync_folder
from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system import ids
from podling.cluster import cluster_spec, etcd_access
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.identity import secret_keys, shared_keys
from podling.cluster.layout import ALERTS, RESTORING, Layout
from podling.cluster.machines import membership
from podling.cluster.network import addresses
from podling.cluster.network.cluster_network import ClusterNetwork
from podling.cluster.private_files import write_private
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster, store_of
from podling.cluster.user_ids import id_mode
from podling.cluster.waiting import reported
from podling.controlplane.etcdpb.rpc_pb2 import RangeRequest
from podling.controlplane.etcdpb.rpc_pb2_grpc import KVStub
from podling.controlplane.store.offline import current_keys
from podling.controlplane.store.offline.errors import OfflineError
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.errors import DataDirectoryError
from podling.kube.objects import own_volumes
from podling.launcher.forking import process_lock
from podling.operate.backups import (
    contents,
    destinations,
    etcd_transfer,
    hold,
    inheritance,
    passphrases,
    relocation,
    restored_data,
    restored_stores,
    schedule,
    snapshot_download,
    stopped_stores,
    used_images,
)
from podling.operate.backups.backup_files import (
    ENCRYPTION,
    FORMAT,
    FORMAT_WITHOUT_DATA,
    KEYS,
    OPTIONAL,
    SCHEDULE,
    SETTINGS,
    SNAPSHOT,
    VERSION,
    BackupError,
    Opened,
    check_beginning,
    extract,
    read_keys,
    scratch_folder,
)
from podling.operate.backups.contents import Contents
from podling.operate.backups.hold import Hold
from podling.operate.backups.restic import FILE as WHOLE_IN_RESTIC
from podling.operate.backups.restic import Repository
from podling.operate.backups.saved_volumes import VOLUMES
from podling.operate.backups.schedule import Schedule
from podling.operate.machines.administration import check_administers

SOURCE = "run/restored-from"
"""The file in a cluster's directory that identifies the restore which created it."""
SNAPSHOT_SECONDS = 20.0
REVISION_BUMP = restored_stores.REVISION_BUMP

Progress = Callable[[Callable[[], str]], contextlib.AbstractContextManager[object]]
"""Shows the text that the given function returns, for as long as the context lasts."""


class Incomplete(BackupError):
    """The backup lacks something, and was given up so that it takes no whole one's place."""

    def __init__(self, place: object, held: Contents) -> None:
        super().__init__(f"{place} is left as it is, because {'; '.join(held.failures())}")
        self.held = held


@dataclasses.dataclass(frozen=True, slots=True)
class Options:
    passphrase: bytes = b""
    has_data: bool = True
    """Whether the backup holds volumes and images."""
    planned: Schedule | None = None
    """The schedule that the backup belongs to, if any."""


def save(
    layout: Layout,
    path: Path | Repository,
    say: Callable[[str], None],
    options: Options | None = None,
    progress: Progress = contextlib.nullcontext,
) -> Contents:
    """Write a backup, and return which volumes and images it has and lacks.

    Raises LauncherError.
    """
    options = options or Options()
    cluster = cluster_file.load_or_copy(layout.cluster_file, say)
    check_administers(layout, cluster)
    if cluster.in_memory:
        raise BackupError("an in-memory cluster has no store to back up: see `podling snapshot`")
    _check_keys(layout, cluster, say)
    with scratch_folder(layout) as scratch:
        with (
            reported(lambda: "a snapshot of the store, which needs a quorum", say),
            progress(lambda: f"reading the store: {_size(scratch) / 1e6:.1f} MB"),
        ):
            keys = _snapshot_with_keys(layout, cluster, scratch / SNAPSHOT, say)
        with (
            reported(lambda: "the backup to be written", say),
            _writing(path, options, progress) as (archive, check_room),
        ):
            if keys:
                write_private(scratch / "keys", keys)
            for name, source in _members(layout, cluster, scratch, options).items():
                archive.add(source, name)
            if not options.has_data:
                return Contents()
            writer = contents.Writer(archive, check_room)
            held = writer.write(layout, cluster, read_keys(scratch / SNAPSHOT).records)
            _check_overwrite(path, held)
            return held


def _check_overwrite(path: Path | Repository, held: Contents) -> None:
    """Neither a snapshot nor a file that is written in place can get another name afterward."""
    if not held.failures():
        return
    if isinstance(path, Repository):
        if path.file == WHOLE_IN_RESTIC:
            raise Incomplete("the repository", held)
    elif not output_files.is_replaceable(path) and destinations.has_content(path):
        raise Incomplete(path, held)


@contextlib.contextmanager
def _writing(
    path: Path | Repository, options: Options, progress: Progress
) -> Iterator[tuple[tarfile.TarFile, Callable[[int], None]]]:
    """Yield the archive, and what raises OSError if its disk lacks the room for some bytes."""
    if isinstance(path, Repository):
        with (
            path.writing() as pipe,
            tarfile.open(None, "w|", pipe, format=tarfile.GNU_FORMAT) as archive,
        ):
            yield archive, path.check_room
        return
    with (
        destinations.writing(path) as file,
        progress(lambda: f"writing {path.name}: {file.tell() / 1e6:.1f} MB"),
        passphrases.encrypting(file, options.passphrase)
        if options.passphrase
        else contextlib.nullcontext(file) as target,
        gzip.GzipFile("", "wb", 1 if options.has_data else 3, target) as compressed,
        tarfile.open(None, "w", compressed) as archive,
    ):
        yield archive, partial(_check_room, file.fileno())


def _members(layout: Layout, cluster: Cluster, scratch: Path, options: Options) -> dict[str, Path]:
    """Return the files that every backup has, by their names in it."""
    write_private(scratch / VERSION, f"{FORMAT if options.has_data else FORMAT_WITHOUT_DATA}\n")
    # Only a restore's own --etcd-servers decides where the objects go.
    cluster_file.save(dataclasses.replace(cluster, etcd_servers=""), scratch / SETTINGS)
    members = {name: scratch / name for name in (VERSION, SNAPSHOT, SETTINGS)}
    members |= {name: (layout.root / name).resolve() for name in KEYS}
    optional = {name: (layout.root / name).resolve() for name in OPTIONAL}
    optional |= {ENCRYPTION: scratch / "keys", SCHEDULE: layout.backup_schedule}
    # The first backup is made before its schedule is saved.
    if planned := options.planned or hold.load(layout).schedule:
        schedule.save(Layout(scratch), planned)
        optional[SCHEDULE] = scratch / SCHEDULE
    return members | {name: source for name, source in optional.items() if source.exists()}


def _check_room(file: int, size: int) -> None:
    if stat.S_ISREG(os.fstat(file).st_mode):
        room.check(file, size)


def _check_keys(layout: Layout, cluster: Cluster, say: Callable[[str], None]) -> None:
    if problem := secret_keys.problem(layout):  # This backup might replace the last useful one.
        raise BackupError(problem)
    # The objects are worth saving without the other keys, and may have no other way out.
    for problem in shared_keys.problems(layout, cluster):
        if not all((layout.root / name).exists() for name in KEYS):
            raise BackupError(problem)
        say(f"warning: {problem}. A backup with that file is restored with --new-keys")


def _size(directory: Path) -> int:
    with contextlib.suppress(FileNotFoundError):  # The snapshot is renamed when it is complete.
        return sum(path.stat().st_size for path in directory.iterdir())
    return _size(directory)


def _snapshot_with_keys(
    layout: Layout, cluster: Cluster, path: Path, say: Callable[[str], None]
) -> bytes:
    """Save a snapshot, and return the keys of its Secrets. A rotation meanwhile repeats that."""

    def keys() -> bytes:
        return input_files.read(layout.encryption) if layout.encryption.exists() else b""

    while True:
        before = keys()
        _snapshot(layout, cluster, path, say)
        if keys() == before:
            return before
        path.unlink()


def _snapshot(layout: Layout, cluster: Cluster, path: Path, say: Callable[[str], None]) -> None:
    """Save a snapshot from a store that has a quorum or, if all stores are stopped, from their
    files.
    """
    running = [r for r in cluster.replicas if process_lock.holder(layout.lock(store_of(r.name)))]
    try:
        if cluster.etcd_servers:
            config = etcd_access.stored_config(layout, cluster.etcd_servers)
            keys = asyncio.run(etcd_transfer.read(config, etcd_access.owner(layout)))
            current_keys.save(OsDisk(), path, keys)
            return
        if not running:
            stopped_stores.save(layout, cluster, path, say)
            return
        for replica in running:
            with layout.reach(replica.etcd_socket) as socket:
                endpoint = snapshot_download.Endpoint(f"unix:{quote(socket)}", secure=False)
                if asyncio.run(_has_quorum(endpoint.address)):
                    snapshot_download.save(OsDisk(), endpoint, path, SNAPSHOT_SECONDS)
                    return
    except stopped_stores.MajorityDamaged as error:
        raise BackupError(str(error)) from None
    except (OfflineError, DataDirectoryError) as error:
        raise BackupError(f"cannot read the store: {error}") from None
    raise BackupError(
        "there is no quorum, so this machine's data may be out of date; to save it anyway, run "
        "`podling down` first"
    )


async def _has_quorum(address: str) -> bool:
    """Test for a quorum with a linearizable read, which also brings the member up to date."""
    async with grpc.aio.insecure_channel(address) as channel:
        try:
            await KVStub(channel).Range(RangeRequest(key=b"/"), timeout=SNAPSHOT_SECONDS)
        except grpc.aio.AioRpcError:
            return False
    return True


def restore(
    layout: Layout,
    path: Path,
    spec: ClusterSpec,
    given: Set[str],
    *,
    new_keys: bool,
    passphrase: bytes = b"",
    say: Callable[[str], None] = lambda _: None,
    relocate: bool = False,
) -> None:
    """Create a new cluster from a backup's objects, keys and settings, with the `given` options of
    `spec`.

    The cluster gets a new cluster ID, so that no member of the old one can be mistaken for its own.
    With `new_keys`, keys and static tokens are not restored and `up` generates new keys. The keys
    of Secrets are always restored, and the caller must then rotate them.

    The backup schedule and the heartbeat are put on `hold`. Raises LauncherError.
    """
    check_beginning(path)
    with path.open("rb") as file:
        source = f"{hashlib.file_digest(file, 'sha256').hexdigest()} {new_keys} {spec.etcd_servers}"
    if _lacks_only_its_start(layout, source):
        return
    _undo_interrupted(layout)
    _check_restorable(layout, given)
    spec = dataclasses.replace(spec, encrypt_secrets=False)  # No key is generated.
    with scratch_folder(layout) as scratch:
        backup = extract(path, scratch, passphrase)
        former = cluster_file.load(scratch / SETTINGS)
        id_mode.settle(layout, spec.user_ids)
        spec, rng = inheritance.shape(spec, former, given), ids.system_rng()
        if relocate and addresses.is_taken(former):
            former = relocation.relocate_backup(scratch / SNAPSHOT, former, rng, say)
        if spec.advertise and spec.nodes and not spec.name:
            spec = dataclasses.replace(spec, name=_machine_name(layout, former, backup, say))
        with contextlib.closing(ClusterNetwork(layout, rng, lambda _: None)) as network:
            cluster, listener = cluster_spec.design(spec, rng, network, former)
        listener.close()
        if new_keys:
            former = dataclasses.replace(former, static_tokens="")
        if new_keys and "service_account_algorithm" in given:
            algorithm = cluster.service_account_algorithm
            former = dataclasses.replace(former, service_account_algorithm=algorithm)
        cluster = inheritance.settings(cluster, former, given)
        cluster = dataclasses.replace(cluster, real_images=_real_images(scratch / SNAPSHOT, former))
        restored_data.restore(layout, backup, cluster, former, say)
        if cluster.etcd_servers:
            _restore_etcd(layout, cluster, spec, scratch / SNAPSHOT, say)
        else:
            cluster = _restore_stores(layout, cluster, scratch / SNAPSHOT)
        if (scratch / ENCRYPTION).exists():
            secret_keys.save(layout, input_files.read(scratch / ENCRYPTION))
        for name in OPTIONAL if new_keys else (*KEYS, *OPTIONAL):
            if (scratch / name).exists():
                write_private(layout.root / name, input_files.read(scratch / name), durable=True)
        hold.save(layout, _hold(scratch, backup))
    write_private(layout.root / SOURCE, source)
    cluster_spec.create(layout, cluster, spec)
    (layout.root / RESTORING).unlink()
    sync_folder(layout.root)


def _hold(scratch: Path, backup: Opened) -> Hold:
    """The webhooks may be encrypted, so any counts as a heartbeat until the API can be asked."""
    planned, webhooks = None, "/registry/secrets/{}/{}".format(*ALERTS).encode()
    with contextlib.suppress(TypeError, ValueError):
        planned = schedule.load(Layout(scratch))
    return Hold(planned, any(each.key == webhooks for each in backup.keys().records))


def _machine_name(
    layout: Layout, former: Cluster, backup: Opened, say: Callable[[str], None]
) -> str:
    """Choose the machine's name by those volumes on its disk that belong to the backup.

    A machine that is new to the cluster replaces the one that made the backup, if that had volumes.
    """
    folders = list(layout.volumes.glob(f"{own_volumes.LOCAL}/node-*/*"))
    keys = {record.key for record in backup.keys().records}
    nodes = {each.parent.name for each in folders if VOLUMES + os.fsencode(each.name) in keys}
    own = membership.default_name()
    if not nodes and former.machine and f"/registry/minions/node-{own}".encode() not in keys:
        saved = set(map(own_volumes.node_of, backup.contents.volumes))
        nodes = saved & {node.name for node in former.nodes}
    if (name := inheritance.machine_name(own, former, nodes)) != own:
        say(f"this machine takes the name {name}, because it has that machine's volumes")
    return name


def _lacks_only_its_start(layout: Layout, source: str) -> bool:
    """Return whether the same restore has created the cluster, which never became Ready."""
    recorded = layout.root / SOURCE
    is_same = layout.cluster_file.exists() and recorded.exists() and recorded.read_text() == source
    return is_same and not cluster_file.load(layout.cluster_file).established


def _check_restorable(layout: Layout, given: Set[str]) -> None:
    if layout.cluster_file.exists() or layout.has_data():
        raise BackupError(
            f"there is a cluster in {layout.root}: restore to another --dir, or "
            f"{cluster_file.MAKE_ROOM}"
        )
    if given & {"encrypt_secrets", "encryption_provider_config"}:
        raise BackupError(
            "a restored cluster encrypts Secrets as the backup did; change that afterwards with: "
            "podling encryption rotate"
        )


def _undo_interrupted(layout: Layout) -> None:
    """Remove the stores of a restore that did not get as far as `cluster.yaml`."""
    if (layout.root / RESTORING).exists() and not layout.cluster_file.exists():
        for folder in layout.root.glob("data/replica-*"):
            remove_tree(folder)


def _real_images(snapshot: Path, former: Cluster) -> str:
    return " ".join(used_images.find(read_keys(snapshot).records, former.real_images.split()))


def _restore_etcd(
    layout: Layout, cluster: Cluster, spec: ClusterSpec, snapshot: Path, say: Callable[[str], None]
) -> None:
    files = spec.etcd_cafile, spec.etcd_certfile, spec.etcd_keyfile
    config = etcd_access.config(cluster.etcd_servers, files)
    keys = read_keys(snapshot)

    async def copy() -> None:
        reserved = await etcd_transfer.reserve(config, keys, cluster.cluster_id)
        write_private(layout.root / RESTORING, "", durable=True)
        await etcd_transfer.write(config, keys, reserved, say)

    asyncio.run(copy())


def _restore_stores(layout: Layout, cluster: Cluster, snapshot: Path) -> Cluster:
    """Restore each replica's store from the snapshot, and return the cluster with the new member
    IDs.
    """
    write_private(layout.root / RESTORING, "", durable=True)
    try:
        return restored_stores.create(layout.root / "data", cluster, snapshot)
    except OfflineError as error:
        raise BackupError(f"the backup cannot be restored: {error}") from None
