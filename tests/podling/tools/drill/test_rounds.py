"""A dependency is also restarted without traffic, and a failure then needs a second look."""

import pytest

from podling.cluster.waiting import Deadline
from podling.tools.drill.drills import Drill
from podling.tools.drill.observer import Observer
from podling.tools.drill.record import ERROR
from podling.tools.drill.rounds import Rounds
from podling.tools.drill.scenario import Scenario
from podling.tools.drill.workloads import Workload
from tests.podling.tools.drill.records import WEB, called_by, life, pod, request, round_of


@pytest.mark.parametrize(
    ("kind", "caller", "outcomes", "pauses"),
    [
        ("evict", "ip-front", ["failures"], [0]),
        ("restart-all", "nobody", ["failures"], [0]),
        ("restart-all", "ip-front", ["finding"], [0]),
        ("restart-all", "ip-front", ["failures", "clean"], [0, 5]),
        ("restart-all", "ip-front", ["failures", "finding"], [0, 5]),
        ("restart-all", "ip-front", ["failures", "failures", "finding"], [0, 5, 30 + 40]),
    ],
)
def test_the_pauses_before_the_first_requests(kind, caller, outcomes, pauses):
    observer = Observer(None, "default", "cluster.local", Deadline(0))
    observer.workloads = {WEB: Workload(WEB, 1, pods=[pod("a")])}
    rounds = Rounds(observer, None, Scenario(check="true"), Drill("id", kind, WEB))
    lives = life("a", interior=called_by(caller)), life("front", workload="deployment/front")
    for each, outcome, pause in zip(rounds, outcomes, pauses, strict=True):
        assert each.quiet == pause
        record = round_of(kind, *lives)
        record.quiet = each.quiet
        request(record, 50, ERROR if outcome == "failures" else "")
        if outcome != "finding":
            rounds.passed.append(record)
