"""What the leader believes of a follower's log, whichever responses come late or twice."""

import pytest

from podling.controlplane.raft.progress import Progress, State, Window


def probing(next_index=11, match_index=0):
    progress = Progress(next_index, Window(3, 100), match_index)
    progress.sent(next_index, 10)
    return progress


def replicating():
    """It has acknowledged entry 5, and entries up to 7 and up to 9 are on their way."""
    progress = probing(5)
    progress.acknowledge(5)
    progress.sent(7, 10)
    progress.sent(9, 20)
    return progress


def receiving_snapshot():
    progress = replicating()
    progress.become_snapshot(20)
    return progress


def position(progress):
    return progress.state, progress.match_index, progress.next_index, progress.paused


@pytest.mark.parametrize(
    ("sizes", "is_full"), [([1, 1], False), ([1, 1, 1], True), ([50, 49], False), ([50, 50], True)]
)
def test_a_window_is_limited_by_count_and_by_bytes(sizes, is_full):
    window = Window(3, 100)
    for index, size in enumerate(sizes):
        window.add(index, size)
    assert window.full == is_full


def test_a_window_frees_only_what_is_acknowledged_or_else_its_oldest_message():
    window = Window(9, 9999)
    for index, size in (2, 1), (4, 10), (6, 100), (8, 1000):
        window.add(index, size)
    window.free_to(5)
    assert (len(window), window.size) == (2, 1100)
    window.free_first()
    assert (len(window), window.size) == (1, 1000)
    window.clear()
    window.free_first()
    assert (len(window), window.size) == (0, 0)


def test_a_probe_waits_for_its_answer_and_then_entries_flow():
    progress = probing()
    assert position(progress) == (State.PROBE, 0, 11, True)
    assert progress.acknowledge(11)
    assert position(progress) == (State.REPLICATE, 11, 12, False)


def test_an_answer_that_is_no_news_still_ends_a_probe():
    progress = probing(6, match_index=5)
    assert not progress.acknowledge(5)
    assert position(progress) == (State.REPLICATE, 5, 6, False)


def test_a_late_acknowledgment_takes_nothing_back():
    progress = replicating()
    assert progress.acknowledge(7)
    assert not progress.acknowledge(6)
    assert position(progress) == (State.REPLICATE, 7, 10, False)
    assert progress.window.size == 20


@pytest.mark.parametrize(("hint", "next_index"), [(6, 7), (10, 10), (1, 4)])
def test_a_rejected_probe_goes_back_to_the_hint_but_not_into_what_matches(hint, next_index):
    progress = probing(match_index=3)
    assert progress.reject(10, hint)
    assert position(progress) == (State.PROBE, 3, next_index, False)


def test_a_rejection_while_entries_flow_probes_after_what_matches():
    progress = replicating()
    assert progress.reject(7, 2)
    assert position(progress) == (State.PROBE, 5, 6, False)
    assert not progress.window


@pytest.mark.parametrize(
    ("make", "rejected"), [(probing, 9), (probing, 11), (replicating, 5), (receiving_snapshot, 9)]
)
def test_a_late_rejection_changes_nothing(make, rejected):
    progress = make()
    assert not progress.reject(rejected, 1)
    assert progress == make()


def test_only_an_acknowledgment_of_the_whole_snapshot_ends_its_transfer():
    progress = receiving_snapshot()
    progress.acknowledge(19)
    assert (progress.state, progress.paused) == (State.SNAPSHOT, True)
    progress.acknowledge(20)
    assert position(progress) == (State.REPLICATE, 20, 21, False)


@pytest.mark.parametrize(("is_received", "next_index"), [(True, 21), (False, 6)])
def test_after_a_transfer_the_leader_waits_and_counts_nothing_as_stored(is_received, next_index):
    progress = receiving_snapshot()
    progress.snapshot_ended(is_received)
    assert position(progress) == (State.PROBE, 5, next_index, True)


def test_the_end_of_a_transfer_that_was_acknowledged_already_changes_nothing():
    progress = replicating()
    progress.snapshot_ended(True)
    assert progress == replicating()
