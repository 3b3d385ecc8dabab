"""When proposals go, on virtual time."""

import asyncio

import pytest
import uvloop

from podling.controlplane.replica.proposal_batcher import DELAY_EACH, MAX_DELAY, ProposalBatcher
from podling.tools.simulate.event_loop import VirtualTime


class Line:
    """Proposals in line, which go whenever they may."""

    def __init__(self) -> None:
        self.time = VirtualTime(lambda process, error, text: pytest.fail(f"{text}: {error!r}"))
        self.batcher = ProposalBatcher(self.time.new_loop("replica"), self.look)
        self.queued = 0
        self.in_flight = 0
        self.gone: list[tuple[float, int]] = []
        """(seconds, how many)"""

    def add(self, count: int) -> None:
        self.queued += count
        self.look()

    def committed(self) -> None:
        self.in_flight = 0
        self.look()

    def look(self) -> None:
        way = bool(self.in_flight)
        if self.queued and not self.batcher.hold(self.queued, in_flight=way):
            self.gone.append((round(self.time.now, 6), self.queued))
            self.batcher.submitted(self.queued)
            self.in_flight, self.queued = self.queued, 0

    def later(self) -> None:
        """Until the next that goes."""
        before = len(self.gone)
        self.time.run_until(lambda: len(self.gone) > before, lambda loop: None)


@pytest.fixture
def line() -> Line:
    return Line()


def test_a_single_client_never_waits(line: Line) -> None:
    for _ in range(3):
        line.add(1)
        line.committed()
    assert line.gone == [(0, 1)] * 3


def test_what_comes_while_others_are_on_their_way_goes_behind_them_at_once(line: Line) -> None:
    line.add(1)
    line.add(1)
    line.add(1)
    assert line.gone == [(0, 1)]
    line.committed()
    assert line.gone == [(0, 1), (0, 2)]


def test_a_long_way_is_not_waited_out(line: Line) -> None:
    line.add(1)
    line.add(1)
    line.later()
    assert line.gone == [(0, 1), (MAX_DELAY, 1)]


def test_as_many_as_the_last_time_are_waited_for(line: Line) -> None:
    line.add(8)
    line.committed()
    line.add(5)
    assert line.gone == [(0, 8)]
    line.add(3)
    assert line.gone == [(0, 8), (0, 8)]


def test_those_who_do_not_come_again_are_not_waited_for_long(line: Line) -> None:
    line.add(8)
    line.committed()
    line.add(1)
    line.later()
    assert line.gone == [(0, 8), (8 * DELAY_EACH, 1)]
    line.committed()
    line.add(1)
    assert line.gone[2:] == [(8 * DELAY_EACH, 1)], "one more at the same moment"


def test_a_great_crowd_is_waited_for_no_longer_than_a_long_way(line: Line) -> None:
    line.add(1000)
    line.committed()
    line.add(1)
    line.later()
    assert line.gone == [(0, 1000), (MAX_DELAY, 1)]


def test_those_held_behind_others_may_wait_for_their_like_when_these_are_done(line: Line) -> None:
    line.add(8)
    line.add(2)
    line.committed()
    assert line.gone == [(0, 8)]
    line.add(6)
    assert line.gone == [(0, 8), (0, 8)]


def test_nothing_is_held_after_the_end(line: Line) -> None:
    line.add(1)
    line.add(1)
    line.batcher.stop()
    line.time.new_loop("other").call_later(1, line.gone.append, (1, 0))
    line.later()
    assert line.gone == [(0, 1), (1, 0)]


@pytest.mark.parametrize("last", [2, 5, 9])
def test_the_wait_ends_although_uvloop_rounds_timers_to_milliseconds(last: int) -> None:
    async def held_after_the_timer() -> bool:
        woken = asyncio.Event()
        batcher = ProposalBatcher(asyncio.get_running_loop(), woken.set)
        batcher.submitted(last)
        assert batcher.hold(1, in_flight=False)
        await woken.wait()
        return batcher.hold(1, in_flight=False)

    assert not any(uvloop.run(held_after_the_timer()) for _ in range(5))


def test_the_long_wait_behind_a_batch_becomes_the_short_one_when_that_is_done(line: Line) -> None:
    line.add(8)
    line.add(2)
    line.committed()
    line.later()
    assert line.gone == [(0, 8), (8 * DELAY_EACH, 2)]


@pytest.mark.parametrize(("committed", "seconds"), [(False, 0.005), (True, 0.002)])
def test_later_proposals_do_not_prolong_the_wait(line: Line, committed, seconds) -> None:
    line.add(8)
    if committed:
        line.committed()
    line.add(1)
    line.time.new_loop("client").call_later(0.001, line.add, 1)
    line.later()
    assert line.gone == [(0, 8), (seconds, 2)]
