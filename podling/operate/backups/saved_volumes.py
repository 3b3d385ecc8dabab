"""Finds the volumes that a snapshot names, and collects their records from all machines."""

import contextlib
import http.client
import logging
import subprocess
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

import msgspec

from podling.aiokit.system import os_errors
from podling.aiokit.text import terminal_text
from podling.cluster.clients.agent_connection import AgentConnection
from podling.cluster.identity import tls
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines import roster
from podling.cluster.machines.roster import Machine
from podling.cluster.state.cluster_file import Cluster
from podling.controlplane.apiserver.storage import encoded, interface
from podling.controlplane.store.key_values import KeyValue
from podling.kube import kinds
from podling.kube.objects import database_roles, meta, own_volumes, volume_retention
from podling.kube.objects.meta import Object
from podling.operate.volumes import backup_stream, sender_command
from podling.operate.volumes.backup_stream import Begin, End, Failed, Group, Record, Working

log = logging.getLogger(__name__)

VOLUMES: Final = b"/registry/persistentvolumes/"
CLAIMS: Final = b"/registry/persistentvolumeclaims/"
CONNECT_SECONDS, SILENCE_SECONDS = 5.0, 60.0


@dataclass(frozen=True, slots=True)
class Volume:
    folder: str
    name: str
    """The claim as NAMESPACE/NAME, or the PersistentVolume's own name if it is not bound."""
    pause: float = own_volumes.PAUSE
    """The longest pause that its claim allows."""
    is_database: bool = False
    """Whether its claim is that of a PostgreSQL, which can make a base backup."""

    @property
    def node(self) -> str:
        """The node of a local volume, or "" for a shared one."""
        return own_volumes.node_of(self.folder)


def find(stored: Sequence[KeyValue], failed: dict[str, str]) -> list[Volume]:
    """Return Podling's own volumes in a snapshot. Those that cannot be read go into `failed`."""
    claims = {each.key: each for each in stored if each.key.startswith(CLAIMS)}
    found = {}
    for record in (each for each in stored if each.key.startswith(VOLUMES)):
        name = record.key.removeprefix(VOLUMES).decode(errors="replace")
        try:
            volume = encoded.load(kinds.PERSISTENT_VOLUME, interface.KeyValue(*record))
        except encoded.Undecodable:
            failed[name] = "its PersistentVolume is encrypted or damaged"
            continue
        if volume_retention.is_due(volume):
            continue
        spec = volume["spec"]
        if (claim := spec.get("claimRef")) and not volume_retention.is_released(volume):
            name = meta.join_key(claim.get("namespace", ""), claim.get("name", ""))
        with contextlib.suppress(KeyError, ValueError):  # It is not one of Podling's own.
            folder = own_volumes.folder(spec["csi"])
            own = _claim(claims.get(CLAIMS + name.encode()))
            is_database = database_roles.WANTED in meta.annotations(own)  # It may say `false`.
            found[folder] = Volume(folder, name, own_volumes.longest_pause(own), is_database)
    return list(found.values())


def _claim(record: KeyValue | None) -> Object:
    with contextlib.suppress(encoded.Undecodable):
        if record is not None:
            return encoded.load(kinds.PERSISTENT_VOLUME_CLAIM, interface.KeyValue(*record))
    return {}


def collect(
    layout: Layout, cluster: Cluster, volumes: Iterable[Volume], failed: dict[str, str]
) -> Generator[Record]:
    """Yield the records of the volumes. Why one is not complete goes into `failed`, by its name.

    Base backups come first, so that the files which a database names are in the backup too.
    """
    machines = {m.node_name: m for m in roster.load(layout).machines} if cluster.machine else {}
    own = {"", *(node.name for node in cluster.nodes)}
    shares: dict[str, dict[str, Volume]] = {}
    for volume in sorted(volumes, key=lambda each: not each.is_database):
        node = "" if not cluster.machine or volume.node in own else volume.node
        if volume.is_database:
            reasons: dict[str, str] = {}
            alone = {volume.folder: volume}
            yield from _from_node(layout, machines, node, alone, reasons, is_base_backup=True)
            if not reasons:
                continue
            log.info("%s gets no base backup: %s", volume.name, reasons[volume.name])
            yield Failed(volume.folder, "")  # It ends the part that may have arrived.
        shares.setdefault(node, {})[volume.folder] = volume
    for node, lacking in shares.items():
        yield from _from_node(layout, machines, node, lacking, failed, is_base_backup=False)


def _from_node(
    layout: Layout,
    machines: Mapping[str, Machine],
    node: str,
    lacking: dict[str, Volume],
    failed: dict[str, str],
    *,
    is_base_backup: bool,
) -> Iterator[Record]:
    """`node` is "" for this machine."""
    limits = {folder: each.pause for folder, each in lacking.items()}
    why = "its capture was interrupted"
    try:
        if node and node not in machines:
            raise OSError(f"no machine of the cluster has the node {node}")
        with (
            _remote(layout, machines[node], limits, is_base_backup)
            if node
            else _local(layout, limits, is_base_backup)
        ) as read:
            yield from _checked(backup_stream.decode(read), lacking, failed)
    except (OSError, ValueError, http.client.HTTPException) as error:
        why = os_errors.describe(error)
        why = f"machine {machines[node].name}: {why}" if node in machines else why
    failed |= {each.name: why for each in lacking.values()}


def _checked(
    stream: Iterator[Record], lacking: dict[str, Volume], failed: dict[str, str]
) -> Iterator[Record]:
    """Pass on only the volumes that a machine was asked for, and take them out of `lacking`."""
    current = set[str]()
    for record in stream:
        if isinstance(record, Failed):
            if volume := lacking.pop(record.folder, None):
                failed[volume.name] = terminal_text.printable(record.reason[:500])
        elif not isinstance(record, Working):
            if isinstance(record, Group | Begin):
                current = {folder for folder, _ in record.volumes}
            if not (current and current <= lacking.keys()):
                raise ValueError("it sent a volume that it was not asked for")
            yield record
            for folder in current if isinstance(record, End) else ():
                del lacking[folder]


@contextlib.contextmanager
def _local(
    layout: Layout, limits: Mapping[str, float], is_base_backup: bool
) -> Iterator[Callable[[int], bytes]]:
    pipe = subprocess.PIPE
    command = sender_command(layout.root, is_base_backup=is_base_backup)
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, start_new_session=True) as process:
        assert process.stdin is not None and process.stdout is not None
        try:
            with process.stdin:
                process.stdin.write(msgspec.json.encode(limits))
            yield process.stdout.read
        finally:
            process.terminate()


@contextlib.contextmanager
def _remote(
    layout: Layout, machine: Machine, limits: Mapping[str, float], is_base_backup: bool
) -> Iterator[Callable[[int], bytes]]:
    context = tls.client_context(layout, ADMIN)
    connection = AgentConnection(machine.address, context, CONNECT_SECONDS, SILENCE_SECONDS)
    with contextlib.closing(connection):
        # An agent of an older release ignores the query, and answers in format 3.
        path = (
            f"/v1/{'base-backups' if is_base_backup else 'captures'}?format={backup_stream.FORMAT}"
        )
        connection.request("POST", path, msgspec.json.encode(limits))
        with connection.getresponse() as response:
            if response.status != HTTPStatus.OK:
                raise OSError(f"its agent refuses with status {response.status}")
            yield response.read
