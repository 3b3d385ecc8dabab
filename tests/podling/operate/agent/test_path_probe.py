"""What bare connections show about the path to another machine."""

import pytest

from podling.operate.agent import path_probe
from podling.operate.agent.path_probe import Trial

QUICK, SLOW = Trial(0.001, arrived=True), Trial(0.3, arrived=True)
UNANSWERED = Trial(0.001)


@pytest.mark.parametrize(
    ("small", "large", "flaw"),
    [
        ([QUICK, QUICK], [QUICK, SLOW], ""),
        ([Trial(), Trial()], [Trial(), Trial()], ""),
        ([UNANSWERED, UNANSWERED], [UNANSWERED, UNANSWERED], ""),
        ([QUICK, QUICK], [UNANSWERED, UNANSWERED], "mtu"),
        ([SLOW, SLOW], [SLOW, SLOW], "slow"),
        ([Trial(1.2, was_resent=True)], [Trial(1.2, was_resent=True)], "slow"),
        ([QUICK, Trial()], [QUICK, QUICK], "lossy"),
        ([QUICK, Trial(0.001, was_resent=True)], [QUICK, QUICK], "lossy"),
    ],
)
def test_a_flaw_is_named_only_if_something_passes(small, large, flaw):
    assert path_probe.judge(small, large) == flaw
