from collections import Counter

import pytest
from click.testing import CliRunner

from podling.cli.testing.simulate import simulate
from podling.tools.simulate.databases import runs
from podling.tools.simulate.databases.world import Bug

pytestmark = pytest.mark.ci


@pytest.mark.parametrize("seeds", [6, pytest.param(1000, marks=pytest.mark.release)])
def test_no_commit_is_lost_and_no_two_servers_are_the_primary(seeds):
    outcomes = [runs.run(seed) for seed in range(seeds)]
    assert not any(each.violation for each in outcomes)
    assert sum((each.takeovers for each in outcomes), Counter()).keys() == {
        "failover",
        "switchover",
    }
    assert runs.run(0) == outcomes[0]


def test_a_crash_a_deploy_and_a_restart_of_an_agent_cause_no_failover():
    for outcome in (runs.run(seed, faults=runs.MILD) for seed in range(2)):
        assert (outcome.violation, outcome.takeovers) == ("", {})


@pytest.mark.parametrize("bug", Bug)
def test_each_rule_is_needed(bug):
    result = CliRunner().invoke(simulate, f"databases --seed 0 --seeds 20 --inject {bug}")
    assert result.exit_code == 1
    assert "violated: " in result.output
