"""What a fault excuses."""

import pytest

from podling.tools.explore.comparing.baseline import Baseline, Observation
from podling.tools.explore.comparing.expectations import Expectations
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.history import History
from podling.tools.explore.observing.states import Snapshot
from podling.tools.explore.planning.schedules import Fault, Schedule, Write
from tests.manifests import an_owner, pod

CRASH = Schedule(1, Fault.CRASH, Write("patch", "sites", "default", "shop", 1))


@pytest.mark.parametrize(
    ("schedule", "reported"),
    [(CRASH, ["other"]), (Schedule(1, Fault.RESTART), ["changed", "other"])],
)
def test_only_a_workload_that_the_interrupted_step_changes_may_restart(schedule, reported):
    steps = set(), {Key("StatefulSet", "apps", "", "changed")}
    baseline = Baseline([[Observation(Snapshot(), [], touched, 0) for touched in steps]] * 3)
    history = History()
    for workload in ("changed", "other"):
        owner = an_owner("StatefulSet", workload)
        history.note(pod(workload, uid=f"{workload}-1", owner=owner), None, None)
        history.note(None, pod(workload, uid=f"{workload}-2", owner=owner), None)
    unmet = Expectations(baseline, schedule).unmet(1, Snapshot(), history)
    assert [each.place.key.name for each in unmet] == reported
