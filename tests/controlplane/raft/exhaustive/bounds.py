"""Where each check starts, and what may happen in it besides the arrival of messages."""

from dataclasses import dataclass, replace

from podling.controlplane.raft.config import Config
from podling.controlplane.raft.messages import Entry, EntryKind, HardState, Message, SnapshotMeta
from podling.controlplane.raft.quorum import Configuration
from tests.controlplane.raft.exhaustive.machine import WRITE, Machine
from tests.controlplane.raft.member import Durable


@dataclass(frozen=True)
class Bounds:
    may: str
    """Events, each of which happens at most once, at any moment."""
    after: str = ""
    """What has happened before. In `12 talk`, members 1 and 2 exchange messages until they rest.
    In `2 hears`, member 2 gets its oldest message.
    """
    logs: tuple[str, ...] = ("", "", "")
    """The terms of each member's entries before that."""
    voters: str = "123"
    slow: str = ""
    """The members whose disks are slow."""
    cut: str = ""
    """Pairs of members between which all further messages are lost."""
    append_bytes: int = 1
    """By default, a message has one entry."""

    @property
    def events(self):
        return self.may.split(", ")

    def carries(self, message):
        return {str(message.sender), str(message.to)} not in map(set, self.cut.split())

    def start(self):
        """Return the members, with the facts so far and the messages that are on their way."""
        machines = [self._machine(number, log) for number, log in enumerate(self.logs, 1)]
        results = [result for each in machines for result in each.step(WRITE)]
        for text in filter(None, self.after.split(", ")):
            who, _, event = text.partition(" ")
            if event == "talk":
                _talk({int(each): machines[int(each) - 1] for each in who}, results)
            elif event == "hears":
                message = next(e for e in results if isinstance(e, Message) and e.to == int(who))
                results += machines[message.to - 1].step(message)
            else:
                results += machines[int(who) - 1].step(event)
        return machines, results

    def _machine(self, number, log):
        voters = frozenset(map(int, self.voters))
        members = Configuration(voters) if number in voters else Configuration()
        entries = [Entry(n, int(term), EntryKind.NOOP, b"") for n, term in enumerate(log, 1)]
        term = int(max("".join(self.logs), default=0))
        disk = Durable(SnapshotMeta(configuration=members), HardState(term), entries)
        config = Config(number, heartbeat_ticks=1, max_append_bytes=self.append_bytes)
        return Machine(config, disk, is_slow=str(number) in self.slow)


def _talk(machines, results):
    while True:
        for machine in machines.values():
            while machine.writes:
                results += machine.step(WRITE)
        messages = (each for each in results if isinstance(each, Message))
        message = next((e for e in messages if {e.sender, e.to} <= machines.keys()), None)
        if message is None:
            return
        results.remove(message)
        results += machines[message.to].step(message)


LED = "1 campaigns, 123 talk"
FIGURE_7 = ("114", "11", "1122")
FIGURE_8 = ("12", "1", "13")

SMALL = {
    "votes": Bounds("1 campaigns, 2 campaigns, 3 restarts", slow="3", cut="12"),
    "a voter that campaigns": Bounds(
        "2 campaigns, 3 pre-campaigns, 3 restarts",
        "1 campaigns, 3 hears, 1 hears, 1 ticks",
        cut="12",
    ),
    "pre-votes": Bounds("1 pre-campaigns, 2 pre-campaigns", slow="1", cut="12"),
    "late votes": Bounds("1 campaigns, 1 campaigns, 2 campaigns, 2 campaigns", cut="12"),
    "figure 7": Bounds("1 campaigns, 1 ticks", logs=FIGURE_7),
    "figure 7 in batches": Bounds(
        "1 campaigns, 3 campaigns, 3 campaigns", logs=FIGURE_7, append_bytes=99, cut="13"
    ),
    "figure 8": Bounds("1 campaigns, 3 campaigns", "3 campaigns, 3 restarts", FIGURE_8, cut="13"),
    "follower's disk": Bounds("1 proposes a, 2 restarts, 3 campaigns", LED, slow="2", cut="13"),
    "leader's disk": Bounds("1 proposes a, 1 restarts, 3 campaigns", LED, slow="1", cut="23"),
    "late appends": Bounds("1 proposes a, 1 proposes b, 2 campaigns", LED, cut="13"),
    # Member 3 rejects an append, forgets that leader's term, and takes the old leader's entries.
    "forgotten term": Bounds(
        "3 restarts",
        f"{LED}, 1 proposes a, 12 talk, 1 proposes b, 1 restarts, 2 campaigns, 12 talk",
        slow="13",
    ),
    "snapshot": Bounds(
        "1 compacts, 1 reconnects to 3, 2 campaigns",
        f"{LED}, 1 proposes a, 1 proposes b, 2 hears, 1 hears",
        cut="12",
    ),
    "old leader's read": Bounds("1 reads, 1 reads, 2 campaigns", LED, cut="12"),
    "new leader's read": Bounds("1 proposes a, 2 campaigns, 2 reads", LED, cut="13 23"),
    "follower's read": Bounds("1 proposes a, 3 reads", LED),
    "removals": Bounds("1 reconfigures to 1 2, 1 reconfigures to 1, 3 campaigns", LED, cut="13"),
    "joint": Bounds("1 reconfigures to 1, 3 campaigns", LED),
    "growth": Bounds(
        "1 reconfigures to 1 2, 1 restarts, 1 campaigns, 2 campaigns", LED, voters="1", slow="1"
    ),
    "replaced write": Bounds(
        "1 campaigns, 3 restarts, 3 campaigns", logs=("12", "1", "11"), slow="3", cut="12"
    ),
    "undone change": Bounds(
        "1 campaigns, 2 proposes a",
        f"{LED}, 1 reconfigures to 1 2 3 4, 2 campaigns, 23 talk",
        ("",) * 4,
        cut="13",
    ),
    # With fewer than four members, the majorities of two such changes would overlap.
    "rival changes": Bounds(
        "2 reconfigures to 2 3 4, 1 campaigns, 1 campaigns",
        "1 campaigns, 1234 talk, 1 reconfigures to 1 3 4, 1 restarts, 2 campaigns",
        ("",) * 4,
        "1234",
        cut="12 13 34",
    ),
    "transfer": Bounds("1 transfers to 2, 1 proposes a", LED),
    "two candidates": Bounds("1 campaigns, 2 campaigns, 3 restarts"),
    "two pre-candidates": Bounds("1 pre-campaigns, 2 pre-campaigns"),
    "a failover": Bounds("1 proposes a, 2 campaigns", LED),
    "the leader's removal": Bounds("1 reconfigures to 2 3, 1 proposes a, 3 campaigns", LED),
}
LARGE = {
    "two candidates and a slow disk": Bounds("1 campaigns, 2 campaigns, 3 restarts", slow="3"),
    "figure 7 with a restart": Bounds(
        "1 campaigns, 1 ticks, 1 compacts, 3 restarts", logs=FIGURE_7
    ),
    "figure 8 with all links": replace(SMALL["figure 8"], cut=""),
    "a failover with reads": Bounds("1 proposes a, 2 campaigns, 2 reads", LED),
    "a failover with slow disks": Bounds("1 proposes a, 1 restarts, 2 campaigns", LED, slow="12"),
    "a snapshot with all links": replace(SMALL["snapshot"], cut=""),
}
