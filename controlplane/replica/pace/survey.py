"""Decides whether a member is much slower than a connected majority of the others. Pure.

A member cannot tell its own slow link from slow peers, and cannot time its own pauses. So others
judge it: the followers judge the leader, and the leader judges a follower. Nothing is sent while
every member keeps up.
"""

import enum
import math
from collections import defaultdict, deque
from statistics import fmean

from podling.controlplane.raft.messages import Message, Probe, ProbeResponse, YouAreSlow
from podling.controlplane.raft.quorum import has_quorum, majority
from podling.controlplane.raft.state import Raft, Role

SLOW = 0.1
"""The seconds that a member may lose for each write without being questioned."""
FACTOR = 4
"""How many times slower than the others a member must be, on top of `SLOW`."""
SIGNS, WINDOW = 3, 6.0
"""A survey begins after this many slow ticks within this many seconds."""
ROUNDS, ROUND_SECONDS = 2, 2.0
"""A member must be slow in each round, so that a single pause is not enough."""
STALL, CLEAN_SECONDS = 0.19, 30.0
"""A round trip this long between punctual members shows a lost packet, which TCP sends again after
0.2 s. One in each round is enough, if the links to a majority have had none for so many seconds.
"""
IN_A_ROW, SOON, PAUSE = 3, 20.0, 300.0
"""After this many slow leaders, each soon after the last, it is the work of leading that makes them
slow. A follower then keeps silent for the seconds of the pause.
"""


class Doubt:
    """A leader's side of the surveys, for one term."""

    def __init__(self) -> None:
        self._signs: deque[float] = deque(maxlen=SIGNS)
        self._verdicts: dict[int, float] = {}
        """When each follower last found this leader slow."""

    def asks(self, seconds_lost: float, now: float) -> bool:
        """Take note of a tick's worst delay, and return whether to ask for a survey."""
        if seconds_lost < SLOW:
            return False
        self._signs.append(now)
        if len(self._signs) < SIGNS or now - self._signs[0] > WINDOW:
            return False
        self._signs.clear()
        return True

    def successors(self, raft: Raft, verdict: YouAreSlow, now: float) -> frozenset[int]:
        """Return the followers that are faster, once they form a quorum without the leader."""
        self._verdicts[verdict.sender] = now
        faster = frozenset(each for each, at in self._verdicts.items() if now - at <= WINDOW)
        return faster if has_quorum(raft.configuration, faster) else frozenset()


class Subject(enum.Enum):
    """The state of a `Survey`: whom it measures."""

    NOBODY = "It is idle, and has no suspects."
    LEADER = "A follower measures its leader, which is the only suspect."
    FOLLOWERS = "The leader measures the other voters. Those that were slow so far are suspects."


