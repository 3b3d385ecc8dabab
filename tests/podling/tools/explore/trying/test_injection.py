import sys
import threading

import pytest

from podling.tools.explore.planning.patience import Patience
from podling.tools.explore.planning.schedules import Fault, Schedule, Write
from podling.tools.explore.running.run import Run
from podling.tools.explore.running.supervised import OperatorState
from podling.tools.explore.scenario import Scenario
from podling.tools.explore.trying.injection import inject
from tests.podling.tools.explore.variants import EXAMPLE, create


@pytest.mark.ci
@pytest.mark.parametrize("fault", [Fault.CRASH, Fault.OUTAGE])
def test_a_killed_operator_stays_cut_off_while_its_last_request_may_arrive(podling_api, fault):
    rules_while_down = []

    class Pauses(threading.Event):
        def wait(self, timeout=None):
            if run.supervised.state is OperatorState.DOWN:
                rules_while_down.append(len(run.cluster.faults.in_force()))
            return super().wait(timeout)

    operator = [sys.executable, str(EXAMPLE / "fixed.py")]
    scenario = Scenario(operator, [create], service_account="default/site-operator")
    with Run(podling_api, scenario, Patience(scenario), Pauses()) as run:
        run.usual_seconds = [0, 0]
        run.begin(0)
        run.wait(lambda: run.is_step_done)
        inject(run, Schedule(1, fault, Write("create", "configmaps", "gateway", "*", 1)), 0)
        assert rules_while_down[:1] == [1]
        assert not any(rules_while_down[1:])  # A step may act as the operator's user.
        assert not run.cluster.faults.in_force()
