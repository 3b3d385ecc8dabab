import pytest

from podling.controlplane.controllers.nodes.deadline import Deadline


@pytest.mark.parametrize(
    ("writes", "passes"),
    [
        pytest.param([4.25, 5.5], 12, id="prompt"),
        pytest.param([6, 8], 15, id="slow"),
        pytest.param([6, 6], 14, id="overlapping"),
        pytest.param([8, 13], 25, id="stalled"),
        pytest.param([8, 13, 18], 29, id="always-slow"),
        pytest.param([8, 13, 40], 52, id="slow-and-then-paused"),
        pytest.param([11], 23, id="paused"),
    ],
)
def test_delayed_writes_move_a_deadline(writes, passes):
    deadline = Deadline(due=12, grace=12, next_write=4)
    for ended in writes:
        deadline.wrote(ended)
    assert deadline.left(passes) == 0
