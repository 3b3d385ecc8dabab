import asyncio

from podling.controlplane.replica.errors import NoLeader, ReplicaStopped
from podling.controlplane.replica.reads import Read, Reads


def read(deadline: float = 10.0) -> Read:
    return Read(asyncio.get_running_loop().create_future(), deadline)


async def test_reads_that_come_meanwhile_share_the_next_request() -> None:
    reads, first, second, third = Reads(), read(), read(), read()
    reads.add(first)
    assert reads.next_request(now=0.0) == 1
    reads.add(second)
    reads.add(third)
    assert reads.next_request(now=0.0) == 0

    reads.answered(1, index=5, applied=5)
    assert first.future.result() == 5
    assert reads.next_request(now=0.0) == 2
    reads.answered(2, index=6, applied=5)
    assert not second.future.done()
    reads.applied(6)
    assert (second.future.result(), third.future.result()) == (6, 6)


async def test_a_late_answer_counts_for_those_who_waited_when_it_was_asked_for() -> None:
    reads, early, late = Reads(), read(), read()
    reads.add(early)
    reads.next_request(now=0.0)
    assert reads.sent_before(0.1)
    reads.retry()
    reads.add(late)
    assert reads.next_request(now=1.0) == 2
    reads.answered(1, index=5, applied=5)
    assert early.future.result() == 5
    assert not late.future.done()
    assert not reads.waiting

    reads.answered(2, index=6, applied=6)
    assert late.future.result() == 6
    reads.add(read())
    assert reads.next_request(now=2.0) == 3


async def test_time_up_says_why() -> None:
    reads = Reads()
    waiting, asked, confirmed, later = read(), read(), read(), read(20.0)
    reads.add(confirmed)
    reads.add(later)
    reads.answered(reads.next_request(0.0), index=9, applied=0)
    reads.add(asked)
    reads.next_request(0.0)
    reads.add(waiting)
    reads.expire(10.0)

    for each in (waiting, asked, confirmed):
        assert isinstance(each.future.exception(), NoLeader)
    assert "caught up" in str(confirmed.future.exception())
    reads.applied(9)
    assert later.future.result() == 9


async def test_closing_answers_all_pending_reads() -> None:
    reads, waiting = Reads(), read()
    reads.add(waiting)
    reads.close(ReplicaStopped("bye"))

    assert isinstance(waiting.future.exception(), ReplicaStopped)
    assert not reads.waiting


async def test_an_answer_to_a_request_from_before_a_restart_confirms_nothing() -> None:
    for former in (7, 5000):
        reads, waiting = Reads(numbered_from=1000), read()
        reads.add(waiting)
        request = reads.next_request(now=0.0)
        reads.answered(former, index=5, applied=9)
        assert not waiting.future.done()
        reads.answered(request, index=9, applied=9)
        assert waiting.future.result() == 9


async def test_the_last_read_of_a_request_takes_the_request_with_it() -> None:
    reads = Reads()
    cancelled = read(20)
    early = read()
    for each in (cancelled, early):
        reads.add(each)
    reads.next_request(now=3)
    cancelled.future.cancel()
    reads.expire(9)
    assert (reads.sent_before(3), reads.sent_before(4), reads.waiting) == (False, True, False)
    reads.expire(10)
    assert isinstance(early.future.exception(), NoLeader)
    assert (reads.sent_before(4), reads.waiting) == (False, False)


async def test_a_retry_stays_due_after_a_late_answer_and_a_tick() -> None:
    reads = Reads()
    for _ in range(2):
        reads.add(read())
        reads.next_request(0)
        reads.retry()
    reads.answered(1, index=1, applied=1)
    reads.expire(1)
    assert reads.next_request(1) == 3


async def test_confirmed_reads_finish_by_index_whichever_others_have_ended() -> None:
    reads = Reads()
    at_index = {1: read(), 5: read(20), 2: read(20), 3: read(20)}
    for index, each in at_index.items():
        reads.add(each)
        reads.answered(reads.next_request(0), index, applied=0)
    reads.expire(10)
    at_index[2].future.cancel()
    reads.applied(3)
    reads.close(ReplicaStopped())
    assert at_index[3].future.result() == 3
    assert [type(at_index[n].future.exception()) for n in (1, 5)] == [NoLeader, ReplicaStopped]
