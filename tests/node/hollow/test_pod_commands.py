"""What simulated containers make of their commands."""

import math

import pytest

from podling.node.hollow.pod_commands import Prediction, predict


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["/bin/sleep", "1.5"], Prediction(1.5)),
        (["sleep", "infinity"], Prediction(math.inf)),
        (["sh", "-c", "while :; do sleep 1; done"], Prediction(math.inf)),
        (["false"], Prediction(exit_code=1)),
        (["sh", "-c", "sleep 2; sleep 3\nexit 7; sleep 9"], Prediction(5, 7)),
        (["bash", "-c", "trap '' TERM; exec sleep 60"], Prediction(60, ignores_sigterm=True)),
        (["sh", "-c", "migrate; exit 1"], None),
        (["sh", "-c", "sleep 1 || exit 1"], None),
        ([], None),
    ],
)
def test_only_commands_that_are_understood_whole_are_predicted(words, expected):
    assert predict(words) == expected
