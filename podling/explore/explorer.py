"""Runs an exploration: the runs without faults, each schedule, and the repeats of what differed."""

import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path

from podling.aiokit.clock import WallClock
from podling.cluster.errors import LauncherError
from podling.explore import hiding, preparation, schedules, trials
from podling.explore.baseline import Baseline, Observation
from podling.explore.confirmation import Confirmation
from podling.explore.errors import Exited, ExploreError, Interrupted, Restless, Skipped, Stuck
from podling.explore.results import Report
from podling.explore.runs import Runs
from podling.explore.scenario import Scenario
from podling.explore.schedules import Fault, Schedule
from podling.explore.trials import PATIENCE_MAX, PATIENCE_MIN, Problem, Trial
from podling.kube.objects.errors import ApiError
from podling.testing.handle import ClusterHandle
from podling.testing.operators import OperatorError

REFERENCES = 3
"""Runs without faults. Two could not tell a random value from a race."""

#: Returns the command that repeats the schedule with an ID, with this patience.
Repeat = Callable[[str, float], str]


class Explorer:
    """One exploration. `report` and `progress` show how far it has come."""

    def __init__(
        self, scenario: Scenario, timelines: Path | None, repeat: Repeat, clock: WallClock
    ) -> None:
        self.report = Report(scenario)
        self._scenario = scenario
        self._timelines = timelines
        self._repeat = repeat
        self._clock = clock
        self._began = clock()
        self._activity = "setting up"
        self._runs: Runs | None = None
        self._patience = scenario.patience or max(PATIENCE_MIN, 2 * scenario.settle)
        self._suspects: dict[Schedule, Problem] = {}
        self._reserve = 0.0
        """The part of the budget that is kept for repeating the suspects."""
        self._erratic = 0
        """How many schedules were skipped because their runs went differently each time."""
        self._lock = threading.Lock()

    @property
    def progress(self) -> str:
        text = self._activity
        if self._runs and self._runs.total:
            text += f": {self._runs.done} of {self._runs.total} runs"
        return text + f", {len(self._suspects)} differed so far" * bool(self._suspects)

    def explore(self, cluster: ClusterHandle) -> Report:
        """Explore in forks of an in-memory cluster. After Ctrl-C, `report` has what is known."""
        report = self.report
        try:
            with preparation.prepared(cluster, self._scenario) as parent:
                self._runs = runs = Runs(parent, self._scenario, self._timelines)
                with runs.limited(self._scenario.budget - self._elapsed):
                    baseline = self._learn(runs)
                self._search(runs, baseline)
        except Interrupted:
            report.error = "the budget ended during the runs without faults"
        except Restless:
            report.notes.append(
                "No fault was tried, since there is no state to compare with. If these changes are "
                "intended, ignore their fields, or raise the timeout if they come to an end."
            )
        except (ExploreError, OperatorError, LauncherError, ApiError, OSError) as error:
            report.error = str(error)
        finally:
            report.seconds = self._elapsed
            for schedule, problem in self._suspects.items():  # They were left by an early end.
                report.dismiss(schedule, problem)
            for finding in report.findings:
                if first := next(iter(finding.schedules), None):
                    finding.repeat = self._repeat(first.id, self._patience)
            hiding.hide_secrets(report)
        return report

    @property
    def _elapsed(self) -> float:
        return self._clock() - self._began

    def _learn(self, runs: Runs) -> Baseline:
        """Run without faults. Raises Restless if that is enough for a finding."""
        self._activity = "running the steps without faults"
        try:
            return Baseline(runs.each(partial(self._observe, runs), range(REFERENCES)))
        except ExploreError as error:
            if runs.parallel == 1 or not isinstance(error.__cause__, Exited):
                raise
        runs.parallel, self.report.notes = 1, []
        baseline = self._learn(runs)
        self.report.notes.append(
            "The operator exits beside another copy of itself, so the runs took turns. If it "
            "listens on a port, write {port} in the place of that port's number."
        )
        return baseline

    def _observe(self, runs: Runs, number: int) -> list[Observation]:
        with runs.new() as run:
            try:
                seen = trials.observe(run, number)
                if not any(each.requests for each in seen):
                    raise Stuck("the operator has changed no object in any step")
            except Restless as stuck:
                with self._lock:
                    if not self.report.findings:
                        problem = Problem(run.step, [], stuck)
                        self.report.findings.append(runs.finding(run, problem, "without faults"))
                raise
            except Stuck as stuck:
                raise ExploreError(preparation.explain(run, stuck)) from stuck
            if not number:
                self.report.notes += preparation.refusals(runs.parent, run.cluster)
            return seen

    def _search(self, runs: Runs, baseline: Baseline) -> None:
        report, suspects = self.report, self._suspects
        report.writes = sum(map(len, baseline.writes))
        plan = schedules.plan(baseline.writes)
        report.schedules = schedules.chosen(plan, self._scenario.only)
        self._activity, learning = "trying faults", self._elapsed
        try:
            with runs.limited(self._scenario.budget - learning):
                runs.each(partial(self._try, runs, baseline), report.schedules)
                self._activity = "trying again with more patience"
                hasty = [each for each in suspects if suspects[each].is_hasty(self._patience)]
                runs.each(partial(self._try, runs, baseline), hasty)
            if not (tried := {*report.passed, *report.skipped, *suspects}):
                raise ExploreError(
                    f"the budget ended too soon; the runs without faults took {learning:.0f} s"
                )
            if any(each.fault is Fault.ERROR and each not in tried for each in plan):
                # The operator's longest back-off may not have been seen.
                self._patience = self._scenario.patience or max(self._patience, PATIENCE_MAX)
            self._activity = "confirming"
            Confirmation(runs, baseline, report, self._patience).judge(suspects)
        finally:
            report.races = [(step, each) for (step, _), each in baseline.races.items()]
        if not report.findings and len(report.passed) <= self._erratic + len(report.unconfirmed):
            raise ExploreError("too few of the schedules ran as planned")

    def _try(
        self, runs: Runs, baseline: Baseline, schedule: Schedule, *, is_last: bool = False
    ) -> None:
        began, report = self._elapsed, self.report
        if began + self._reserve > self._scenario.budget:
            report.is_out_of_time = True
            return
        try:
            with runs.new() as run:
                trial = Trial(run, baseline, self._patience)
                problem = trial.attempt(schedule)
        except Interrupted:
            report.is_out_of_time = self._elapsed >= self._scenario.budget
            return
        except Skipped as skipped:
            if skipped.is_chance and not is_last:
                self._try(runs, baseline, schedule, is_last=True)
            elif schedule not in self._suspects:
                report.skipped[schedule] = str(skipped)
                self._erratic += skipped.is_chance
            return
        with self._lock:
            self._patience = max(self._patience, min(PATIENCE_MAX, 1.5 * trial.back_off))
            if problem:
                self._suspects[schedule] = problem
                self._reserve = max(self._reserve, self._elapsed - began)
            else:
                self._suspects.pop(schedule, None)
                report.passed.append(schedule)
