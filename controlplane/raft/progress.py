"""The leader's view of one follower's log, and the flow control for sending to it.

PROBE      where the logs agree is not known: one message, then wait for the answer
REPLICATE  it is known: messages go out without waiting, as far as the window allows
SNAPSHOT   the follower needs entries that are compacted away: nothing until it has a snapshot

    PROBE --accepted--> REPLICATE          REPLICATE --rejected, unreachable--> PROBE
    PROBE, REPLICATE --compacted--> SNAPSHOT --sent, failed--> PROBE
                                    SNAPSHOT --accepted--> REPLICATE
"""

from collections import deque
from dataclasses import dataclass, field
from enum import Enum


class State(Enum):
    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


@dataclass(slots=True)
class Window:
    """The append messages in flight, oldest first, limited by count and by bytes."""

    max_messages: int
    max_bytes: int
    _messages: deque[tuple[int, int]] = field(default_factory=deque)
    """The (last index, size in bytes) of each message."""
    _bytes: int = 0

    def __len__(self) -> int:
        return len(self._messages)

    @property
    def size(self) -> int:
        return self._bytes

    @property
    def full(self) -> bool:
        return len(self._messages) >= self.max_messages or self._bytes >= self.max_bytes

    def add(self, last_index: int, size: int) -> None:
        self._messages.append((last_index, size))
        self._bytes += size

    def free_to(self, index: int) -> None:
        """Free the messages up to `index`, which the follower has acknowledged."""
        while self._messages and self._messages[0][0] <= index:
            self._bytes -= self._messages.popleft()[1]

    def free_first(self) -> None:
        """Free the oldest message to make room for one more, since its response may have been
        lost.
        """
        if self._messages:
            self.free_to(self._messages[0][0])

    def clear(self) -> None:
        self._messages.clear()
        self._bytes = 0


@dataclass(slots=True)
class Progress:
    """The replication progress of one follower. The leader also keeps one for itself."""

    next_index: int
    """The index of the next entry to send. In REPLICATE it runs ahead of the acknowledgments."""
    window: Window
    match_index: int = 0
    """The last index known to be on the follower's disk: 0 <= match_index < next_index."""
    state: State = State.PROBE
    probing: bool = False
    """PROBE: whether a message is in flight. The next waits for its response or a heartbeat's."""
    snapshot_index: int = 0
    """SNAPSHOT: the index of the snapshot being sent."""
    active: bool = False
    """Whether the follower has responded since the leader last checked its quorum."""
    sent_commit: int = 0
    """The highest commit index sent to the follower in this term."""

    def has_all(self, last_index: int) -> bool:
        """Whether the follower is known to have the log up to `last_index`."""
        return self.state is State.REPLICATE and self.match_index >= last_index

    @property
    def paused(self) -> bool:
        """Whether sending entries to the follower must wait."""
        if self.state is State.PROBE:
            return self.probing
        return self.state is State.SNAPSHOT or self.window.full

    def become_probe(self) -> None:
        self.next_index = self.match_index + 1
        self._enter(State.PROBE)

    def snapshot_ended(self, ok: bool) -> None:
        """Record that sending a snapshot has ended; `ok` if the follower confirmed receiving it.

        Its AppendResponse confirms that too, but may be lost, so the leader probes right after the
        snapshot. Either way it waits for a response first, so as not to send a second snapshot
        immediately.
        """
        if self.state is not State.SNAPSHOT:
            return
        installed = self.snapshot_index if ok else 0
        self._enter(State.PROBE)
        self.next_index = max(self.match_index, installed) + 1
        self.probing = True

    def become_replicate(self) -> None:
        self.next_index = self.match_index + 1
        self._enter(State.REPLICATE)

    def become_snapshot(self, index: int) -> None:
        self._enter(State.SNAPSHOT)
        self.snapshot_index = index

    def _enter(self, state: State) -> None:
        self.state = state
        self.probing = False
        self.snapshot_index = 0
        self.window.clear()

    def sent(self, last_index: int, size: int) -> None:
        """Record an append message with entries up to `last_index`; `size` is 0 if it had none."""
        if self.state is State.PROBE:
            self.probing = True
        elif size:
            self.next_index = last_index + 1
            self.window.add(last_index, size)

    def acknowledge(self, index: int) -> bool:
        """Record that the follower has everything up to `index` on disk; return whether that is
        new.
        """
        if index < self.match_index:
            return False
        news = index > self.match_index
        self.match_index = index
        self.next_index = max(self.next_index, index + 1)
        self.window.free_to(index)
        installed = self.state is State.SNAPSHOT and index >= self.snapshot_index
        if self.state is State.PROBE or installed:
            self.become_replicate()
        return news

    def reject(self, rejected: int, agree_at_most: int) -> bool:
        """Record that the follower has no matching entry at `rejected`; return whether that is new.

        Stale responses are not: they are about an index known to match, or about an earlier probe.
        """
        if self.state is State.REPLICATE:
            if rejected <= self.match_index:
                return False
            self.become_probe()
            return True
        if self.state is State.SNAPSHOT or self.next_index - 1 != rejected:
            return False
        self.next_index = max(min(rejected, agree_at_most + 1), self.match_index + 1)
        self.probing = False
        return True
