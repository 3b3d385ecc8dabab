"""Merges the replicas' Raft reports into one state, and describes its changes. Pure."""

import itertools
import math
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from podling.cluster.state import faults
from podling.cluster.state.cluster_file import member_of, store_of
from podling.cluster.state.faults import Fault
from podling.tools.ui.views.cluster import fault_labels
from podling.tools.ui.views.cluster.log_writes import LogWrites, is_routine

Json = dict[str, Any]

SILENT_SECONDS: Final = 2.0
"""A replica whose last report is older than this does not respond."""
ELECTION_SECONDS: Final = 8.0
"""If no election succeeds in this time, the replicas cannot reach each other."""
GAP_SECONDS: Final = 3.0
"""If the last look is older than this, the time of a change since then is not known."""
STORY_MAX: Final = 50
MESSAGES_MAX: Final = 256


class Consensus:
    """What is known of Raft. Each `now` is in seconds since the Unix epoch."""

    def __init__(self, traced: Iterable[str]) -> None:
        """`traced` are the replicas from which reports are expected."""
        self._traced = frozenset(traced)
        self._reports: dict[str, Json] = {}
        self._heard: dict[str, float] = {}
        self._faults: Sequence[Fault] = ()
        self._duties: Mapping[str, str] = {}
        self._serials = itertools.count(1)
        self._story: list[tuple[float, Json]] = []
        """Newest first, each line with its time, or else with the time at which it was told."""
        self._faults_noted = self._quorum_noted = -math.inf
        self._messages: deque[Json] = deque(maxlen=MESSAGES_MAX)
        self._writes = LogWrites()
        self._leader_term = 0
        self._voters: frozenset[str] = frozenset()
        self._campaigns: dict[str, tuple[str, int]] = {}
        self._led = 0.0
        """When a leader was last known."""
        self._quorum = ""

    @property
    def has_reports(self) -> bool:
        return bool(self._reports)

    def begin(self, now: float) -> None:
        """Start to watch, perhaps after a gap in which anything may have happened."""
        self._led = now
        self._heard = dict.fromkeys(self._traced, now)
        self._reports.clear()
        self._messages.clear()

    def tell(self, tone: str, text: str, now: float) -> None:
        self._tell_at(now, tone, text, now)

    def _tell_at(self, at: float | None, tone: str, text: str, now: float) -> None:
        """Add a line about something that happened at the time `at`, or at an unknown one."""
        line = {"id": next(self._serials), "at": at, "tone": tone, "text": text}
        lines = [(now if at is None else at, line), *self._story]
        self._story = sorted(lines, key=lambda each: -each[0])[:STORY_MAX]

    def reported(self, report: Json, now: float) -> None:
        name, before = report["name"], self._reports.get(report["name"])
        was_away = before is not None and not self._responds(name, now)
        self._tell_voters(report, now)
        self._reports[name], self._heard[name] = report, now
        self._writes.note(report["log"])
        if was_away:
            self.tell("good", f"{name} is back.", now)
        for state in (*report["changes"], report):
            self._tell_change(name, before, state, now)
            before = state
        for each in report["messages"]:
            ends = name, each["peer"]
            if each["direction"] == "received":
                if each["peer"] in self._traced:  # That replica reports its own messages.
                    continue
                ends = ends[::-1]
            self._messages.append(
                each | {"id": next(self._serials), "from": ends[0], "to": ends[1]}
            )

    def lost(self, name: str) -> None:
        """Note that the trace of a replica broke."""
        self._heard.pop(name, None)

    def note_replicas(self, traced: Iterable[str], now: float) -> None:
        """Follow a change of the cluster's size."""
        before, self._traced = self._traced, frozenset(traced)
        for name in sorted(self._traced - before):
            self._heard[name] = now
            self.tell("busy", f"{name} joins, and copies the log before it may vote.", now)
        for name in sorted(before - self._traced):
            self._reports.pop(name, None)
            self._heard.pop(name, None)
            self.tell("busy", f"{name} has left the cluster.", now)

    def note_faults(self, in_force: Sequence[Fault], now: float) -> None:
        """A fault records when it began. Its end has a time only if it was seen to happen."""
        ended = now if now - self._faults_noted < GAP_SECONDS else None
        healed = {each.target for each in self._faults} - {each.target for each in in_force}
        for name in sorted(healed):
            self._tell_at(ended, "good", fault_labels.ending(name), now)
        for fault in in_force:
            if fault not in self._faults:
                self._tell_at(fault.since or None, "bad", fault_labels.sentence(fault), now)
        self._faults, self._faults_noted = in_force, now

    def note_duties(self, holders: Mapping[str, str], now: float) -> None:
        """Record `holders`, the leading replicas of the scheduler and of the controllers."""
        for duty, holder in holders.items():
            if holder and self._duties.get(duty, holder) != holder:
                self.tell("busy", f"{holder} took over the {duty}.", now)
        self._duties = holders

    def picture(self, after: int, now: float) -> Json:
        """Return all that the page draws, with the messages whose IDs are above `after`."""
        newest = max(self._reports.values(), key=lambda each: each["log"]["last"], default=None)
        voters = newest["voters"] if newest else sorted(self._traced)
        names = sorted({*voters, *self._traced, *self._reports})
        leader = self._leader(now)
        return {
            "quorum": self._availability(voters, leader, now),
            "replicas": [self._replica(name, leader, now) for name in names],
            "links": [self._link(*ends) for ends in itertools.combinations(names, 2)],
            "messages": [
                each
                | {"lost": self._is_halted(each["to"]) or self._is_cut(each["from"], each["to"])}
                for each in self._messages
                if each["id"] > after
            ],
            "writes": self._writes.newest_first(),
            "story": [line for _, line in self._story],
        }

    def _tell_voters(self, report: Json, now: float) -> None:
        """Only a leader's word counts, because a follower may still be reading old entries."""
        if report["role"] != "leader":
            return
        before, self._voters = self._voters, frozenset(report["voters"])
        majority = f"A majority is now {len(self._voters) // 2 + 1} of {len(self._voters)}."
        for name in sorted(before ^ self._voters) if before else ():
            change = "has become a voter" if name in self._voters else "no longer votes"
            self.tell("good", f"{name} {change}. {majority}", now)

    def _tell_change(self, name: str, before: Json | None, state: Json, now: float) -> None:
        role, term = state["role"], state["term"]
        if role == "leader" and term > self._leader_term:
            self._leader_term = term
            did = "won the election of term" if before else "leads in term"
            self._tell_at(now if before else None, "good", f"{name} {did} {term}.", now)
        elif role != "leader" and before and before["role"] == "leader":
            why = (
                "it learned of a later term" if term > before["term"] else "no majority answers it"
            )
            self.tell("warning", f"{name} stepped down: {why}.", now)
        if role.endswith("candidate") and self._campaigns.get(name) != (role, term):
            self._campaigns[name] = role, term
            text = f"{name} asks for votes in term {term}."
            if role == "pre-candidate":
                text = f"{name} hears no leader, and asks whether it could win."
            self.tell("busy", text, now)
        elif state["leader"]:
            self._campaigns.pop(name, None)

    def _responds(self, name: str, now: float) -> bool:
        return name in self._heard and now - self._heard[name] < SILENT_SECONDS

    def _is_halted(self, name: str) -> bool:
        """Return whether its store is known to be killed or paused."""
        halts = (each for each in self._faults if each.kind in (faults.KILL, faults.PAUSE))
        return any(store_of(name) in each.processes for each in halts)

    def _is_cut(self, source: str, destination: str) -> bool:
        effect = faults.effect(self._faults, source, destination)
        return effect is not None and effect[1] >= 1

    def _live(self, now: float) -> dict[str, Json]:
        return {
            name: report
            for name, report in self._reports.items()
            if self._responds(name, now) and not self._is_halted(name)
        }

    def _leader(self, now: float) -> str:
        """Return the leader of the latest term, unless it is known to lead no more."""
        live = self._live(now)
        for report in sorted(live.values(), key=lambda each: -each["term"]):
            name: str = report["leader"]
            if name and not self._is_halted(name) and live.get(name, report)["leader"] == name:
                return name
        return ""

    def _availability(self, voters: Sequence[str], leader: str, now: float) -> Json:
        """Determine whether the cluster can write, and announce it if that has changed."""
        live, majority = self._live(now), len(voters) // 2 + 1
        able = [name for name in voters if not self._is_halted(name)]
        if not leader:
            able = [n for n in able if self._responds(n, now) or n not in self._traced]
        together = max(
            (sum(not (self._is_cut(a, b) or self._is_cut(b, a)) for b in able) for a in able),
            default=0,
        )
        if leader or not live:
            self._led = now
        if not live and not any(map(self._is_halted, voters)):
            is_early = not self._reports and any(self._responds(n, now) for n in self._traced)
            state = "connecting" if is_early or not (self._traced or self._reports) else "down"
        elif together < majority or now - self._led > ELECTION_SECONDS:
            state = "lost"
        else:
            state = "held" if leader else "electing"
        at = now if now - self._quorum_noted < GAP_SECONDS else None
        if state == "lost" != self._quorum:
            self._tell_at(at, "bad", "The quorum is lost: nothing can be written.", now)
        elif state == "held" and self._quorum == "lost":
            self._tell_at(at, "good", "The quorum is back: writes are committed again.", now)
        if state in ("lost", "held"):
            self._quorum = state
        if state in ("lost", "held") or at is not None:
            self._quorum_noted = now
        return {"state": state, "leader": leader, "voters": len(voters), "majority": majority}

    def _replica(self, name: str, leader: str, now: float) -> Json:
        report, live = self._reports.get(name, {}), self._live(now)
        hurt = fault_labels.of(name, self._faults)
        if name in live:
            is_learner = report["role"] == "follower" and name not in report["voters"]
            role = "learner" if is_learner else report["role"]
        elif halt := {fault_labels.KILLED, fault_labels.PAUSED}.intersection(hurt):
            role = min(halt).lower()
        elif name in self._traced and not self._responds(name, now):
            role = "silent"
        else:
            role = "unknown"
        # A dead replica's Lease stays until another takes it.
        duties = {} if fault_labels.KILLED in hurt else self._duties
        return {
            "name": name,
            "role": role,
            "term": report.get("term"),
            "log": _with_marks(report["log"]) if report else None,
            "progress": live.get(leader, {}).get("followers", {}).get(name),
            "faults": hurt,
            "duties": [d for d, holder in duties.items() if member_of(holder) == name],
        }

    def _link(self, one: str, other: str) -> Json:
        ways = (faults.effect(self._faults, one, other), faults.effect(self._faults, other, one))
        cuts = self._is_cut(one, other) + self._is_cut(other, one)
        delay = max((way[0] for way in ways if way), default=0.0)
        state, label = "whole", ""
        if cuts:
            state, label = "cut", "cut" if cuts > 1 else "cut one way"
        elif any(ways):
            state, label = "slow", f"+{delay * 1000:g} ms" if delay else "lossy"
        return {"ends": [one, other], "state": state, "label": label}


def _with_marks(log: Json) -> Json:
    """Add a mark to each entry at the end of a log that is not a routine heartbeat."""
    return log | {"notable": [not is_routine(each) for each in log.get("subjects", ())]}
