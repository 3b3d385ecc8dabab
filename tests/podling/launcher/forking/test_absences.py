"""How long clients wait for a node whose process ends twice."""

import pytest

from podling.launcher.forking.absences import WAIT_SECONDS, Absences


@pytest.mark.parametrize(("has_served", "left"), [(True, WAIT_SECONDS), (False, 2)])
def test_only_a_successor_that_has_served_earns_a_new_wait(has_served, left):
    absences = Absences()
    absences.begin("node-1", 0)
    if has_served:
        absences.synced("node-1", WAIT_SECONDS - 3)
    absences.begin("node-1", WAIT_SECONDS - 2)
    assert absences.timeout(WAIT_SECONDS - 2) == left
