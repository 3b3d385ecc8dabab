"""The replica: one member of a Raft group that agrees on a sequence of commands."""

import asyncio
import logging
import random
from collections.abc import Callable

from podling.aiokit.concurrency.tasks import OnDeath
from podling.controlplane.raft.quorum import has_quorum
from podling.controlplane.raft.rawnode import RawNode
from podling.controlplane.raft.state import Role
from podling.controlplane.replica.config import ReplicaConfig
from podling.controlplane.replica.driver import Observer
from podling.controlplane.replica.errors import (
    MemberRemoved,
    NoLeader,
    NotForLearners,
    ReplicaStopped,
)
from podling.controlplane.replica.leadership import Leadership, OnLeadership
from podling.controlplane.replica.members.membership import Member, Membership
from podling.controlplane.replica.members.roster import Roster
from podling.controlplane.replica.membership_changes import MembershipChanges
from podling.controlplane.replica.peer_events import PeerEvents
from podling.controlplane.replica.repair import promotion
from podling.controlplane.replica.running import ReplicaDependencies, Running
from podling.controlplane.replica.state_machine import StateMachine
from podling.controlplane.replica.status import PeerStatus, ReplicaStatus
from podling.controlplane.replica.transport import Transport
from podling.controlplane.wal.disk import Disk

log = logging.getLogger(__name__)


