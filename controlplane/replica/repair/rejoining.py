"""Replaces a member that has lost data by a learner with a new ID, in the same directory.

1. A peer removes the old ID and adds the new one, in one change of membership. That needs a quorum
   of the other members, and no other learner. Until then, nothing here is changed.
2. The position file names the new ID, so the old files can never start again, nor can a copy.
3. The old files are set aside, and an empty log is made for the new ID.

After a crash between these steps the directory is still unusable, so the next start does them all
again, with yet another ID. An ID thus gets a log only once.
"""

import asyncio
import contextlib
import logging
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Protocol

from podling.controlplane.raft.log import EntriesLost
from podling.controlplane.raft.quorum import Configuration
from podling.controlplane.raft.storage import StoredState
from podling.controlplane.replica import recovery
from podling.controlplane.replica.config import ReplicaConfig
from podling.controlplane.replica.errors import CannotJoin, MemberRemoved
from podling.controlplane.replica.members.membership import Member
from podling.controlplane.replica.peers.joining import Found
from podling.controlplane.replica.repair.promises import position_file
from podling.controlplane.wal import data_dir, set_aside, successor
from podling.controlplane.wal.data_dir import DataDir
from podling.controlplane.wal.disk import Disk
from podling.controlplane.wal.errors import LOG_REMEDY, REPLACE_MEMBER, DataDirectoryError, DataLost
from podling.controlplane.wal.part_file import write_whole
from podling.controlplane.wal.position_file import UNREACHABLE, Position
from podling.controlplane.wal.segments import Identity
from podling.controlplane.wal.set_aside import SetAside, TooManyRepairs

log = logging.getLogger(__name__)

RETRY = 0.25


class Peers(Protocol):
    """The calls that a member makes without taking part in Raft. Both raise CannotJoin."""

    async def members(self, peer: Member) -> Found:
        """Return the cluster as `peer` knows it."""

    async def replace(self, peer: Member, found: Found, successor: int) -> None:
        """Ask `peer` to replace the member `found.member_id` by the learner `successor`."""


class NotRepaired(DataDirectoryError):
    """A member has lost data and could not rejoin. The message says why, and what to do."""


