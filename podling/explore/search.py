"""Tries each schedule within the budget, and has those confirmed that differed."""

import contextlib
from collections.abc import Callable
from functools import partial
from itertools import zip_longest

from podling.explore import schedules
from podling.explore.baseline import Baseline
from podling.explore.confirmation import Confirmation
from podling.explore.errors import ExploreError, Interrupted, Skipped, Stuck
from podling.explore.patience import PATIENCE_MAX, TAKEOVER_MAX
from podling.explore.problems import Problem
from podling.explore.results import Report
from podling.explore.runs import Runs
from podling.explore.schedules import Fault, Schedule
from podling.explore.transitions import Transitions
from podling.explore.trials import Trial

_RESTARTS = (Fault.CRASH, Fault.RESTART, Fault.OUTAGE, Fault.OLD_VIEW)


class Search:
    """Fills the report. `elapsed` returns how much of the budget has been used."""

    def __init__(
        self,
        runs: Runs,
        baseline: Baseline,
        transitions: Transitions | None,
        report: Report,
        elapsed: Callable[[], float],
    ) -> None:
        self.activity = "trying faults"
        self.suspects: dict[Schedule, Problem] = {}
        """The schedules that have differed, until they are confirmed or dismissed."""
        self._runs = runs
        self._baseline = baseline
        self._transitions = transitions
        self._report = report
        self._elapsed = elapsed
        self._budget = report.scenario.budget
        self._learning = elapsed()
        """How long the runs without faults have taken."""
        self._unsteady: list[Schedule] = []
        """The schedules that were skipped because their runs went differently each time."""
        existing = [baseline.existing(step) for step in range(len(baseline.writes))]
        self._plan = schedules.plan(baseline.writes, existing)
        if transitions:  # They take turns, so that a short budget has some of each.
            pairs = zip_longest(transitions.sample.schedules(), self._plan)
            self._plan = [each for pair in pairs for each in pair if each is not None]

    def run(self) -> None:
        """Raises ExploreError."""
        report = self._report
        report.writes = sum(map(len, self._baseline.writes))
        report.schedules = schedules.chosen(self._plan, report.scenario.only)
        try:
            self._try_all()
            self.activity = "confirming"
            self._runs.is_out_of_time = lambda: self._elapsed() >= self._budget
            Confirmation(self._runs, self._baseline, self._transitions, report).judge(self.suspects)
            report.is_out_of_time |= self._runs.is_out_of_time()
        finally:
            for schedule, problem in self.suspects.items():  # They were left by an early end.
                report.dismiss(schedule, problem)
            report.races = [(step, each) for (step, _), each in self._baseline.races.items()]
        if report.findings:
            return
        if report.unconfirmed and self._runs.is_out_of_time():
            raise ExploreError("the budget ended before the differences could be confirmed")
        if len(report.passed) <= len(self._unsteady) + len(report.unconfirmed):
            raise ExploreError("too few of the schedules ran as planned")

    def _try_all(self) -> None:
        report = self._report
        runs = self._runs
        runs.is_out_of_time = lambda: self._elapsed() + self._reserve() >= self._budget
        work: list[Callable[[], None]] = [partial(self._try, each) for each in report.schedules]
        if any(each.fault in _RESTARTS for each in report.schedules):
            # Restarted operators wait until this has found out how long they need.
            runs.patience.takeover = TAKEOVER_MAX
            work.insert(0, self._time_takeover)
        runs.each(lambda each: each(), work)
        self.activity = "trying again with more patience"
        seconds = runs.patience.seconds
        runs.each(
            self._try, [each for each, it in self.suspects.items() if it.needs_longer(seconds)]
        )
        if not (tried := {*report.passed, *report.skipped, *self.suspects}):
            raise ExploreError(
                f"the budget ended too soon; the runs without faults took {self._learning:.0f} s"
            )
        if any(each.fault is Fault.ERROR and each not in tried for each in self._plan):
            runs.patience.assume_the_longest()  # Its longest back-off may not have been seen.

    def _reserve(self) -> float:
        """Return the part of the budget that is kept for repeating the suspects."""
        if not self.suspects:
            return 0.0
        waiting = (self._report.scenario.patience or PATIENCE_MAX) + self._runs.patience.takeover
        return min(self._budget / 2, 1.5 * (self._learning + waiting))

    def _time_takeover(self) -> None:
        seconds: float | None = 0.0
        with contextlib.suppress(Skipped, Stuck, Interrupted), self._runs.new() as run:
            seconds = Trial(run, self._baseline).time_takeover(self._elapsed)
        self._runs.patience.takeover = seconds or 0.0
        if seconds is None:
            raise ExploreError(
                f"after a restart, the operator ignores a step for more than {TAKEOVER_MAX:g} s. "
                "If it waits for its predecessor's lock, shorten that or turn it off."
            )
        if seconds:
            self._report.notes.append(
                f"After a restart, the operator waits about {seconds:.0f} s, probably for a lock. "
                "An exploration is quicker without that."
            )

    def _attempt(self, schedule: Schedule) -> Problem | None:
        if schedule.change and self._transitions:
            with self._transitions.attempt(schedule, is_repeat=False) as (_, problem):
                return problem
        with self._runs.new() as run:
            return Trial(run, self._baseline).attempt(schedule)

    def _try(self, schedule: Schedule, *, is_last: bool = False) -> None:
        report = self._report
        try:
            problem = self._attempt(schedule)
        except Interrupted:
            report.is_out_of_time |= self._runs.is_out_of_time()
        except Skipped as skipped:
            if skipped.is_chance and not is_last:
                self._try(schedule, is_last=True)
            elif schedule not in self.suspects:
                report.skipped[schedule] = str(skipped)
                if skipped.is_chance:
                    self._unsteady.append(schedule)
        else:
            if problem:
                self.suspects[schedule] = problem
            else:
                self.suspects.pop(schedule, None)
                report.passed.append(schedule)