class Replica:
    """Replicates commands to its peers and applies the committed ones to a state machine.

    `fatal` is called when the replica cannot continue, because its disk failed or its state machine
    raised. From then on it writes, sends and applies nothing, and the process should end.

    Every `timeout` is in seconds, and defaults to `ReplicaConfig.request_timeout`.
    """

    def __init__(
        self,
        config: ReplicaConfig,
        state_machine: StateMachine,
        *,
        disk: Disk,
        transport: Transport,
        rng: random.Random,
        fatal: OnDeath,
    ) -> None:
        self._config = config
        self._dependencies = ReplicaDependencies(state_machine, disk, transport, rng, fatal)
        self._leadership = Leadership()
        self._roster = Roster(config.member_id, config.members)
        self._roster.subscribe(self._members_changed)
        self._changes = MembershipChanges(config, self._roster, transport, self._require_running)
        self._running: Running | None = None

    @property
    def name(self) -> str:
        return self._config.name

    @property
    def member_id(self) -> int:
        return self._config.member_id

    @property
    def applied_index(self) -> int:
        """The index of the last entry applied here. Raises ReplicaStopped unless the replica is
        running.
        """
        return self._require_running().driver.applied_index

    @property
    def snapshot_overdue(self) -> bool:
        """Whether the log grows faster than snapshots free it. Raises ReplicaStopped."""
        return self._require_running().driver.growth.overdue

    @property
    def unapplied(self) -> int:
        """The number of committed entries not yet applied here. Raises ReplicaStopped unless
        running.
        """
        running = self._require_running()
        return running.node.raft.log.committed - running.driver.applied_index

    @property
    def leader(self) -> int:
        """Member id of the leader; 0 if none is known, or while this replica does not run."""
        return 0 if self._running is None else self._running.node.leader

    @property
    def leads(self) -> bool:
        """Whether this replica is the leader and has applied everything committed before its
        term.
        """
        return self._running is not None and self._running.driver.leads

    @property
    def node(self) -> RawNode | None:
        """The Raft core, for read-only observation; None unless the replica is running."""
        return None if self._running is None else self._running.node

    @property
    def observers(self) -> list[Observer]:
        """The list to join in order to see the messages. Raises ReplicaStopped unless running."""
        return self._require_running().driver.observers

    async def start(self) -> None:
        """Read the data directory, restore the state machine, and connect to the peers.

        Returns once this replica takes part, which may be before a leader is known
        (`leader_known`). Raises DataDirectoryError if the directory is in use, damaged, or another
        member's, MemberRemoved if this member was removed, and TransportError if it cannot listen.
        """
        self._running = await Running.begin(
            self._config, self._dependencies, self._roster, self._leader_changed
        )
        receiver = PeerEvents(
            self._config, self._running, self._dependencies, self.replace_member, self.add_member
        )
        try:
            self._check_not_removed()
            self._running.driver.update_members()
            await self._dependencies.transport.start(receiver)
        except BaseException:
            running, self._running = self._running, None
            running.halt()
            await running.end()
            raise
        receiver.started()
        if self._config.repair is not None and self._config.members[self.member_id].learner:
            self._running.spawn(
                promotion.become_voter(self._config, self.promote_member), "promotion"
            )

    async def stop(self) -> None:
        """Hand over leadership if this replica has it, then release all resources."""
        running = self._running
        if running is None:
            return
        await self._transfer_before_stop(running)
        self._running = None
        running.halt()
        self._leadership.update(0, leads=False, term=running.node.term)
        await self._dependencies.transport.stop()
        await asyncio.shield(running.end())

    async def propose(
        self, command: bytes, *, timeout: float | None = None, patient: bool = False
    ) -> object:
        """Replicate `command`, and return the result of applying it on this replica.

        It may be called on any replica, and waits up to `timeout` seconds, including for a leader.
        A command that was certainly not written, because the leader changed, is proposed again
        within that time. Raises NoLeader, TooManyProposals, ProposalTooLarge, NotForLearners or
        ReplicaStopped if nothing was written, and ProposalTimeout if the outcome is unknown.

        With `patient`, the leader may hold the command until its next heartbeat. All held commands
        then go through the log as one batch, in messages that are sent anyway.
        """
        running = self._require_running()
        self._check_votes()
        future: asyncio.Future[object] = running.loop.create_future()
        proposal = running.proposals.add(command, future, self._deadline(timeout), patient=patient)
        running.driver.wake()
        try:
            return await future
        except asyncio.CancelledError:
            running.proposals.forget(proposal)
            raise

    async def read_index(self, *, timeout: float | None = None) -> int:
        """Wait until this replica has applied everything that was committed before this call.

        Reading the state machine right after is linearizable (Raft thesis, section 6.4). Returns
        the index. Raises NoLeader if no leader could confirm itself within `timeout` seconds, and
        NotForLearners.
        """
        running = self._require_running()
        self._check_votes()
        return await running.read_index(self._deadline(timeout))

    async def catch_up(self, *, timeout: float | None = None) -> int:
        """Like `read_index`, but also allowed on a learner, which is then up to date as of the
        call.

        Raises NoLeader and ReplicaStopped.
        """
        return await self._require_running().read_index(self._deadline(timeout))

    def status(self) -> ReplicaStatus:
        """Return this replica's current status. Raises ReplicaStopped unless it is running."""
        running = self._require_running()
        raft = running.node.raft
        return ReplicaStatus(
            name=self.name,
            member_id=self._config.member_id,
            cluster_id=self._config.cluster_id,
            role=raft.role.value,
            term=raft.term,
            leader_id=raft.leader,
            commit_index=raft.log.committed,
            applied_index=running.driver.applied_index,
            first_index=raft.log.first_index,
            last_index=raft.log.last_index,
            snapshot_index=raft.log.snapshot.index,
            connected=self._dependencies.transport.connected_peers(),
            peers={
                peer: PeerStatus(
                    each.match_index,
                    each.state.value,
                    each.active,
                    running.driver.pace.commits.wait_after(each.match_index, running.loop.time()),
                )
                for peer, each in raft.progress.items()
                if peer != raft.id
            },
            leader_changes=self._leadership.changes,
            pending_proposals=len(running.proposals),
            failed_proposals=running.proposals.failed,
            learner=self._roster.learner,
            names={number: each.name for number, each in self.membership.members.items()},
            disk_seconds=running.driver.pace.disk_seconds,
            is_slow=running.driver.pace.is_slow,
            damage="" if running.upkeep is None else running.upkeep.damage,
        )

    def common_command_version(self) -> int:
        """Return the newest command version that every member is known to understand.

        It is 0 unless all members are connected, since an absent one may come back with an older
        release.
        """
        theirs = self._dependencies.transport.command_versions()
        others = self._roster.membership.members.keys() - {self._config.member_id}
        if not others <= theirs.keys():
            return 0
        return min(
            (self._dependencies.state_machine.command_version, *map(theirs.__getitem__, others))
        )

    async def transfer_leadership(
        self, to: int | None = None, *, timeout: float | None = None
    ) -> int:
        """Make member `to` the leader, or the most up-to-date voter if None, and return the new
        leader's ID.

        It may be called on any replica. Raises NoLeader if the transfer did not happen within
        `timeout` seconds, and ValueError if `to` is not a voter.
        """
        if to is not None and to not in self._roster.membership.voters:
            raise ValueError(f"{to:x} is not a voting member")
        loop = asyncio.get_running_loop()
        deadline = self._deadline(timeout)
        before = await self.leader_known(timeout)
        while (leader := self._require_running().node.leader) != to:
            if to is None and leader not in (0, before):
                break
            if loop.time() >= deadline:
                raise NoLeader("leadership was not transferred in time")
            running = self._require_running()
            running.node.transfer_leadership(to or self._successor())
            running.driver.wake()
            left = deadline - loop.time()
            await self._leadership.change(min(left, self._config.election_timeout))
        return leader

    def subscribe_leadership(self, callback: OnLeadership) -> Callable[[], None]:
        """Call `callback` whenever this replica gains or loses leadership; return the unsubscribe
        function.

        Leadership begins when the first entry of its term is applied here, so a new leader has
        applied everything that was acknowledged before. The callback runs on the event loop and
        must not raise.
        """
        return self._leadership.subscribe(callback)

    async def leader_known(self, timeout: float | None = None) -> int:
        """Wait until a leader is known and return its id; raises NoLeader after `timeout` s."""
        loop = asyncio.get_running_loop()
        deadline = self._deadline(timeout)
        while not (leader := self._require_running().node.leader):
            if loop.time() >= deadline:
                raise NoLeader("no leader is known")
            await self._leadership.change(deadline - loop.time())
        return leader

    @property
    def membership(self) -> Membership:
        """The members as of the last entry applied here."""
        return self._roster.membership

    async def add_member(
        self, member_id: int, member: Member, *, timeout: float | None = None
    ) -> Membership:
        """Add a voter or a learner, and return the new membership.

        The member must be started afterward, with `ReplicaConfig.join`. Every membership change may
        be requested on any replica and is complete when it returns. Each raises NoLeader or
        MembershipRefused if nothing was changed, or ProposalTimeout if the outcome is unknown. The
        refusals of this one are MemberExists, MemberRemoved, PeerUrlExists, TooManyLearners,
        NotEnoughStarted and UnhealthyCluster.
        """
        return await self._changes.add(member_id, member, self._deadline(timeout))

    async def remove_member(self, member_id: int, *, timeout: float | None = None) -> Membership:
        """Permanently remove a member, which may be this one, and return the remaining membership.

        The removed member stops when it learns of this. Raises MemberNotFound, MemberRemoved,
        NotEnoughStarted or UnhealthyCluster.
        """
        return await self._changes.remove(member_id, self._deadline(timeout))

    async def replace_member(
        self, member_id: int, successor: int, *, timeout: float | None = None
    ) -> Membership:
        """Remove a member that does not run, and add a learner with its name and addresses.

        Raises MemberNotFound, TooManyLearners, NotEnoughStarted or UnhealthyCluster.
        """
        return await self._changes.replace(member_id, successor, self._deadline(timeout))

    async def update_member(
        self, member_id: int, peer_urls: tuple[str, ...], *, timeout: float | None = None
    ) -> Membership:
        """Change a member's peer URLs. Raises MemberNotFound or PeerUrlExists."""
        return await self._changes.update(member_id, peer_urls, self._deadline(timeout))

    async def promote_member(self, member_id: int, *, timeout: float | None = None) -> Membership:
        """Promote a learner to a voter.

        Raises MemberNotFound, MemberNotLearner, LearnerNotReady or NotEnoughStarted.
        """
        return await self._changes.promote(member_id, self._deadline(timeout))

    async def publish(
        self, name: str, client_urls: tuple[str, ...], *, timeout: float | None = None
    ) -> Membership:
        """Publish this member's name and client URLs, if they have changed."""
        return await self._changes.publish(name, client_urls, self._deadline(timeout))

    def _successor(self) -> int:
        """Return the most up-to-date connected voter, to hand leadership to; 0 if this is not the
        leader.
        """
        status = self.status()
        candidates = status.connected & self._roster.membership.voters
        peers = {peer: each for peer, each in status.peers.items() if peer in candidates}
        return max(peers, key=lambda peer: (peers[peer].match_index, -peer), default=0)

    def _deadline(self, timeout: float | None) -> float:
        """Convert a timeout to a deadline on the event loop's clock."""
        seconds = self._config.request_timeout if timeout is None else timeout
        return self._require_running().loop.time() + seconds

    def _require_running(self) -> Running:
        if self._running is None or self._running.driver.stopped:
            raise ReplicaStopped(f"{self.name} is not running")
        return self._running

    def _check_votes(self) -> None:
        if self._roster.learner:
            raise NotForLearners(f"{self.name} is a learner: ask a voting member")

    def _check_not_removed(self) -> None:
        if self._roster.removed:
            raise MemberRemoved(
                f"{self.name} was removed from the cluster, and cannot come back; to run a member "
                "here again, add a new one and give it an empty data directory"
            )

    def _members_changed(self, _: Membership) -> None:
        """If this replica was removed, stop it after a delay that lets the others learn of the
        removal.
        """
        running = self._running
        if running is not None and running.upkeep is not None and self.membership.learners:
            running.upkeep.hurry()  # The cluster may have one copy fewer for a while.
        if running is not None and self._roster.removed:
            running.fail_after(
                self._config.election_timeout,
                MemberRemoved(f"{self.name} was permanently removed from the cluster"),
            )

    def _leader_changed(self) -> None:
        """Forward `DriverCallbacks.leader_changed`."""
        running = self._running
        if running is not None:
            node = running.node
            self._leadership.update(node.leader, leads=running.driver.leads, term=node.term)

    async def _transfer_before_stop(self, running: Running) -> None:
        leads = running.node.role is Role.LEADER and not running.driver.stopped
        others = self._dependencies.transport.connected_peers()
        if not leads or not has_quorum(running.node.configuration, others):
            # No member can lead without this member.
            return
        try:
            await self.transfer_leadership(timeout=self._config.stop_timeout)
        except NoLeader, ReplicaStopped:
            log.info("%s could not hand leadership over before it stops", self.name)
