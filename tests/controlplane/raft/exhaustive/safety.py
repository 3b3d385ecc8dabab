"""Four of the paper's safety properties (figure 3), as pairs of facts that exclude each other.

A fact stays in a state's history, so it is also held against members that have crashed since. The
fifth property and fresh reads concern one member, and `machine` checks them.
"""

from dataclasses import dataclass

from podling.controlplane.raft.messages import Entry


@dataclass(frozen=True)
class Elected:
    member: int
    term: int
    first_index: int
    terms: tuple[int, ...]
    """Those of its log's entries, when it won."""

    def lacks(self, index, term):
        position = index - self.first_index
        return position >= 0 and self.terms[position : position + 1] != (term,)


@dataclass(frozen=True)
class Logged:
    entry: Entry
    previous_term: int


@dataclass(frozen=True)
class Applied:
    index: int
    term: int
    during: int
    """The member's own term at that time. The entry was committed in that term or before."""


def violation(one, other):
    """Return the property that two facts violate, if any. Both orders have to be tried."""
    match one, other:
        case Elected(), Elected() if one.term == other.term and one != other:
            return "election safety"
        case Logged(), Logged() if one.entry[:2] == other.entry[:2] and one != other:
            return "log matching"
        case Applied(), Elected() if one.during < other.term and other.lacks(one.index, one.term):
            return "leader completeness"
        case Applied(), Applied() if one.index == other.index and one.term != other.term:
            return "state machine safety"
    return None