class Rejoining:
    """Finds a member's present ID, and gets it a new one when it has lost data."""

    def __init__(
        self, first: ReplicaConfig, disk: Disk, peers: Peers, new_id: Callable[[], int]
    ) -> None:
        """`first` has the member's first ID, and must have `repair`."""
        assert first.repair is not None
        self._first = first
        self._repair = first.repair
        self._me = first.members[first.member_id]
        self._disk = disk
        self._peers = peers
        self._new_id = new_id
        self._old_id = 0
        """The ID whose replacement was last requested."""

    def config(self) -> ReplicaConfig:
        """Return the settings with which to start the member now."""
        first = self._first
        return self._as(successor.current_id(self._disk, first.data_dir, first.member_id))

    def can_repair(self, failure: BaseException | None) -> bool:
        """Whether `rejoin` may help a member that has stopped with this error."""
        return self._first.can_rejoin and isinstance(
            failure, DataLost | EntriesLost | MemberRemoved
        )

    async def rejoin(self, failure: BaseException) -> None:
        """Replace the stopped member. Raises NotRepaired."""
        lost = failure if isinstance(failure, DataLost) else DataLost(str(failure), LOG_REMEDY)
        first, now = self._first, self._repair.wall_clock
        log.warning("%s asks the other replicas to take it back with a new ID", first.name)
        try:
            if isinstance(failure, EntriesLost):
                # Only the present leader knows of the loss, so it must be remembered here.
                self._set_position(self.config(), UNREACHABLE)
            set_aside.check_limit(self._disk, first.data_dir, now(), self._repair.limit)
            self._check_writable()
            config = self._as(await self._get_new_id())
            self._set_position(config, Position())
            folder = SetAside(self._disk, first.data_dir, now())
            self._empty_directory(folder, lost.problem)
            identity = Identity(config.cluster_id, config.member_id)
            begin_log(self._disk, config.data_dir, first.member_id, identity)
        except (CannotJoin, TooManyRepairs, OSError) as error:
            if isinstance(failure, MemberRemoved):
                raise NotRepaired(str(failure)) from error
            advice = lost.remedy.replace(REPLACE_MEMBER, first.remedy)
            raise NotRepaired(
                f"{lost.problem}. {first.name} cannot repair itself now: {error}. "
                f"{advice[0].upper()}{advice[1:]}"
            ) from error
        log.warning("%s rejoins as a learner; its old files are in %s", first.name, folder.folder)

    def _as(self, member_id: int) -> ReplicaConfig:
        first = self._first
        if member_id == first.member_id:
            return first
        members = {number: each for number, each in first.members.items() if each is not self._me}
        members[member_id] = replace(self._me, learner=True)
        return replace(first, member_id=member_id, members=members, join=True)

    def _set_position(self, config: ReplicaConfig, position: Position) -> None:
        file = position_file(config, self._disk)
        assert file is not None
        file.set(position)

    def _check_writable(self) -> None:
        """Raise OSError before the cluster is changed for a disk that takes no writes."""
        directory = self._first.data_dir
        trial = directory / "writable.trial"
        if not self._disk.exists(directory):
            trial = directory.with_name(f"{directory.name}.trial")
            self._disk.make_directory(trial.parent)
        write_whole(self._disk, trial, b"\n")
        self._disk.remove(trial)

    async def _get_new_id(self) -> int:
        """Ask the peers in turn until one has made this member a learner. Raises CannotJoin."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + self._repair.patience
        others = [each for each in self._first.members.values() if each is not self._me]
        new_id, reasons = self._new_id(), {}
        while True:
            for peer in others:
                try:
                    await self._ask(peer, new_id)
                except CannotJoin as error:
                    reasons[peer.name] = f"{peer.name}: {error}"
                else:
                    return new_id
            if loop.time() >= deadline:
                raise CannotJoin(
                    "it keeps asking the other replicas to take it back, for which they need a "
                    "quorum "
                    f"({'; '.join(reasons.values())})"
                )
            await asyncio.sleep(RETRY)

    async def _ask(self, peer: Member, new_id: int) -> None:
        found = await self._peers.members(peer)
        if found.cluster_id != self._first.cluster_id:
            raise CannotJoin("it belongs to another cluster")
        old_id = found.membership.find(self._me.peer_urls)
        if not old_id or found.membership.members[old_id].name not in ("", self._me.name):
            raise CannotJoin("it knows no member with this name and address")
        if old_id == new_id:
            # An earlier request was taken, but may not be committed. Repeating it will tell.
            old_id = self._old_id
        self._old_id = old_id
        await self._peers.replace(peer, found._replace(member_id=old_id), new_id)

    def _empty_directory(self, folder: SetAside, problem: str) -> None:
        directory = self._first.data_dir
        self._disk.make_directory(directory)
        with contextlib.ExitStack() as stack:
            stack.callback(self._disk.lock(directory / data_dir.LOCK).release)
            folder.begin(problem, "rejoined")
            for part in (directory / "wal", directory / "snapshots"):
                for name in self._disk.list_files(part) if self._disk.exists(part) else ():
                    folder.take(part / name)
            folder.take(directory / data_dir.IDENTITY)
            folder.take(directory / successor.NAME)


def begin_log(disk: Disk, data_dir: Path, first_id: int, identity: Identity) -> None:
    """Make the empty log of a learner that stands for `first_id`, and asks for its promotion."""
    successor.write(disk, data_dir, first_id, identity.member_id)
    with contextlib.closing(DataDir.open(disk, data_dir, identity)) as directory:
        writer = directory.recover(StoredState()).writer
        recovery.save_members(directory, Configuration())
        try:
            writer.open()()
        finally:
            writer.close()()
