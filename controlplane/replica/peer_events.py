"""Handles the events that the transport reports to a replica."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence

from podling.controlplane.raft.messages import InstallSnapshot, Message
from podling.controlplane.raft.quorum import has_quorum
from podling.controlplane.replica.config import ReplicaConfig
from podling.controlplane.replica.errors import MemberRemoved, MembershipRefused
from podling.controlplane.replica.members.membership import Member, Membership
from podling.controlplane.replica.running import ReplicaDependencies, Running
from podling.controlplane.replica.transport import SnapshotRefused

PATIENCE_GROWTH = 1.5
"""Factor by which each wait for a missing leader is longer than the previous one."""


class PeerEvents:
    """Implements `transport.Receiver`."""

    def __init__(
        self,
        config: ReplicaConfig,
        running: Running,
        dependencies: ReplicaDependencies,
        replace: Callable[[int, int], Awaitable[object]] | None = None,
        add: Callable[[int, Member], Awaitable[object]] | None = None,
    ) -> None:
        self._replace = replace
        self._add = add
        self._config = config
        self._running = running
        self._transport = dependencies.transport
        self.command_version = dependencies.state_machine.command_version
        self._rng = dependencies.rng
        self._campaign: asyncio.TimerHandle | None = None
        self._patience = config.heartbeat_interval
        """Seconds to wait for a leader before campaigning again."""
        self._committed_before = running.node.raft.log.committed

    @property
    def membership(self) -> Membership:
        # A joining member's own vote may be needed to commit the entry that adds it.
        return self._running.roster.newest(self._running.node.configuration)

    def received(self, messages: Sequence[Message]) -> None:
        self._running.driver.received(messages)

    def connected(self, peer: int) -> None:
        configuration = self._running.node.configuration
        reachable = self._transport.connected_peers() | {self._config.member_id}
        if self._begun or not has_quorum(configuration, reachable):
            return
        voters = configuration.voters
        if self._config.member_id in voters:
            # Members campaign one after another, so that those that start together do not split the
            # vote.
            rank = sorted(voters).index(self._config.member_id)
            self._campaign_in(rank * self._config.heartbeat_interval / 2)

    def started(self) -> None:
        """Campaign immediately if this is the only voter, since there are no peers to wait for."""
        if self._running.node.configuration.voters == {self._config.member_id}:
            self.campaign_first()

    def campaign_first(self) -> None:
        """Campaign without waiting for the election timeout, because the cluster is starting or
        its leader's process has ended.
        """
        driver = self._running.driver
        if self._begun or driver.stopped or driver.stalled:
            return
        self._running.node.campaign_now()
        self._running.driver.wake()
        # Campaign again after a random delay, in case the vote was split or a late candidate
        # deposed the leader. The delay grows, because responses may take longer than it. Eventually
        # the normal election timer takes over.
        if self._patience <= self._config.election_timeout:
            self._campaign_in(self._rng.uniform(1, 3) * self._patience)
            self._patience *= PATIENCE_GROWTH

    @property
    def _begun(self) -> bool:
        """Whether any entry has been committed since this member started or saw its leader end,
        which shows a working leader.
        """
        return self._running.node.raft.log.committed > self._committed_before

    def _campaign_in(self, delay: float) -> None:
        if self._campaign is not None:
            self._campaign.cancel()
        self._campaign = asyncio.get_running_loop().call_later(delay, self.campaign_first)

    def unreachable(self, peer: int) -> None:
        self._running.node.unreachable(peer)
        self._running.driver.wake()

    def gone(self, peer: int) -> None:
        node = self._running.node
        if peer != node.leader:
            return
        node.forget_leader()
        self._running.driver.wake()
        self._committed_before = node.raft.log.committed
        self._patience = self._config.heartbeat_interval
        # The survivors campaign one after another, and the first gives the others time to notice.
        rank = sum(each < self._config.member_id for each in node.configuration.voters - {peer})
        self._campaign_in((rank + 0.25) * self._config.heartbeat_interval / 2)

    def removed(self, peer: int) -> None:
        if self._running.roster.removed:
            # This member has seen its removal itself and is about to exit.
            return
        self._running.changes.report_removed(self._config.member_id)
        self._running.driver.fail(
            MemberRemoved(
                "this member was removed from the cluster, according to "
                f"{self._running.name_of(peer)}, and cannot come back; to run one here again, add "
                "a new member and give it an empty "
                "data directory"
            )
        )

    async def replace(self, member_id: int, successor: int) -> None:
        if self._replace is None or self._running.upkeep is None:
            raise MembershipRefused("this member leaves changes of membership to its operator")
        # The damaged member gives up its copy, so this one must be good.
        await self._running.upkeep.check_all()
        await self._replace(member_id, successor)

    async def add_learner(self, member_id: int, member: Member) -> None:
        if self._add is None or self._running.upkeep is None:
            raise MembershipRefused("this member leaves changes of membership to its operator")
        await self._add(member_id, member)

    def snapshot_sent(self, peer: int, ok: bool) -> None:
        if not ok and self._running.upkeep is not None:
            self._running.upkeep.hurry()  # The peer may have found the file damaged.
        self._running.node.snapshot_sent(peer, ok)
        self._running.driver.wake()

    async def snapshot_kept(self, message: InstallSnapshot, size: int) -> int:
        self._check_term(message)
        if self._needs(message):
            return await self._running.received.kept(message.snapshot, size)
        return size

    async def snapshot_offered(
        self, message: InstallSnapshot, offset: int, size: int, chunks: AsyncIterator[bytes]
    ) -> None:
        self._check_term(message)
        if self._needs(message):
            await self._running.received.receive(message.snapshot, offset, size, chunks)
        self._running.driver.received([message])
        # Runs after the driver's turn, which either installs the snapshot or has no use for it.
        asyncio.get_running_loop().call_soon(self._running.received.drop_loaded)

    def _check_term(self, message: InstallSnapshot) -> None:
        if message.term < self._running.node.term:
            raise SnapshotRefused("it comes from a leader of an earlier term")

    def _needs(self, message: InstallSnapshot) -> bool:
        return message.snapshot.index > self._running.node.raft.log.committed
