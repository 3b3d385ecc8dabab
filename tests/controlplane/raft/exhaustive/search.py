"""A breadth-first search of all states within some bounds, so the first bad trace is a shortest.

A state is the members' own states, and a set of *items*: all messages ever sent, all facts of the
history, and the events that may still happen. A message stays in the set, and any may arrive next.
That covers loss, repetition and every order.

Two things make this quick. The real code runs once for each state of one member and each event,
whatever the other members' states are. And a state is skipped if an earlier one had the same
members and at least its items, since everything that can follow it can also follow that one.
"""

import contextlib
import functools
import pickle
from collections import defaultdict, deque

from podling.controlplane.raft import describe
from podling.controlplane.raft.messages import Message
from tests.controlplane.raft.exhaustive import safety
from tests.controlplane.raft.exhaustive.machine import WRITE


class Violation(AssertionError):
    """Its message names the property, and has the trace."""


class Search:
    """Sets of items are integers, with a bit for each. A member's state is its number."""

    def __init__(self, bounds):
        self._bounds = bounds
        self._bits = {}
        self._items = {}
        self._inputs = defaultdict(int)
        """For each member's position, the messages and events that are for it."""
        self._events = 0
        self._used = 0
        self._reads = 0
        self._facts = 0
        self._numbers = {}
        self._machines = []
        self._step = functools.cache(self._step)
        self._moves = functools.cache(self._moves)
        self._answers = functools.cache(self._answers)
        self._conflict = functools.cache(self._conflict)

    def check(self):
        """Return the number of states. Raises Violation, with a shortest trace."""
        with contextlib.suppress(Violation):
            return self.run()
        self.run(step_by_step=True)
        raise AssertionError("only the quick search has found a violation")

    def idle_events(self):
        """Return the events that have had no effect in any state, and so have tested nothing."""
        return [self._items[bit] for bit in _bits_of(self._events & ~self._used)]

    def run(self, *, step_by_step=False):
        """Unless it goes step by step, a trace lacks the messages that only got an answer."""
        queue = deque([(*self._start(), None)])
        seen = defaultdict(list)
        count = 0
        while queue:
            members, items, trace = queue.popleft()
            count += 1
            floor = self._last_applied(items) if items & self._reads else 0
            for position, number in enumerate(members):
                inputs = items & self._inputs[position]
                for event, used, after, added, error in self._moves(number, inputs, floor):
                    new = items & ~used | added
                    if after == number and new | items == items and not error:
                        continue
                    step = trace, position + 1, event
                    if error := error or self._conflict(new & self._facts):
                        raise Violation(f"{error}\n{self._bounds}\n{_lines(step)}")
                    following = (*members[:position], after, *members[position + 1 :])
                    self._used |= used
                    new = new if step_by_step else self._answered(following, new)
                    if _add_unless_covered(seen[following], new):
                        queue.append((following, new, step))
        return count

    def _start(self):
        machines, results = self._bounds.start()
        items = self._set(results)
        for number, text in enumerate(self._bounds.events):
            member, _, event = text.partition(" ")
            bit = self._bit((number, event))
            self._inputs[int(member) - 1] |= bit
            self._events |= bit
            self._reads |= bit if event == "reads" else 0
        return tuple(map(self._number, machines)), items | self._events

    def _moves(self, number, inputs, floor):
        """Return each event with the item that it uses up, and with the result of `_step`."""
        moves = [(WRITE, 0, *self._step(number, 0, 0))]
        for bit in _bits_of(inputs):
            own_floor = floor if bit & self._reads else 0
            moves.append(
                (self._items[bit], bit & self._events, *self._step(number, bit, own_floor))
            )
        return moves

    def _answered(self, members, items):
        """Add all that members would send without changing their state, which rules nothing out."""
        before = None
        while items != before:
            before = items
            for position, number in enumerate(members):
                items |= self._answers(number, items & self._inputs[position] & ~self._events)
        return items

    def _answers(self, number, messages):
        found = 0
        for bit in _bits_of(messages):
            after, added, _ = self._step(number, bit, 0)
            found |= added if after == number else 0
        return found

    def _step(self, number, bit, floor):
        """Run the real code, and return the member's new state, the new items, and any error."""
        machine = pickle.loads(self._machines[number])
        event = self._items.get(bit, WRITE)
        if bit & self._events:
            event = f"reads {floor}" if bit & self._reads else event[1]
        try:
            results = machine.step(event)
        except AssertionError as error:
            return number, 0, str(error) or "an assertion of the core"
        if not machine.is_within_bounds:
            return number, 0, ""
        return self._number(machine), self._set(results), ""

    def _conflict(self, bits):
        facts = [self._items[bit] for bit in _bits_of(bits)]
        for one in facts:
            for other in facts:
                if name := safety.violation(one, other):
                    return f"{name}: {one} and {other}"
        return ""

    def _last_applied(self, items):
        facts = map(self._items.get, _bits_of(items & self._facts))
        return max((each.index for each in facts if isinstance(each, safety.Applied)), default=0)

    def _number(self, machine):
        frozen = machine.frozen()
        if frozen not in self._numbers:
            self._numbers[frozen] = len(self._machines)
            self._machines.append(frozen)
        return self._numbers[frozen]

    def _set(self, results):
        bits = 0
        for each in results:
            if not isinstance(each, Message):
                self._facts |= self._bit(each)
            elif self._bounds.carries(each):
                self._inputs[each.to - 1] |= self._bit(each)
            bits |= self._bits.get(each, 0)
        return bits

    def _bit(self, item):
        bit = self._bits.setdefault(item, 1 << len(self._bits))
        self._items[bit] = item
        return bit


def _add_unless_covered(known, items):
    for each in known:
        if each | items == each:
            return False
    known[:] = [items, *(each for each in known if each | items != items)]
    return True


def _bits_of(items):
    while items:
        yield (bit := items & -items)
        items ^= bit


def _lines(trace):
    lines = []
    while trace:
        trace, member, event = trace
        if isinstance(event, Message):
            event = f"receives {describe.message(event)}"
        lines.insert(0, f"member {member} {event if isinstance(event, str) else event[1]}")
    return "\n".join(f"{number:3}. {line}" for number, line in enumerate(lines, 1))
