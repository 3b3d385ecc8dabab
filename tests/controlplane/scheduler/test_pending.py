import pytest

from podling.controlplane.scheduler.pending import FOREVER, PendingConfig, PendingPods, Place

CONFIG = PendingConfig(backoff_first=1, backoff_cap=4, flush_after=100)


@pytest.fixture
def pending() -> PendingPods:
    return PendingPods(CONFIG)


def add(pending: PendingPods, *keys: str) -> None:
    for key in keys:
        pending.add(key, 0, now=0)


def test_priority_goes_first_and_then_who_came_first(pending: PendingPods) -> None:
    for key, priority in (("a", 0), ("b", 10), ("c", 0), ("d", 10)):
        pending.add(key, priority, now=0)
    assert [pending.pop() for _ in range(5)] == ["b", "d", "a", "c", None]


def test_a_changed_priority_counts(pending: PendingPods) -> None:
    add(pending, "a", "b")
    pending.add("b", 5, now=0)
    assert [pending.pop() for _ in range(3)] == ["b", "a", None]


def test_what_was_removed_is_not_handed_out(pending: PendingPods) -> None:
    add(pending, "a", "b")
    pending.remove("a")
    assert [pending.pop(), pending.pop()] == ["b", None]
    pending.remove("b")
    pending.unfit("b", now=0)
    assert len(pending) == 0


def test_an_unfit_pod_waits_for_a_change_and_for_its_back_off(pending: PendingPods) -> None:
    add(pending, "a")
    pending.pop()
    pending.unfit("a", now=10)
    pending.advance(50)
    assert pending.pop() is None
    pending.wake(now=50)
    assert pending.pop() == "a"
    pending.unfit("a", now=50)
    pending.wake(now=50.5)
    assert pending.place("a") is Place.BACKOFF
    assert pending.next_due() == 51
    pending.advance(50.9)
    assert pending.pop() is None
    pending.advance(51)
    assert pending.pop() == "a"


def test_the_back_off_doubles_up_to_its_cap(pending: PendingPods) -> None:
    add(pending, "a")
    delays = []
    for attempt in range(5):
        now = attempt * 10.0
        assert pending.pop() == "a"
        pending.failed("a", now)
        delays.append(pending.next_due() - now)
        pending.advance(now + 10)
    assert delays == [1, 2, 4, 4, 4]


def test_a_change_while_it_was_decided_is_not_missed(pending: PendingPods) -> None:
    add(pending, "a")
    pending.pop()
    pending.wake(now=0)
    pending.unfit("a", now=0)
    assert pending.place("a") is Place.BACKOFF


def test_a_change_of_the_pod_itself_while_it_was_decided_is_not_missed(
    pending: PendingPods,
) -> None:
    add(pending, "a")
    pending.pop()
    pending.add("a", 0, now=0)
    pending.unfit("a", now=0)
    assert pending.place("a") is Place.BACKOFF


def test_a_change_of_an_unfit_pod_wakes_it_alone(pending: PendingPods) -> None:
    add(pending, "a", "b")
    for key in ("a", "b"):
        pending.pop()
        pending.unfit(key, now=0)
    pending.add("b", 0, now=5)
    assert [pending.pop(), pending.pop()] == ["b", None]
    assert pending.place("a") is Place.UNSCHEDULABLE


def test_after_a_long_time_it_is_tried_for_no_reason(pending: PendingPods) -> None:
    add(pending, "a")
    pending.pop()
    pending.unfit("a", now=0)
    assert pending.next_due() == 100
    pending.advance(100)
    assert pending.pop() == "a"


def test_nothing_is_due_for_those_who_do_not_wait_for_time(pending: PendingPods) -> None:
    assert pending.next_due() == FOREVER
    add(pending, "a")
    assert pending.next_due() == FOREVER


def test_the_back_off_of_an_unfit_pod_grows_only_in_a_long_queue(pending: PendingPods) -> None:
    add(pending, *map(str, range(500)))
    for now in (10, 50):
        pending.advance(now)
        assert pending.pop() == "0"
        pending.unfit("0", now)
        pending.wake(now)
    assert pending.next_due() == 52


def drain(pending: PendingPods) -> list[str]:
    return list(iter(pending.pop, None))


def test_a_pod_that_returns_or_loses_priority_goes_to_the_back(pending: PendingPods) -> None:
    add(pending, "c", "b", "a")
    pending.remove("c")
    assert pending.place("c") is None
    add(pending, "c")
    pending.add("b", -1, now=0)
    assert drain(pending) == ["a", "c", "b"]


def test_a_pod_is_handed_out_once_however_its_priority_changes(pending: PendingPods) -> None:
    for priority in (0, 1, 0):
        pending.add("a", priority, now=0)
    assert drain(pending) == ["a"]
    pending.add("a", 2, now=0)
    assert (drain(pending), pending.place("a")) == ([], Place.DECIDING)


def test_a_new_pod_inherits_nothing_from_one_of_the_same_name(pending: PendingPods) -> None:
    add(pending, "a", "gone", "parked")
    drain(pending)
    pending.failed("a", now=0)
    pending.failed("gone", now=0)
    pending.unfit("parked", now=0)
    for key in ("a", "gone", "parked"):
        pending.remove(key)
    add(pending, "a")
    pending.failed("a", now=0)
    pending.failed("gone", now=0)
    assert drain(pending) == ["a"]
    pending.failed("a", now=0.5)
    pending.advance(1)
    assert drain(pending) == []
    pending.advance(1.5)
    assert (drain(pending), pending.next_due()) == (["a"], FOREVER)


def test_only_the_named_pods_are_woken_and_each_has_its_own_time(pending: PendingPods) -> None:
    add(pending, "a", "b", "c", "d")
    pending.wake(now=0)
    for now, key in enumerate(drain(pending), 10):
        pending.unfit(key, now)
    pending.wake(13, [])
    pending.wake(13, ["unknown", "c", "d"])
    assert drain(pending) == ["c"]
    for due, key in ((14, "d"), (110, "a"), (111, "b")):
        assert pending.next_due() == due
        pending.advance(due)
        assert drain(pending) == [key]


@pytest.mark.parametrize("itself", [True, False])
def test_no_change_during_any_attempt_is_missed(pending: PendingPods, itself: bool) -> None:
    add(pending, "a")
    for now in range(4):
        pending.wake(now)
        pending.advance(now)
        assert drain(pending) == ["a"]
        if itself:
            pending.add("a", 0, now)
        else:
            pending.wake(now)
        pending.unfit("a", now)
        assert pending.next_due() == now + 1


def test_a_long_queue_is_retried_at_a_hundred_pods_a_second(pending: PendingPods) -> None:
    add(pending, *map(str, range(150)))
    pending.failed(pending.pop(), now=0)
    pending.advance(10)
    pending.unfit(pending.pop(), now=10)
    pending.wake(10)
    assert pending.next_due() == 11.5
