"""Decides from the results of runs which schedules pass, and which are findings. Pure."""

from podling.kube.objects.comparison import dotted
from podling.tools.explore.comparing.baseline import Baseline
from podling.tools.explore.comparing.problems import Problem
from podling.tools.explore.errors import ExploreError, Inconclusive, Skipped
from podling.tools.explore.planning.patience import PATIENCE_MAX, Patience
from podling.tools.explore.planning.schedules import Schedule
from podling.tools.explore.reporting.results import Finding, Report

FINDINGS_MAX = 20
EXCUSED = (
    "These fields differed, but were accepted because they seem only to record the operator's work"
)

#: Suspects that probably have one cause. Only the first is repeated.
Group = dict[Schedule, Problem]


class Verdicts:
    """Fills the report. A schedule whose run differed is a suspect until it has been repeated.

    If the repeat confirms the problem, the suspect's whole group becomes a finding. If it passes,
    only that suspect is cleared. A suspect remains one if its repeat has a different problem, or if
    no control run has reached its step.
    """

    def __init__(self, report: Report, baseline: Baseline, patience: Patience) -> None:
        self.report = report
        self.suspects: dict[Schedule, Problem] = {}
        self.controls: dict[int, Problem | None] = {}
        """The result of each step's control run, which has no fault but waits equally long."""
        self._baseline = baseline
        self._patience = patience
        self._unsteady: list[Schedule] = []
        """The schedules that were skipped because their runs went differently each time."""

    @property
    def tried(self) -> set[Schedule]:
        return {*self.report.passed, *self.report.skipped, *self.report.failed, *self.suspects}

    def note_attempt(self, schedule: Schedule, problem: Problem | None) -> None:
        if problem:
            self.suspects[schedule] = problem
        else:
            self.suspects.pop(schedule, None)
            self.report.passed.append(schedule)

    def note_skip(self, schedule: Schedule, skipped: Skipped) -> None:
        if schedule not in self.suspects:
            self.report.skipped[schedule] = str(skipped)
            if isinstance(skipped, Inconclusive):
                self.report.inconclusive.add(schedule)
            if skipped.is_chance:
                self._unsteady.append(schedule)

    def premature_suspects(self) -> list[Schedule]:
        """Return the suspects whose runs gave up sooner than the current patience allows."""
        seconds = self._patience.seconds
        return [each for each, problem in self.suspects.items() if problem.needs_longer(seconds)]

    def reserved_seconds(self, learning: float) -> float:
        """Return the part of the budget that is kept for repeating the suspects.

        `learning` is how long the runs without faults have taken.
        """
        if all(each.trial for each in list(self.suspects)):  # Trials are repeated at once.
            return 0.0
        scenario = self.report.scenario
        waiting = (scenario.patience or PATIENCE_MAX) + self._patience.takeover
        return min(scenario.budget / 2, 1.5 * (learning + waiting))

    def groups(self) -> list[Group]:
        """Return the groups for which the report has room, those that lose data first."""
        by_cause: dict[object, Group] = {}
        for schedule in self.report.schedules:
            if problem := self.suspects.get(schedule):
                by_cause.setdefault(problem.cause(schedule), {})[schedule] = problem
        groups = sorted(
            by_cause.values(), key=lambda group: not any(p.loses_data for p in group.values())
        )
        return groups[: FINDINGS_MAX - len(self.report.findings)]

    def steps_to_control(self, groups: list[Group]) -> set[int]:
        """Return the steps that still need a control run. Spec changes and trials need none."""
        firsts = map(first_of, groups)
        steps = {problem.step for schedule, problem in firsts if schedule.is_fault}
        return steps - self.controls.keys()

    def note_repeat(self, group: Group, result: Finding | Problem | None) -> None:
        """`result` is a finding if the problem has occurred again, and None if the run passed."""
        schedule, problem = first_of(group)
        if isinstance(result, Problem):
            self.suspects[schedule] = result
        elif result is None:
            del self.suspects[schedule]
            # The repeat of a change knows more random values, and that of a trial waits longer.
            if not schedule.is_fault or problem.needs_longer(self._patience.seconds):
                self.report.passed.append(schedule)
            else:
                self.report.dismiss(schedule, problem)
        elif not schedule.is_fault or problem.step in self.controls:
            result.schedules = group
            if not schedule.is_fault or self._needs_fault(result):
                self._add(result)
            for each in group:
                del self.suspects[each]

    def forget_premature(self) -> None:
        """Treat the suspects whose runs gave up too soon as untried."""
        for schedule in self.premature_suspects():
            del self.suspects[schedule]

    def close(self) -> None:
        """Report the remaining suspects as unconfirmed, and the races."""
        for schedule, problem in self.suspects.items():
            self.report.dismiss(schedule, problem)
        self.suspects.clear()
        self.report.races = [(step, each) for (step, _), each in self._baseline.races.items()]
        for key, path in self._baseline.excused:
            self.report.remarks.setdefault(EXCUSED, set()).add(f"{key.kind}:{dotted(path)}")

    def check(self, *, is_out_of_time: bool) -> None:
        """Raise ExploreError if there are no findings, but too little evidence to pass."""
        report = self.report
        if report.findings:
            return
        failed = report.continuation().failed
        for each in report.schedules:
            if each.id in failed and not any(map(each.matches, report.scenario.skip)):
                raise ExploreError(f"{each.id} failed in an earlier run, and has not passed since")
        for each in report.inconclusive:
            if each.trial in ("create", "upgrade"):  # The user's own input does not work.
                raise ExploreError(f"in {each.id}, {report.skipped[each]}")
        if report.unconfirmed and is_out_of_time:
            raise ExploreError("the budget ended before the differences could be confirmed")
        if len(report.passed) <= len(self._unsteady) + len(report.unconfirmed):
            raise ExploreError("too few of the schedules ran as planned")

    def _needs_fault(self, finding: Finding) -> bool:
        """Remove the differences that the control run had too, and return whether any remain."""
        problem = finding.problem
        problem.differences = self._baseline.filter_unexplained(problem.step, problem.differences)
        if (control := self.controls.get(problem.step)) and control.stuck:
            problem.stuck = None
        if not (problem.differences or problem.stuck):
            reason = "a run without the fault has the same difference"
            self.report.skipped |= dict.fromkeys(finding.schedules, reason)
            return False
        return True

    def _add(self, finding: Finding) -> None:
        findings = self.report.findings
        # A repeat filters out chance differences, so separate groups may now turn out to match.
        alike = [*filter(finding.is_like, findings), finding]
        findings.append(finding)
        first, *others = sorted(alike, key=lambda each: not each.problem.loses_data)
        for each in others:
            first.schedules |= each.schedules
            findings.remove(each)
        findings.sort(key=lambda each: not each.problem.loses_data)


def first_of(group: Group) -> tuple[Schedule, Problem]:
    return next(iter(group.items()))
