"""Tries the schedules within the time budget, and repeats those whose results differed."""

import contextlib
from collections.abc import Callable, Sequence
from functools import partial

from podling.tools.explore.comparing.baseline import Baseline
from podling.tools.explore.comparing.problems import Problem
from podling.tools.explore.confirmation import Confirmation, Faultless
from podling.tools.explore.errors import ExploreError, Interrupted, Skipped, Stuck
from podling.tools.explore.planning import schedules
from podling.tools.explore.planning.patience import TAKEOVER_MAX
from podling.tools.explore.planning.schedules import Fault, Schedule
from podling.tools.explore.reporting.results import Report
from podling.tools.explore.reporting.verdicts import Verdicts
from podling.tools.explore.running.runs import Runs
from podling.tools.explore.trying.comparison import Comparison
from podling.tools.judging.report_text import counted

_RESTARTS = (Fault.CRASH, Fault.RESTART, Fault.OUTAGE, Fault.OLD_VIEW, Fault.TRIAL)


class Search:
    """Fills the report. `elapsed` returns how much of the budget has been used."""

    def __init__(
        self, runs: Runs, baseline: Baseline, report: Report, elapsed: Callable[[], float]
    ) -> None:
        self.activity = "trying schedules"
        self.verdicts = Verdicts(report, baseline, runs.patience)
        self._runs = runs
        self._baseline = baseline
        self.faultless: Faultless = {}
        self._confirmation = Confirmation(runs, baseline, self.faultless, self.verdicts)
        self._report = report
        self._elapsed = elapsed
        self._budget = report.scenario.budget
        self._learning = elapsed()
        """How long the runs without faults have taken."""
        self._plan: list[Schedule] = []

    def choose(self, plan: list[Schedule], only: Sequence[str]) -> list[Schedule]:
        """Add schedules to the report, and return those to try. Raises ExploreError."""
        report = self._report
        report.writes = sum(map(len, self._baseline.writes))
        self._plan = plan
        chosen = schedules.select(plan, only)
        if count := len(plan) - len(chosen):
            report.left_out.append(counted(count, "trial" if plan[0].trial else "schedule"))
        for each in chosen:
            report.schedules.append(each)
            if any(map(each.matches, report.scenario.skip)):
                report.skipped[each] = "--skip leaves it out"
        return [each for each in chosen if each not in report.skipped]

    def run(self, waiting: list[Schedule]) -> None:
        """Alternate between trying and confirming while the budget lasts. Raises ExploreError."""
        try:
            while waiting:
                self._try_all(waiting)
                tried = self.verdicts.tried
                waiting = [each for each in waiting if each not in tried]
                self.activity = "confirming"
                self._runs.is_out_of_time = lambda: self._elapsed() >= self._budget
                self._confirmation.run()
                self._report.is_out_of_time |= self._runs.is_out_of_time()
                if self._has_only_reserve_left():
                    break
        finally:
            self._confirmation.note_trials()
            self.verdicts.close()

    def _try_all(self, chosen: list[Schedule]) -> None:
        runs = self._runs
        self.activity = "trying schedules"
        runs.is_out_of_time = self._has_only_reserve_left
        work: list[Callable[[], None]] = [partial(self._try, each) for each in chosen]
        if not runs.patience.knows_takeover and any(each.fault in _RESTARTS for each in chosen):
            # Until the lock takeover has been measured, allow restarted operators the maximum.
            runs.patience.takeover = TAKEOVER_MAX
            work.insert(0, self._time_takeover)
        runs.each(lambda each: each(), work)
        self.activity = "trying again with more patience"
        runs.each(self._try, self.verdicts.premature_suspects())
        if not (tried := self.verdicts.tried):
            raise ExploreError(
                f"the budget ended too soon; the runs without faults took {self._learning:.0f} s"
            )
        if any(each.fault is Fault.ERROR and each not in tried for each in self._plan):
            runs.patience.assume_the_longest()  # Its longest back-off may not have been seen.

    def _has_only_reserve_left(self) -> bool:
        return self._elapsed() + self.verdicts.reserved_seconds(self._learning) >= self._budget

    def _time_takeover(self) -> None:
        seconds: float | None = 0.0
        with contextlib.suppress(Skipped, Stuck, Interrupted), self._runs.new() as run:
            seconds = Comparison(run, self._baseline).time_takeover(self._elapsed)
            self._runs.patience.knows_takeover = True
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
        if not schedule.is_fault:
            with self.faultless[schedule.fault].attempt(schedule, is_repeat=False) as attempt:
                run, problem = attempt
        else:
            with self._runs.new() as run:
                problem = Comparison(run, self._baseline).attempt(schedule)
        for title, item in run.remarks:
            self._report.remarks.setdefault(title, set()).add(item)
        return problem

    def _try(self, schedule: Schedule, *, is_last: bool = False) -> None:
        has_time = not self._runs.is_out_of_time()
        try:
            problem = self._attempt(schedule)
            self.verdicts.note_attempt(schedule, problem)
            if problem and schedule.trial:
                self._confirmation.repeat_trial(schedule, problem)
        except Interrupted:
            self._report.is_out_of_time |= self._runs.is_out_of_time()
            if has_time and self._report.is_out_of_time:
                self._report.cut_short.add(schedule)
        except Skipped as skipped:
            if skipped.is_chance and not is_last:
                self._try(schedule, is_last=True)
            else:
                self.verdicts.note_skip(schedule, skipped)
