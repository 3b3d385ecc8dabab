"""Runs an exploration: the runs without faults, each schedule, and the repeats of what differed."""

import dataclasses
import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path

from podling.aiokit.clock import WallClock
from podling.cluster.errors import LauncherError
from podling.explore.comparing.baseline import REFERENCES, Baseline, Observation
from podling.explore.comparing.problems import Problem
from podling.explore.errors import Exited, ExploreError, Interrupted, Looping, Skipped, Stuck
from podling.explore.planning.patience import PATIENCE_MAX
from podling.explore.planning.sample import Sample
from podling.explore.reporting import hiding
from podling.explore.reporting.results import Finding, Report
from podling.explore.running import preparation
from podling.explore.running.runs import Runs
from podling.explore.scenario import Scenario, dump
from podling.explore.search import Search
from podling.explore.trying import complaints, trials
from podling.explore.trying.transitions import Transitions
from podling.judging import verdict
from podling.kube.objects.errors import ApiError
from podling.testing.handle import ClusterFork, ClusterHandle
from podling.testing.operators import OperatorError

WARNINGS_MAX = 5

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
        self._search: Search | None = None
        self._complaints: set[str] = set()
        self._lock = threading.Lock()

    @property
    def progress(self) -> str:
        text = self._search.activity if self._search else self._activity
        if self._runs and self._runs.total:
            text += f": {self._runs.done} of {self._runs.total} runs"
        if self._search and (suspects := self._search.verdicts.suspects):
            text += f", {len(suspects)} differed so far"
        return text

    def explore(self, cluster: ClusterHandle) -> Report:
        """Explore in forks of an in-memory cluster. After Ctrl-C, `report` has what is known."""
        report = self.report
        try:
            with preparation.prepared(cluster, self._scenario) as parent:
                self._explore_in(parent)
        except Interrupted:
            report.error = "the budget ended during the runs without faults"
        except Looping:
            report.notes.append(
                "No fault was tried, since there is no state to compare with. If these changes are "
                "intended, ignore their fields, or raise the timeout if they come to an end."
            )
        except (ExploreError, OperatorError, LauncherError, ApiError, OSError) as error:
            report.error = str(error)
        finally:
            report.seconds = self._elapsed
            for finding in report.findings:
                self._add_repeat(finding)
            hiding.hide_secrets(report)
        if self._scenario.require_all and not report.status:
            report.error = verdict.shortfall(report.cases())
        return report

    @property
    def _elapsed(self) -> float:
        return self._clock() - self._began

    def _explore_in(self, parent: ClusterFork) -> None:
        report = self.report
        sample = Sample(parent, self._scenario) if self._scenario.sample else None
        if sample:
            report.scenario = dataclasses.replace(self._scenario, sample=None, steps=sample.life())
        self._runs = runs = Runs(parent, report.scenario, self._timelines)
        runs.is_out_of_time = lambda: self._elapsed >= self._scenario.budget
        baseline = self._learn(runs)
        baseline.complaints = self._complaints
        transitions = Transitions(runs, baseline, sample) if sample else None
        self._search = Search(runs, baseline, transitions, report, lambda: self._elapsed)
        self._search.run()

    def _add_repeat(self, finding: Finding) -> None:
        only = [each.id for each in finding.schedules][:1]
        patience = round(self._runs.patience.seconds, 1) if self._runs else PATIENCE_MAX
        if only:
            finding.repeat = self._repeat(only[0], patience)
        if self._scenario.sample:
            text = dump(dataclasses.replace(self._scenario, only=only, patience=patience))
            finding.scenario = self._scenario.secrecy.command(text)

    def _learn(self, runs: Runs) -> Baseline:
        """Run without faults. Raises Looping if that is enough for a finding."""
        self._activity = "running the steps without faults"
        try:
            return Baseline(runs.each(partial(self._observe, runs), range(REFERENCES)))
        except ExploreError as error:
            if runs.parallel == 1 or not isinstance(error.__cause__, Exited):
                raise
        runs.parallel = 1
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
            except Looping as stuck:
                with self._lock:
                    if not self.report.findings:
                        problem = Problem(run.step, [], stuck)
                        self.report.findings.append(runs.finding(run, problem, "without faults"))
                raise
            except (Stuck, Skipped) as stuck:
                raise ExploreError(preparation.explain(run, stuck)) from stuck
            errors = {text for each in seen for text in complaints.in_statuses(each.snapshot)}
            errors |= complaints.obstacles(run, seen)
            with self._lock:
                self.report.notes += [
                    f"Warning: without any fault, {text}. If that is not intended, the steps do "
                    "not reach all that the operator does."
                    for text in sorted(errors - self._complaints)[:WARNINGS_MAX]
                ]
                self._complaints |= errors | complaints.of_run(run)
            return seen
