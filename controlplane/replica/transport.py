"""The interface of the transport between replicas, as the driver sees it."""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from typing import Protocol

from podling.controlplane.raft.messages import InstallSnapshot, Message
from podling.controlplane.replica.members.membership import Member, Membership


class TransportError(Exception):
    """The transport cannot start, such as when its address is taken."""


class QueryFailed(Exception):
    """A peer could not be reached, or cannot answer a query. The message says why."""


#: Answers what a peer's state machine asks (`Transport.query`). Raises QueryFailed.
QueryHandler = Callable[[bytes], Awaitable[bytes]]


class Receiver(Protocol):
    """The callbacks through which a transport reports to its replica, all on the event loop."""

    @property
    def command_version(self) -> int:
        """The command version to announce to peers when a link is opened (see `StateMachine`)."""

    @property
    def membership(self) -> Membership:
        """The membership to send to a member that is joining."""

    def received(self, messages: Sequence[Message]) -> None:
        """Handle messages from one peer, in the order in which it sent them."""

    def connected(self, peer: int) -> None:
        """Report that the streams to and from `peer` are both open."""

    def unreachable(self, peer: int) -> None:
        """Report that messages to `peer` were lost, or that the link to it broke."""

    def gone(self, peer: int) -> None:
        """Report that the process of `peer` seems to have ended: its streams have closed, and its
        machine refuses a new connection.
        """

    def removed(self, peer: int) -> None:
        """Report that, according to `peer`, this member was removed from the cluster."""

    async def replace(self, member_id: int, successor: int) -> None:
        """Replace a damaged member by a new learner, at its own request. Raises ReplicaError."""

    async def add_learner(self, member_id: int, member: Member) -> None:
        """Add a learner under its name, at the request of a member. Raises ReplicaError."""

    async def snapshot_kept(self, message: InstallSnapshot, size: int) -> int:
        """Return how many bytes of this snapshot file of `size` bytes arrived on an earlier stream.

        Any transfer still in progress is aborted. Raises SnapshotRefused if the snapshot is not
        wanted.
        """

    async def snapshot_offered(
        self, message: InstallSnapshot, offset: int, size: int, chunks: AsyncIterator[bytes]
    ) -> None:
        """Receive a snapshot file from `offset` on, and return when all of it is safely on disk.

        `size` is 0 if the peer did not announce it. Raises SnapshotRefused if the snapshot is not
        wanted, or if the stream ends too early.
        """

    def snapshot_sent(self, peer: int, ok: bool) -> None:
        """Report that streaming a snapshot to `peer` has ended, and whether it succeeded."""


class SnapshotRefused(Exception):
    """The receiver does not accept an offered snapshot. The message says why."""


class SnapshotFile(Protocol):
    """A snapshot file on the sender's side. Both methods may raise OSError."""

    async def size(self) -> int:
        """Return the size of the whole file in bytes."""

    def read(self, offset: int) -> AsyncIterator[bytes]:
        """Yield the file's bytes from `offset` on."""


class Transport(Protocol):
    """Carries messages between members of one cluster.

    Messages from one member to another keep their order and are not repeated. They may be lost.
    """

    query_handler: QueryHandler | None
    """The handler that answers peers' queries; set by the transport's owner."""

    def set_members(
        self, members: Mapping[int, Member], removed: frozenset[int], version: int
    ) -> None:
        """Set the members to talk to. Call this before `start`, and whenever they change.

        A caller that is in `removed` is told so. Any other caller that is not a member is refused,
        unless it knows a newer membership (`version`, see `Membership`) that may include it: a
        member that was away for long does not know those that were added meanwhile.
        """

    async def start(self, receiver: Receiver) -> None:
        """Listen, and begin to connect to every peer. Raises TransportError."""

    async def stop(self) -> None:
        """Close every connection; nothing is reported any more."""

    def send(self, messages: Sequence[Message]) -> None:
        """Send each message to its `to`. Never waits: what cannot be queued is dropped."""

    async def query(self, peer: int, request: bytes, timeout: float) -> bytes:
        """Return the response of the peer's `query_handler` within `timeout` seconds. Raises
        QueryFailed.
        """

    def send_snapshot(self, message: InstallSnapshot, file: SnapshotFile) -> None:
        """Stream a snapshot file to `message.to`, and report the outcome to
        `Receiver.snapshot_sent`.

        Bytes that the receiver has kept from an earlier stream are not sent again.
        """

    def connected_peers(self) -> frozenset[int]:
        """Return the peers whose streams are open in both directions."""

    def command_versions(self) -> Mapping[int, int]:
        """Return the `command_version` that each connected peer has announced."""