class Survey:
    """Probes every other voter at each tick of a round, and tells those that were always slow.

    `begin` gives it a subject. It returns to NOBODY with a verdict, with a round that clears the
    last suspect, or with the end of its term.
    """

    def __init__(self) -> None:
        self.subject = Subject.NOBODY
        self._term = self._leader = 0
        """The term and the leader with which the survey began."""
        self._suspects: set[int] = set()
        self._rounds_left = 0
        """This round and those after it. Like `_round_ends`, it means nothing without a subject."""
        self._round_ends = 0.0
        self._waits: dict[int, dict[float, float | None]] = defaultdict(dict)
        """By peer and time of sending: the round trip plus the disk's time, once it is known."""
        self._heard: set[int] = set()
        """The peers that have responded in this round. A silent follower is gone, not slow."""
        self._stalls: dict[int, float] = defaultdict(lambda: -math.inf)
        """When the link to each peer last stalled."""
        self._verdicts: deque[tuple[int, float]] = deque(maxlen=IN_A_ROW)
        """The terms of the last leaders that were found slow, with the time of each verdict."""

    def begin(self, raft: Raft, now: float) -> None:
        """Begin to measure the leader, or as the leader its followers, unless that is under way."""
        if self.subject is not Subject.NOBODY and self._term == raft.term:
            return
        if raft.role is Role.LEADER:
            self._suspect(Subject.FOLLOWERS, set(raft.configuration.voters - {raft.id}))
        elif raft.leader and not self._is_pausing(raft, now):
            self._suspect(Subject.LEADER, {raft.leader})
        else:
            return
        self._term, self._leader, self._rounds_left = raft.term, raft.leader, ROUNDS
        self._begin_round(now)

    def answered(self, response: ProbeResponse, now: float, *, is_punctual: bool) -> None:
        """Take note of a response. `is_punctual` is about this member's own timers."""
        self._heard.add(response.sender)
        if is_punctual and response.is_punctual and now - response.sent >= STALL:
            self._stalls[response.sender] = now
        waits = self._waits.get(response.sender, {})
        if response.sent in waits:
            waits[response.sent] = now - response.sent + response.disk_seconds

    def tick(self, raft: Raft, now: float, disk_seconds: float) -> list[Message]:
        """Return the probes or the verdicts to send."""
        self._assert_invariants(raft)
        if self._term != raft.term:
            self._suspect(Subject.NOBODY, set())
        if self.subject is not Subject.NOBODY and now >= self._round_ends:
            self._suspect(self.subject, self._suspects & self._slow_peers(raft, now, disk_seconds))
            self._rounds_left -= 1
            if not self._rounds_left:
                return self._conclude(raft, now)
            self._begin_round(now)
        if self.subject is Subject.NOBODY:
            return []
        peers = sorted(raft.configuration.voters - {raft.id})
        for peer in peers:
            self._waits[peer][now] = None
        return [Probe(raft.id, peer, raft.term, now) for peer in peers]

    def _suspect(self, subject: Subject, suspects: set[int]) -> None:
        self.subject, self._suspects = subject if suspects else Subject.NOBODY, suspects

    def _assert_invariants(self, raft: Raft) -> None:
        if self.subject is Subject.NOBODY:
            assert not self._suspects
            return
        assert 0 < self._rounds_left <= ROUNDS
        if self.subject is Subject.LEADER:
            assert self._suspects == {self._leader}
        else:
            assert self._suspects
            assert raft.id not in self._suspects

    def _begin_round(self, now: float) -> None:
        self._round_ends = now + ROUND_SECONDS
        self._waits.clear()
        self._heard.clear()

    def _conclude(self, raft: Raft, now: float) -> list[Message]:
        slow = sorted(self._suspects)
        self._suspect(Subject.NOBODY, set())
        if self._leader in slow and (not self._verdicts or self._verdicts[-1][0] != raft.term):
            self._verdicts.append((raft.term, now))
        return [YouAreSlow(raft.id, peer, raft.term) for peer in slow]

    def _is_pausing(self, raft: Raft, now: float) -> bool:
        if len(self._verdicts) < IN_A_ROW or self._verdicts[-1][0] == raft.term:
            return False
        first, last = self._verdicts[0][1], self._verdicts[-1][1]
        return last - first < (IN_A_ROW - 1) * SOON and now - last < PAUSE

    def _slow_peers(self, raft: Raft, now: float, disk_seconds: float) -> set[int]:
        # A probe without a response counts for as long as it has waited.
        means = {
            peer: fmean(now - sent if wait is None else wait for sent, wait in waits.items())
            for peer, waits in self._waits.items()
        }
        needed = majority(len(raft.configuration.voters)) - 1
        of_majority = max([disk_seconds, *sorted(means.values())[:needed]])
        slow = {peer for peer in means if means[peer] > SLOW + FACTOR * of_majority}
        quick = (peer for peer in means if FACTOR * max(means[peer], disk_seconds) < STALL)
        if sum(now - self._stalls[peer] > CLEAN_SECONDS for peer in quick) >= needed:
            began = self._round_ends - ROUND_SECONDS
            slow |= {peer for peer in means if self._stalls[peer] >= began}
        return slow & (self._heard | {self._leader})
