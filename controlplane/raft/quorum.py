"""Raft configurations, and the arithmetic of their majorities. Pure.

A configuration is an immutable value. In a joint one (Raft paper, section 6), a decision needs a
majority of the incoming voters and a majority of the outgoing voters.

For example, take voters {1, 2, 3} with acknowledged indexes 1:5, 2:3 and 3:4. In descending order
these are 5, 4, 3. The second one, 4, is on two of three members, so 4 is committed. A member that
is missing counts as 0.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum


@dataclass(frozen=True, slots=True)
class Configuration:
    """The members of a cluster at one point of its log."""

    voters: frozenset[int] = frozenset()
    outgoing: frozenset[int] = frozenset()
    """Voters of the old configuration while a joint one is in force, else empty."""
    learners: frozenset[int] = frozenset()
    """Members that receive the log but do not vote. None is in `voters`; one that is in `outgoing`
    votes until the joint configuration is left.
    """
    context: bytes = b""
    """The application's own data about these members, opaque to the core."""

    @property
    def all_voters(self) -> frozenset[int]:
        return self.voters | self.outgoing

    @property
    def members(self) -> frozenset[int]:
        """All members to which a leader replicates."""
        return self.voters | self.outgoing | self.learners

    def halves(self) -> tuple[frozenset[int], ...]:
        """Return the voter sets that each need a majority: two in a joint configuration, otherwise
        one.
        """
        return (self.voters, self.outgoing) if self.outgoing else (self.voters,)


class VoteResult(Enum):
    PENDING = "pending"
    WON = "won"
    LOST = "lost"


def committed_index(configuration: Configuration, acknowledged: Mapping[int, int]) -> int:
    """The highest index that every needed majority has acknowledged; 0 without voters."""
    return min(_majority_index(half, acknowledged) for half in configuration.halves())


def vote_result(configuration: Configuration, votes: Mapping[int, bool]) -> VoteResult:
    """Return whether an election is won, lost or pending, given the `votes` received so far."""
    results = {_majority_vote(half, votes) for half in configuration.halves()}
    if VoteResult.LOST in results:
        return VoteResult.LOST
    return VoteResult.PENDING if VoteResult.PENDING in results else VoteResult.WON


def has_quorum(configuration: Configuration, members: frozenset[int] | set[int]) -> bool:
    """Whether `members` contain every needed majority."""
    return all(len(half & members) >= majority(len(half)) for half in configuration.halves())


def majority(count: int) -> int:
    """Return the size of a majority of `count` voters."""
    return count // 2 + 1


def _majority_index(voters: frozenset[int], acknowledged: Mapping[int, int]) -> int:
    if not voters:
        return 0
    indexes = sorted((acknowledged.get(voter, 0) for voter in voters), reverse=True)
    return indexes[len(voters) // 2]


def _majority_vote(voters: frozenset[int], votes: Mapping[int, bool]) -> VoteResult:
    granted = sum(votes.get(voter, False) for voter in voters)
    open_votes = sum(voter not in votes for voter in voters)
    if granted >= majority(len(voters)):
        return VoteResult.WON
    if granted + open_votes >= majority(len(voters)):
        return VoteResult.PENDING
    return VoteResult.LOST
