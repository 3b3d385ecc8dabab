"""Classic mistakes, each as a change of one function's source, with bounds that show it."""

import inspect
import textwrap
from typing import Any, NamedTuple

from podling.controlplane.raft import core, election, membership, read_index, replication
from podling.controlplane.raft.configuration_history import ConfigurationHistory
from podling.controlplane.raft.log import RaftLog
from podling.controlplane.raft.quorum import Configuration
from podling.controlplane.raft.state import Raft


class Mistake(NamedTuple):
    bounds: str
    function: Any
    right: str
    wrong: str = ""

    def plant(self, monkeypatch):
        source = textwrap.dedent(inspect.getsource(self.function))
        assert source.count(self.right) == 1, "the code has changed, so this mistake must too"
        names = dict(self.function.__globals__)
        exec(source.replace(self.right, self.wrong), names)
        monkeypatch.setattr(self.function, "__code__", names[self.function.__name__].__code__)


MISTAKES = {
    # Against the rules of the paper and of the thesis.
    "a follower commits its stale tail": Mistake(
        "forgotten term",
        replication.handle_append_request,
        "commit, index)",
        "commit, raft.log.last_index)",
    ),
    "an earlier term is committed by counting": Mistake(
        "figure 8", replication.maybe_commit, "raft.log.matches(index, raft.term) and "
    ),
    "a member votes twice": Mistake(
        "votes", election.handle_vote_request, "raft.vote == NONE and "
    ),
    "a vote is forgotten in a restart": Mistake(
        "votes", Raft.__init__, "stored.hard_state.vote", "NONE"
    ),
    "a vote is sent before it is written": Mistake(
        "votes", Raft.send, "not message.pre", "message.to == self.id"
    ),
    "a vote is withdrawn on stepping down": Mistake(
        "a voter that campaigns", Raft._enter_term, "term > self.term", "True"
    ),
    "a message of an earlier term counts": Mistake(
        "late votes", core.step, "message.term < raft.term", "False"
    ),
    "a pre-vote counts as a vote": Mistake(
        "pre-votes",
        election.handle_vote_response,
        "response.pre != (raft.role is Role.PRE_CANDIDATE)",
        "False",
    ),
    "the longer log wins": Mistake(
        "figure 7 in batches",
        RaftLog.is_up_to_date,
        "(last_term, last_index) >= (self.last_term, self.last_index)",
        "last_index >= self.last_index",
    ),
    "the previous term is not compared": Mistake(
        "figure 7",
        RaftLog.maybe_append,
        "not self.matches(previous_index, previous_term)",
        "self.term(previous_index) is None",
    ),
    "an append is acknowledged before it is written": Mistake(
        "follower's disk", Raft.send, "not message.rejected", "False"
    ),
    "a snapshot replaces a log that has it": Mistake(
        "snapshot",
        replication.handle_install_snapshot,
        "raft.log.matches(snapshot.index, snapshot.term)",
        "False",
    ),
    "a late snapshot is installed": Mistake(
        "snapshot",
        replication.handle_install_snapshot,
        "if snapshot.index > raft.log.committed:",
        "if raft.log.restore(snapshot):",
    ),
    "a joint configuration ignores the old voters": Mistake(
        "joint", Configuration.halves, "if self.outgoing", "if False"
    ),
    "two changes of members overlap": Mistake(
        "removals", membership._check_free, " or not raft.configuration_committed"
    ),
    "an overwritten configuration stays": Mistake(
        "undone change", ConfigurationHistory.cut, "self._items[-1][0] >= index", "False"
    ),
    "a change comes before the term's first commit": Mistake(
        "rival changes", membership._check_free, "not raft.has_committed_in_term", "False"
    ),
    "a leader counts what it has not written": Mistake(
        "leader's disk",
        replication.maybe_commit,
        "acknowledged)",
        "acknowledged | {raft.id: raft.log.last_index})",
    ),
    "a replaced entry counts as written": Mistake(
        "replaced write",
        RaftLog._forget_stable_from,
        "min(self.in_progress, index - 1)",
        "self.in_progress",
    ),
    # As in etcd's reports 7331 and 20418.
    "a new leader reads at its old commit index": Mistake(
        "new leader's read", read_index.flush, " or not raft.has_committed_in_term"
    ),
    "an old heartbeat confirms a new read": Mistake(
        "old leader's read",
        read_index.handle_heartbeat_response,
        " and response.round == raft.reads.round",
    ),
    # As before the commits bd0a437 and 0f31a01 of HashiCorp's raft.
    "a heartbeat has the leader's commit index": Mistake(
        "figure 7",
        replication.broadcast_heartbeat,
        "min(raft.log.committed, progress.match_index)",
        "raft.log.committed",
    ),
    "a late append cuts the log": Mistake(
        "late appends",
        RaftLog.maybe_append,
        "not self.matches(entry.index, entry.term)",
        "entry.index > self.committed",
    ),
}
