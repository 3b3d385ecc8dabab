"""A run tells a slow operator from one that has finished, or says that it cannot."""

import sys
import threading

import pytest

from podling.tools.explore.errors import Inconclusive
from podling.tools.explore.planning.patience import Patience
from podling.tools.explore.running.run import Run
from podling.tools.explore.scenario import Scenario
from podling.tools.explore.trying import comparison
from podling.tools.explore.trying.user import User
from tests.podling.tools.explore.variants import EXAMPLE, create

pytestmark = pytest.mark.ci_root

PROGRAM = """
import itertools, sites, threading, time
def read(name):
    with sites.tolerating(404):
        sites.request("GET", f"{{sites.ROUTES}}/{{name}}")
def compute(seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end: pass
def reconcile(site):
    {}
    site.create_route()
sites.run(reconcile)
"""


@pytest.fixture
def new_run(podling_api):
    """A function that returns a run whose operator does `work` before its only write."""

    def begin(work, **options):
        command = [sys.executable, "-c", PROGRAM.format(work)]
        options |= {"env": {"PYTHONPATH": str(EXAMPLE)}, "service_account": "default/site-operator"}
        scenario = Scenario(command, [create], **options)
        return Run(podling_api, scenario, Patience(scenario), threading.Event())

    return begin


def writes_until_rest(run):
    run.record()
    run.begin(0)
    run.wait(lambda: run.is_step_done)
    run.begin(1)
    User(run, set()).wait()
    return [each.verb for each in run.requests()]


def test_an_operator_that_computes_for_long_is_waited_for(new_run):
    with new_run("compute(6)", settle=0.4) as run:
        assert writes_until_rest(run) == ["create"]


def test_an_operator_that_reads_for_long_is_waited_for(new_run):
    with new_run("for number in range(20): read(number), time.sleep(0.15)", settle=1) as run:
        assert writes_until_rest(run) == ["create"]


def test_an_operator_that_polls_is_at_rest(new_run):
    with new_run("while True: read('a'), read('b'), time.sleep(0.1)", settle=0.5) as run:
        assert writes_until_rest(run) == []


def test_an_operator_that_never_ends_its_work_is_not_judged(new_run):
    work = "for number in itertools.count(): read(number), time.sleep(0.01)"
    with new_run(work, settle=0.25) as run:
        run.begin(0)
        run.wait(lambda: run.is_step_done)
        run.begin(1)
        run.wait(lambda: run.is_step_done)
        run.pace.rest.awaited = run.scenario.timeout
        with pytest.raises(Inconclusive, match="the operator was still working, or waiting for"):
            run.wait(lambda: False)


def test_a_pause_in_a_run_without_faults_is_learned(new_run):
    with new_run("time.sleep(2.6)", settle=2) as run:
        comparison.observe(run, 0)
    assert run.pace.longest_rest > 0.2  # On a starved machine, little of the pause counts as rest.
    assert run.patience.rest == min(4, max(2, 1.5 * run.pace.longest_rest))
    assert not run.patience.spins


def test_a_pause_that_was_learned_is_waited_for(new_run):
    with new_run("time.sleep(3.6)", settle=2) as run:
        run.patience.note_step(3, spins=False)
        assert writes_until_rest(run) == ["create"]


@pytest.mark.release
def test_an_operator_that_always_spins_passes_with_a_warning(explore):
    program = """
        import threading
        threading.Thread(target=exec, args=["while True: pass"], daemon=True).start()
        sites.run(reconcile)
        """
    report = explore(program, [create], only=["1:restart:*"], settle=0.4, parallel=1)
    assert report.passed
    assert any("keeps a CPU busy even at rest" in each for each in report.notes)
