"""Single runs of examples/buggy-operator's variants, judged by the correct one's baseline."""

import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from podling.tools.explore.comparing.baseline import REFERENCES, Baseline
from podling.tools.explore.errors import Skipped
from podling.tools.explore.planning.patience import Patience
from podling.tools.explore.planning.schedules import Fault, Schedule
from podling.tools.explore.running.run import Run
from podling.tools.explore.scenario import Scenario
from podling.tools.explore.trying import comparison
from podling.tools.explore.trying.comparison import Comparison
from tests.podling.tools.explore.variants import EXAMPLE, create, delete, install

pytestmark = pytest.mark.ci

WITHOUT_ROUTE = "sites.Site.create_route = lambda site: None"
CARELESS = """
def delete_route(site, delete=sites.Site.delete_route):
    with sites.tolerating(500):
        delete(site)
sites.Site.delete_route = delete_route
"""
SLOW_AND_HARMFUL = """
import time
if sites.request("GET", "/apis/example.podling.dev/v1/sites")["items"]:
    for number in range(30):
        with sites.tolerating(404):
            sites.request("GET", f"{sites.ROUTES}/{number}")
        time.sleep(0.15)
    fixed.reconcile = sites.Site.delete_route
"""
AFTER_A_RESTART = """
if sites.request("GET", "/apis/example.podling.dev/v1/sites")["items"]:
    sites.Site.delete_route = lambda site: None
"""


@pytest.fixture(scope="module")
def new_run(podling_clusters):
    """A function that runs the correct operator after some lines that may spoil it."""
    parent = podling_clusters.in_memory(install)

    def begin(change="", patience=10):
        program = f"import sites, fixed\n{change}\nsites.run(fixed.reconcile)"
        scenario = Scenario(
            [sys.executable, "-c", program],
            [create, delete],
            env={"PYTHONPATH": str(EXAMPLE)},
            service_account="default/site-operator",
            settle=1,
            patience=patience,
        )
        return Run(parent, scenario, Patience(scenario), threading.Event())

    return begin


@pytest.fixture(scope="module")
def observed(new_run):
    def observe(number):
        with new_run() as run:
            return comparison.observe(run, number)

    with ThreadPoolExecutor() as threads:
        return list(threads.map(observe, range(REFERENCES)))


@pytest.fixture
def baseline(observed):
    return Baseline(observed)


def at_route(baseline, step, fault):
    (write,) = (each for each in baseline.writes[step] if each.resource == "configmaps")
    return Schedule(step, fault, write)


def symptoms(differences):
    return [f"{each.place.key} {each.change}" for each in differences]


def test_a_back_off_is_waited_for_and_learned(new_run, baseline):
    with new_run("sites.RETRY_SECONDS = 2", patience=None) as run:
        assert Comparison(run, baseline).attempt(at_route(baseline, 2, Fault.ERROR)) is None
        assert run.patience.back_offs == [run.pace.longest_pause]
        assert not run.patience.awaited


def test_a_write_that_is_never_repeated_uses_up_all_patience_and_is_named(new_run, baseline):
    with new_run(CARELESS, patience=3) as run:
        trial = Comparison(run, baseline)
        problem = trial.attempt(at_route(baseline, 2, Fault.ERROR))
        assert trial.compare_writes() == ([], ["delete configmaps gateway/default.shop"])
    assert symptoms(problem.differences) == ["ConfigMap gateway/default.shop left over"]
    assert problem.is_unrepeated
    assert 3 <= problem.seconds_idle == problem.patience < 6
    assert (run.patience.back_offs, run.patience.awaited) == ([], {})


def test_a_right_state_is_not_final_while_the_operator_still_works(new_run, baseline):
    with new_run(SLOW_AND_HARMFUL, patience=1) as run:
        problem = Comparison(run, baseline).attempt(Schedule(1, Fault.RESTART))
    assert symptoms(problem.differences) == ["ConfigMap gateway/default.shop missing"]


def test_the_steps_after_the_fault_are_judged_too(new_run, baseline):
    with new_run(AFTER_A_RESTART, patience=3) as run:
        problem = Comparison(run, baseline).attempt(Schedule(1, Fault.RESTART))
    assert (problem.step, problem.stuck, problem.is_unrepeated) == (2, None, False)


def test_a_difference_before_the_fault_is_a_race_and_skips_the_schedule(new_run, baseline):
    with new_run(WITHOUT_ROUTE, patience=3) as run, pytest.raises(Skipped) as skipped:
        Comparison(run, baseline).attempt(Schedule(2, Fault.OUTAGE))
    assert str(skipped.value) == "the run differs before the fault"
    assert skipped.value.is_chance
    assert symptoms(baseline.races.values()) == ["ConfigMap gateway/default.shop missing"]


def test_what_a_control_shows_is_a_race(new_run, baseline):
    with new_run(WITHOUT_ROUTE, patience=3) as run:
        problem = Comparison(run, baseline).control(1)
    assert symptoms(problem.differences) == ["ConfigMap gateway/default.shop missing"]
    assert list(baseline.races.values()) == problem.differences
