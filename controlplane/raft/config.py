"""Configuration of a Raft core."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Config:
    """The Raft parameters of one member. Durations are in ticks."""

    member_id: int
    """This member's ID, which must not be zero."""
    election_ticks: int = 40
    """The election timeout, usually ten times `heartbeat_ticks`.

    A follower campaigns after hearing nothing for this long, plus a random extra of up to half as
    much; a vote takes milliseconds, so more spread would only cost time. A leader steps down after
    hearing from no majority for this long.
    """
    heartbeat_ticks: int = 4
    """The interval between a leader's heartbeats."""
    max_append_bytes: int = 1024 * 1024
    """Most entry bytes in one message, unless a single entry is larger. Small enough that
    heartbeats do not wait behind it, and large enough to keep messages few.
    """
    max_inflight_messages: int = 256
    """Most append messages that may be sent to a follower without a response."""
    max_inflight_bytes: int = 8 * 1024 * 1024
    """Most entry bytes that may be sent to a follower without a response."""
    max_uncommitted_bytes: int = 64 * 1024 * 1024
    """Most uncommitted bytes of its own term that a leader holds before it refuses proposals. A
    single proposal of any size is accepted if nothing else is uncommitted.
    """
    max_learner_lag: int = 1000
    """Most entries that a learner may be behind when it is promoted to voter. It can catch up on
    this many in less time than an election takes.
    """
    max_committed_bytes: int = 1024 * 1024
    """Most entry bytes handed out to be applied at a time, unless a single entry is larger."""
    max_committed_entries: int = 256
    """Most entries handed out to be applied at a time, so that applying does not block the event
    loop.
    """

    def __post_init__(self) -> None:
        if self.member_id <= 0:
            raise ValueError(f"member id must be above zero, not {self.member_id}")
        if not 0 < self.heartbeat_ticks < self.election_ticks:
            raise ValueError(
                f"election timeout ({self.election_ticks} ticks) must be above the heartbeat "
                f"interval ({self.heartbeat_ticks} ticks), which must be above zero"
            )
        if self.max_inflight_messages < 1:
            raise ValueError("at least one message must be allowed in flight")
