"""What all controllers share."""

from random import Random

from podling.controlplane.controllers.context import ControllerContext


def test_retries_slow_down_from_a_twentieth_of_a_second_to_half_a_minute_with_jitter():
    backoff = ControllerContext(None, None, None, None, Random(0)).backoff()
    shares = [backoff.next() / min(30, 0.05 * 2**failures) for failures in range(200)]
    assert 0.5 <= min(shares) < 0.55
    assert 0.95 < max(shares) <= 1
