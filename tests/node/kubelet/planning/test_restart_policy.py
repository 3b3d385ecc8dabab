import pytest

from podling.node.kubelet.planning.pod_view import Hold, Waiting
from podling.node.kubelet.planning.restart_policy import DelayRange, RestartHistory, should_restart
from podling.node.kubelet.planning.start_failures import StartFailures
from tests.node.kubelet.builders import pod


@pytest.mark.parametrize(
    ("policy", "code", "expected"),
    [
        ("Always", 0, True),
        ("Always", 1, True),
        ("OnFailure", 0, False),
        ("OnFailure", 1, True),
        ("Never", 0, False),
        ("Never", 1, False),
    ],
)
def test_the_policy_decides_by_exit_code(policy: str, code: int, expected: bool) -> None:
    assert should_restart(policy, code) is expected


def test_the_first_restart_is_immediate_and_later_ones_wait_twice_as_long_each() -> None:
    history = RestartHistory(DelayRange(initial=10, cap=50))
    delays = []
    for now in range(5):
        delays.append(history.delay("app", now))
        history.restarted("app", now)
    assert delays == [0, 10, 20, 40, 50]


def test_a_container_that_ran_for_long_starts_afresh() -> None:
    history = RestartHistory(DelayRange(initial=10, cap=50))
    history.restarted("app", 0)
    history.restarted("app", 1)
    assert history.delay("app", 101) == 20
    assert history.delay("app", 102) == 0
    history.restarted("app", 102)
    assert history.delay("app", 103) == 10


def test_containers_do_not_wait_for_each_other() -> None:
    history = RestartHistory(DelayRange(initial=10, cap=50))
    history.restarted("app", 0)
    assert history.delay("other", 1) == 0


def test_a_late_restart_is_no_long_run_and_an_earlier_attempt_waits_no_more() -> None:
    history = RestartHistory(DelayRange(initial=10, cap=50))
    history.restarted("app", 0, 1)
    history.restarted("app", 500, 2, ended_at=5)
    assert [history.delay("app", 501, attempt) for attempt in (1, 2)] == [0, 20]


def test_failed_starts_never_wait_beyond_the_cap_and_a_success_clears_them() -> None:
    failures = StartFailures(DelayRange())
    waiting = Waiting("ErrImagePull", "why")
    for _ in range(1100):  # More doublings than a float can hold.
        failures.failed({}, "app", waiting, 0)
    assert failures.holds["app"].until == 300
    failures.succeeded("app")
    assert failures.holds == {}
    assert failures.failed(pod(), "app", waiting, 5) == waiting
    assert failures.holds == {"app": Hold(15, waiting)}
