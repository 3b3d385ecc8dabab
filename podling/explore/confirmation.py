"""Decides which of the schedules that differed are findings, by running them again."""

import contextlib
from collections.abc import Callable
from functools import partial

from podling.explore.baseline import Baseline
from podling.explore.errors import Interrupted, Skipped
from podling.explore.problems import Problem
from podling.explore.results import Finding, Report
from podling.explore.runs import Runs
from podling.explore.schedules import Schedule
from podling.explore.transitions import Transitions
from podling.explore.trials import Trial

ROUNDS = 3
FINDINGS_MAX = 20


class Confirmation:
    """Each round repeats one suspect of each group, and runs to the same steps without a fault.

    A suspect that is confirmed takes its group along. One that passes leaves the group. One that
    ends in a third way, or whose step no run without a fault has reached, waits for the next round.
    """

    def __init__(
        self, runs: Runs, baseline: Baseline, transitions: Transitions | None, report: Report
    ) -> None:
        self._runs = runs
        self._baseline = baseline
        self._transitions = transitions
        self._report = report
        self._controls: dict[int, Problem | None] = {}

    def judge(self, suspects: dict[Schedule, Problem]) -> None:
        """Move the suspects to the report. What has never had enough patience stays untried."""
        for _ in range(ROUNDS):
            self._round(suspects)
        while suspects:
            schedule, problem = suspects.popitem()
            if self._runs.is_out_of_time() or not problem.needs_longer(self._runs.patience.seconds):
                self._report.dismiss(schedule, problem)

    def _round(self, suspects: dict[Schedule, Problem]) -> None:
        by_cause: dict[object, dict[Schedule, Problem]] = {}
        for each in filter(suspects.__contains__, self._report.schedules):
            by_cause.setdefault(suspects[each].cause(each), {})[each] = suspects[each]
        groups = sorted(
            by_cause.values(), key=lambda group: not any(p.loses_data for p in group.values())
        )
        groups = groups[: FINDINGS_MAX - len(self._report.findings)]
        firsts = [next(iter(group.items())) for group in groups]
        steps = {it.step for each, it in firsts if not each.change} - self._controls.keys()
        work: list[Callable[[], Finding | Problem | None]] = [
            *(partial(self._repeat, *first) for first in firsts),
            *(partial(self._control, step) for step in steps),
        ]
        results = self._runs.each(lambda each: each(), work)
        for group, (schedule, problem), result in zip(groups, firsts, results, strict=False):
            if isinstance(result, Finding) and (schedule.change or problem.step in self._controls):
                result.schedules = group
                if schedule.change or self._needs_fault(result):
                    self._add(result)
                for each in group:
                    del suspects[each]
            elif isinstance(result, Problem):
                suspects[schedule] = result
            elif result is None:
                del suspects[schedule]
                if schedule.change or problem.needs_longer(self._runs.patience.seconds):
                    self._report.passed.append(schedule)
                else:
                    self._report.dismiss(schedule, problem)

    def _repeat(self, schedule: Schedule, first: Problem) -> Finding | Problem | None:
        """Return a finding if the problem occurs again, or else what has happened instead."""
        try:
            if schedule.change and self._transitions:
                with self._transitions.attempt(schedule, is_repeat=True) as (run, again):
                    shared = again and again.shared_with(first)
                    return self._runs.finding(run, shared, schedule.id) if shared else again
            with self._runs.new() as run:
                run.record()
                trial = Trial(run, self._baseline)
                again = trial.attempt(schedule)
                if not (shared := again and again.shared_with(first)):
                    return again
                finding = self._runs.finding(run, shared, schedule.id)
                finding.extra_writes, finding.omitted_writes = trial.compare_writes()
                return finding
        except (Skipped, Interrupted):
            return first

    def _control(self, step: int) -> None:
        with contextlib.suppress(Skipped, Interrupted), self._runs.new() as run:
            problem = Trial(run, self._baseline).control(step)
            self._controls[step] = problem
            if problem and (pause := run.pace.longest_pause) > run.scenario.settle:
                self._report.notes.append(
                    f"Without a fault, the operator goes on after a pause of {pause:.0f} s in "
                    f"{run.scenario.title(step)}. Set `settle` to more than that."
                )

    def _needs_fault(self, finding: Finding) -> bool:
        """Take out what a control has shown too, and return whether anything is left."""
        problem = finding.problem
        problem.differences = self._baseline.unexplained(problem.step, problem.differences)
        if (control := self._controls.get(problem.step)) and control.stuck:
            problem.stuck = None
        if not (problem.differences or problem.stuck):
            reason = "a run without the fault has the same difference"
            self._report.skipped |= dict.fromkeys(finding.schedules, reason)
            return False
        return True

    def _add(self, finding: Finding) -> None:
        report = self._report
        # A repeat leaves out what differed by chance, which may show that two groups are one.
        if known := next(filter(finding.is_like, report.findings), None):
            known.schedules |= finding.schedules
        else:
            report.findings.append(finding)
            report.findings.sort(key=lambda each: not each.problem.loses_data)
