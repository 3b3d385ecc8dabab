"""Collects the rows that `podling volume list` prints: each volume's machine, size, copy and last
backup.
"""

import os
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from podling.cluster.user_ids import user_namespace
from podling.diagnosis.local_volumes import Volume, machine_of
from podling.kube import kinds
from podling.kube.objects import timestamps
from podling.kube.objects.database_roles import Roles, Takeover
from podling.kube.objects.volume_state import State
from podling.operate.volumes import last_backups
from podling.operate.volumes.commands.records import Records


@dataclass(frozen=True, slots=True)
class StandbyRow:
    machine: str
    stage: str
    """`building`, `following` or `current`."""
    lag_bytes: int | None
    """The bytes of log that it lacked when that was last recorded, if it is a whole database."""


@dataclass(frozen=True, slots=True)
class TakeoverRow:
    time: str
    cause: str
    """`failover`, `switchover` or `recovery`."""
    former_machine: str
    machine: str


@dataclass(frozen=True, slots=True)
class Row:
    """One volume in the output of `podling volume list`."""

    claim: str
    volume: str
    node: str
    """The node that has the volume, or "" for a shared volume."""
    machine: str
    """The machine that has the volume. It is "" for a shared volume, or with only one machine."""
    size: int | None
    """The bytes that the volume took on disk when it was last read for a copy, or its present
    size if it has no copy and is on this machine.
    """
    state: str
    moving_to: str
    gets_copies: bool
    copy_machine: str
    copy_age_seconds: float | None
    """The age of the volume's copy: the most seconds of writes that a recovery would lose."""
    is_copy_complete: bool
    problem: str
    last_backup: str | None
    """The time of the cluster's last backup that included the volume, or None."""
    deleted_claim: str
    """The name of the volume's claim if that was deleted. `claim` is then empty."""
    set_aside_until: str | None
    """The time at which a project's deleted volume is erased."""
    standbys: Sequence[StandbyRow] = ()
    takeovers: Sequence[TakeoverRow] = ()
    """The latest times that a standby became the primary, oldest first."""


def rows(records: Records, now: float) -> list[Row]:
    """Return a row for each of Podling's own volumes. Raises LauncherError and ApiError."""
    layout, volumes = records.layout, records.reported(records.volumes(), now)
    own = {"", *(node.name for node in records.cluster.nodes)}
    here = [e.folder for e in volumes if not e.holder and (e.owner in own or not e.record)]
    sizes = user_namespace.call(layout, partial(measure, layout.volumes, here)) if here else {}
    stored = records.api.request("GET", kinds.PERSISTENT_VOLUME.path())["items"]
    backups, members = last_backups.load(layout, stored), records.members()

    def row(volume: Volume) -> Row:
        record, saved = volume.record, backups.get(last_backups.key(volume.folder))
        has_copy = volume.holder in members  # The record learns of a removal a little later.
        until, roles = volume.set_aside_until, volume.roles
        size = record.size if record and (volume.holder or record.size) else None
        return Row(
            claim=volume.claim,
            volume=volume.name,
            node=volume.owner,
            machine=machine_of(volume.owner) if records.cluster.machine else "",
            size=sizes.get(volume.folder, size),
            state=volume.state or "",
            moving_to=volume.target,
            gets_copies=bool(record and record.is_copied),
            copy_machine=machine_of(volume.holder) if has_copy else "",
            copy_age_seconds=volume.copy_age(now) if has_copy else None,
            is_copy_complete=has_copy and volume.state is State.COMPLETE,
            problem=(record.problem if record else "") or (roles.problem if roles else ""),
            last_backup=None if saved is None else timestamps.format_time(saved),
            deleted_claim=volume.deleted_claim,
            set_aside_until=None if until is None else timestamps.format_time(until),
            standbys=_standbys(roles) if roles else (),
            takeovers=[*map(_takeover, roles.takeovers)] if roles else (),
        )

    return list(map(row, volumes))


def _standbys(roles: Roles) -> list[StandbyRow]:
    return [
        StandbyRow(machine_of(each.node), each.stage, roles.lag if each is roles.standby else None)
        for each in roles.standbys
    ]


def _takeover(takeover: Takeover) -> TakeoverRow:
    machines = machine_of(takeover.former), machine_of(takeover.node)
    return TakeoverRow(timestamps.format_time(takeover.time), takeover.cause, *machines)


def measure(root: Path, folders: Sequence[str]) -> dict[str, int]:
    """Return the bytes that each directory takes, unless it is missing or cannot be read."""
    sizes = {each: _size(root / each) for each in folders if (root / each).is_dir()}
    return {folder: size for folder, size in sizes.items() if size is not None}


def _size(folder: Path) -> int | None:
    size, linked, pending = 0, set[int](), [str(folder)]
    while pending:
        try:
            with os.scandir(pending.pop()) as entries:
                listed = list(entries)
        except FileNotFoundError, NotADirectoryError:  # A pod has just removed it.
            continue
        except OSError:
            return None
        for entry in listed:
            try:
                status = entry.stat(follow_symlinks=False)
            except FileNotFoundError:
                continue
            except OSError:
                return None
            if entry.is_dir(follow_symlinks=False):
                pending.append(entry.path)
            elif status.st_ino in linked:
                continue
            elif status.st_nlink > 1:
                linked.add(status.st_ino)
            size += status.st_blocks * 512
    return size
