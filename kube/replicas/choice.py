"""Decides which API servers work, and which of them a process uses. Pure.

No timeout can tell a broken server from an election, a lost quorum or a busy machine, in which its
clients would be no better off elsewhere. So a server is judged only by comparison with the others:

    trusted --asked--> overdue --another answers--> overtaken --> avoided --> abandoned
       ^                                                                          |
       +---------------------------- it answers ----------------------------------+

The others are asked only while one is overdue. A server is avoided once another has kept answering
for `patience` seconds, and the process then moves its own connections. It is abandoned after
`tolerance` seconds, and the connections that the process relays for others are then reset too.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

#: The address and the HTTPS port of an API server.
Server = tuple[str, int]

GUEST_PERIODS = 3
"""A server that is not a replica is forgotten if nobody has had it checked for so many periods."""


@dataclass(frozen=True, slots=True)
class Pace:
    """The times of a `ReplicaChoice`, in seconds."""

    quiet: float
    """How long the chosen server may go without showing that it works, before it is asked."""
    patience: float
    """How long an answer may take until the others are asked too, and the pause between probes."""
    tolerance: float = 3.5
    """How long relayed connections stay with an overtaken server. A reset also ends `exec`."""
    period: float = 2.0
    """The pause between the probes for an abandoned server."""

    @classmethod
    def of_node(cls, grace: float, renew_interval: float, patience_max: float = 0.75) -> Self:
        """Return a pace at which a node moves and renews its lease in two thirds of `grace`.

        Four steps share the time after a renewal is due: waiting for it, asking the server,
        comparing it with the others, and renewing elsewhere. A long grace period is not used up,
        because the node's watches are silent in the meantime.
        """
        patience = min((2 / 3 * grace - renew_interval) / 4, patience_max)
        return cls(min(renew_interval, 1.0) + patience, patience)


@dataclass(slots=True)
class _Record:
    """What is known about a server. An infinite time stands for what is not the case."""

    proven_at: float = -math.inf
    """When the latest request was sent that showed it to work."""
    is_wanted: bool = False
    """Whether somebody has asked for a probe that is not sent yet."""
    asked_at: float = math.inf
    """When the probe that is under way was sent."""
    answered_at: float = -math.inf
    ready_since: float = math.inf
    refused_at: float = -math.inf
    overdue_at: float = math.inf
    overtaken_at: float = math.inf
    behind: float = 0.0
    """For how long another server has kept answering while this one has not."""
    is_avoided: bool = False
    forget_at: float = math.inf

    @property
    def is_ready(self) -> bool:
        return self.ready_since < math.inf


class ReplicaChoice:
    """One process's view of the API servers. `current` is always one of the replicas."""

    def __init__(self, replicas: Sequence[Server], pace: Pace) -> None:
        """`replicas` are in the order of preference."""
        self._pace = pace
        self.replicas = tuple(replicas)
        self._records = {each: _Record() for each in replicas}
        self.current = replicas[0]

    def set_replicas(self, replicas: Sequence[Server]) -> None:
        """Take note of replicas that have joined or were removed. The last ones are kept."""
        if not replicas:
            return
        self.replicas = tuple(replicas)
        self._records = {each: self._records.get(each) or _Record() for each in replicas}
        for record in self._records.values():
            record.forget_at = math.inf
        if self.current not in replicas:
            self.current = self.ranked()[0]

    def ranked(self) -> list[Server]:
        """Return the replicas, with the most promising first."""

        def rank(server: Server) -> tuple[float, bool, bool]:
            record = self._records[server]
            return record.refused_at, record.is_avoided, not record.is_ready

        return sorted(self.replicas, key=rank)

    def avoided(self) -> set[Server]:
        """Return the servers that should get no new connection, because a better one exists."""
        if not any(each.is_ready and not each.is_avoided for each in self._records.values()):
            return set()
        return {server for server, record in self._records.items() if record.is_avoided}

    def abandoned(self) -> set[Server]:
        """Return the servers whose open connections should be reset."""
        limit = self._pace.tolerance
        return {each for each in self.avoided() if self._records[each].behind >= limit}

    def check(self, server: Server, now: float) -> None:
        """Have a server probed soon. It may be one that only pods know, which is never chosen."""
        record = self._records.setdefault(server, _Record())
        record.is_wanted = True
        if server not in self.replicas:
            record.forget_at = now + GUEST_PERIODS * self._pace.period

    def worked(self, server: Server, sent_at: float, now: float) -> None:
        """Take note of a request that needed a quorum and succeeded, which saves a probe."""
        if server in self._records and now - sent_at < self._pace.quiet:
            self._trust(self._records[server], sent_at, now)

    def refused(self, server: Server, now: float) -> None:
        """Take note of a refused connection. Nothing is lost by leaving that server at once."""
        if record := self._records.get(server):
            record.refused_at = now
            self._doubt(record, now)
        if server == self.current:
            self.current = next((each for each in self.ranked() if each != server), server)

    def answered(self, server: Server, is_ready: bool, now: float) -> None:
        """Take the result of a probe."""
        record = self._records.get(server)
        if record is None or record.asked_at == math.inf:  # It was forgotten in the meantime.
            return
        if is_ready:
            self._trust(record, record.asked_at, now)
            self._overtake(server, now)
        else:
            self._doubt(record, now)
        record.asked_at = math.inf
        record.answered_at = now

    def take_probes(self, now: float) -> list[Server]:
        """Return the servers to probe now. Each result must be passed to `answered`."""
        self._records = {key: each for key, each in self._records.items() if now < each.forget_at}
        servers = [each for each in self._records if self._due(each) <= now]
        for server in servers:
            record = self._records[server]
            record.is_wanted = False
            record.asked_at = now
            record.overdue_at = min(record.overdue_at, now + self._pace.patience)
        return servers

    def next_probe(self) -> float:
        """Return when `take_probes` has more to return, unless something else happens first."""
        return min(map(self._due, self._records))

    def _due(self, server: Server) -> float:
        pace = self._pace
        record = self._records[server]
        if record.asked_at < math.inf:
            return math.inf
        soonest = record.answered_at + pace.patience
        times = []
        for each in self._records.values():
            pause = pace.patience if each.behind < pace.tolerance else pace.period
            times.append(max(each.overdue_at, record.answered_at + pause))
        if record.is_wanted:
            times.append(soonest)
        if record.is_avoided:
            times.append(record.answered_at + pace.period)
        if server == self.current:
            times.append(max(record.proven_at + pace.quiet, soonest))
        return min(times)

    def _trust(self, record: _Record, sent_at: float, now: float) -> None:
        record.proven_at = max(record.proven_at, sent_at)
        record.ready_since = min(record.ready_since, now)
        record.refused_at = -math.inf
        record.overdue_at = math.inf
        record.overtaken_at = math.inf
        record.behind = 0.0
        # If a late answer were enough, a slow server would come and go.
        if now - sent_at <= 2 * self._pace.patience:
            record.is_avoided = False

    def _doubt(self, record: _Record, now: float) -> None:
        record.ready_since = math.inf
        record.overdue_at = min(record.overdue_at, now)

    def _overtake(self, winner: Server, now: float) -> None:
        """Count a ready server's answer against those that were overdue when it was asked.

        It takes a second answer to leave one, to a probe that was sent after the first had arrived.
        So it does not matter which server is first after an election or a stall of this process.
        """
        probed = self._records[winner]
        for server, record in self._records.items():
            if record.overdue_at > probed.asked_at:
                continue
            record.overtaken_at = min(record.overtaken_at, now)
            since = max(record.overtaken_at, probed.ready_since)
            record.behind = max(record.behind, probed.asked_at - since)
            if probed.asked_at >= since + self._pace.patience:
                record.is_avoided = True
                if server == self.current and winner in self.replicas:
                    self.current = winner
