"""The circuit breaker and the retry budget, on given times."""

from podling.proxy.http_core.balancing import Balancer, Endpoints
from podling.proxy.http_core.table import Ejection, Retry

A, B = ("10.0.0.1", 80), ("10.0.0.2", 80)
POLICY = Ejection(failures=2, seconds=1, seconds_max=3)


def test_only_consecutive_failures_eject():
    balancer = Balancer(Endpoints((A,)))
    assert not balancer.failed(A, 0, POLICY)
    balancer.succeeded(A)
    assert [balancer.failed(A, 0, POLICY) for _ in range(2)] == [False, True]
    assert balancer.pick(0.5) is None


def test_one_trial_follows_each_pause_and_the_pause_doubles_up_to_its_limit():
    balancer = Balancer(Endpoints((A,)))
    for _ in range(2):
        balancer.failed(A, 0, POLICY)
    for due in (1, 3, 6, 9):
        assert [balancer.pick(now) for now in (due - 0.1, due, due)] == [None, A, None]
        balancer.failed(A, due, POLICY)
    balancer.succeeded(balancer.pick(12))
    assert [balancer.pick(12), balancer.pick(12)] == [A, A]


def test_failures_of_requests_that_began_before_an_ejection_do_not_lengthen_it():
    balancer = Balancer(Endpoints((A,)))
    for _ in range(50):
        balancer.failed(A, 0, POLICY)
    assert balancer.pick(1) == A


def test_an_unreachable_endpoint_is_the_last_choice_for_a_while():
    balancer = Balancer(Endpoints((A, B)))
    balancer.unreachable(A, 0)
    assert {balancer.pick(1) for _ in range(4)} == {B}
    assert balancer.pick(1, without=[B]) == A
    assert {balancer.pick(10) for _ in range(4)} == {A, B}


def test_retries_are_a_share_of_the_requests():
    balancer, granted = Balancer(Endpoints((A,))), 0
    for _ in range(1000):
        balancer.earn_retry(Retry(budget=0.2))
        granted += balancer.take_retry(0)
    assert 200 <= granted <= 220
