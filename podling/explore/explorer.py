"""Runs an exploration: the runs without faults, each schedule, and the repeats of what failed."""

import contextlib
import tempfile
import threading
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor, as_completed
from functools import partial
from pathlib import Path
from typing import TypeVar

from podling.aiokit.clock import WallClock
from podling.cluster.errors import LauncherError
from podling.explore import preparation, schedules, trials
from podling.explore.baseline import Baseline, Observation
from podling.explore.errors import Exited, ExploreError, Restless, Skipped, Stuck
from podling.explore.results import Finding, Report
from podling.explore.run import Run
from podling.explore.scenario import Scenario
from podling.explore.schedules import Schedule
from podling.explore.trials import PATIENCE_MAX, PATIENCE_MIN, Problem, Trial
from podling.kube.objects.errors import ApiError
from podling.testing.handle import ClusterHandle

REFERENCES = 3
"""Runs without faults. Two could not tell a random value from a race."""
REPEATS_MAX = 2
"""How many schedules of a group are repeated before its problem counts as chance."""
FINDINGS_MAX = 20
LOG_LINES = 12

Item, Result = TypeVar("Item"), TypeVar("Result")
#: Returns the command that repeats the schedule with an ID, given the patience if that was learned.
Repeat = Callable[[str, float | None], str]


class Explorer:
    """One exploration, whose runs are threads. `report` and `activity` show how far it has come."""

    def __init__(
        self, scenario: Scenario, timelines: Path | None, repeat: Repeat, clock: WallClock
    ) -> None:
        self.report = Report(scenario)
        self.activity = "setting up"
        self._scenario = scenario
        self._timelines = timelines
        self._repeat = repeat
        self._clock = clock
        self._parallel = 1 if str(scenario.webhook_port).isdigit() else scenario.parallel
        self._patience = scenario.patience or max(PATIENCE_MIN, 2 * scenario.settle)
        self._suspects: dict[Schedule, Problem] = {}
        self._stop = threading.Event()
        self._lock = threading.Lock()
        self._began = self._clock()

    @property
    def progress(self) -> str:
        report, suspects = self.report, len(self._suspects)
        done = len(report.passed) + len(report.skipped) + suspects
        counts = f": {done} of {len(report.schedules)} schedules tried, {suspects} differed"
        return self.activity + counts * bool(report.schedules)

    def explore(self, cluster: ClusterHandle) -> Report:
        """Explore in forks of an in-memory cluster. After Ctrl-C, `report` has what is known."""
        report = self.report
        try:
            with preparation.prepared(cluster, self._scenario) as self._parent:
                if baseline := self._learn():
                    self._try_all(baseline)
        except (ExploreError, LauncherError, ApiError) as error:
            report.error = str(error)
        finally:
            report.seconds = self._clock() - self._began
        return report

    def _learn(self) -> Baseline | None:
        """Run without faults. Returns None if that is enough for a finding."""
        self.activity = "running the steps without faults"
        try:
            runs = self._each(self._observe, range(REFERENCES))
        except ExploreError as error:
            if self._parallel == 1 or not isinstance(error.__cause__, Exited):
                raise
            self._parallel = 1
            runs = self._each(self._observe, range(REFERENCES))
            self.report.notes.append(
                "The operator exits beside another copy of itself, so the runs took turns. If it "
                "listens on a port, write {port} in the place of that port's number."
            )
        findings = [each for each in runs if isinstance(each, Finding)]
        observed = [each for each in runs if not isinstance(each, Finding)]
        if findings:
            self.report.findings.append(findings[0])
            self.report.notes.append("No fault was tried, since there is no state to compare with.")
        return None if findings else Baseline(observed)

    def _observe(self, number: int) -> list[Observation] | Finding:
        with Run(self._parent, self._scenario, self._stop) as run:
            try:
                seen = trials.observe(run, number)
                if not any(each.requests for each in seen):
                    raise Stuck("the operator has changed no object in any step")
                return seen
            except Restless as stuck:
                return self._finding(run, Problem(run.step, [], stuck), [])
            except Stuck as stuck:
                raise ExploreError(preparation.explain(run, stuck)) from stuck

    def _try_all(self, baseline: Baseline) -> None:
        report = self.report
        report.writes = sum(map(len, baseline.writes))
        report.schedules = schedules.chosen(schedules.plan(baseline.writes), self._scenario.only)
        self.activity = "trying faults"
        try:
            self._each(lambda schedule: self._try(baseline, schedule), report.schedules)
            self.activity = "repeating the runs that differed"
            self._confirm_all(baseline)
        finally:
            report.races = [(step, each) for (step, _), each in baseline.races.items()]
        if not report.passed and not report.findings:
            raise ExploreError("no schedule could be judged")

    def _try(self, baseline: Baseline, schedule: Schedule, *, is_last: bool = False) -> None:
        if self._clock() > self._began + self._scenario.budget:
            return
        try:
            with Run(self._parent, self._scenario, self._stop) as run:
                trial = Trial(run, baseline, self._patience)
                problem = trial.attempt(schedule)
        except Skipped as skipped:
            if skipped.is_chance and not is_last:
                self._try(baseline, schedule, is_last=True)
            else:
                self.report.skipped[schedule] = str(skipped)
            return
        with self._lock:
            self._patience = max(self._patience, min(PATIENCE_MAX, 1.5 * trial.back_off))
            if problem:
                self._suspects[schedule] = problem
            else:
                self.report.passed.append(schedule)

    def _confirm_all(self, baseline: Baseline) -> None:
        """Repeat a schedule of each group, and beside it run to the same step without a fault."""
        report, groups = self.report, dict[object, list[Schedule]]()
        for schedule in filter(self._suspects.__contains__, report.schedules):
            groups.setdefault(self._suspects[schedule].signature, []).append(schedule)
        if len(groups) > FINDINGS_MAX:
            report.notes.append(f"Only {FINDINGS_MAX} of {len(groups)} differences were repeated.")
        chosen = list(groups.values())[:FINDINGS_MAX]
        steps = {self._suspects[each].step for group in chosen for each in group[:REPEATS_MAX]}
        work: list[Callable[[], Finding | Problem | None]] = [
            *(partial(self._control, baseline, step) for step in steps),
            *(partial(self._confirm, baseline, group) for group in chosen),
        ]
        results = self._each(lambda each: each(), work)
        controls = {each.step: each for each in results if isinstance(each, Problem)}
        for finding in (each for each in results if isinstance(each, Finding)):
            problem = finding.problem
            problem.differences = baseline.unexplained(problem.step, problem.differences)
            if (control := controls.get(problem.step)) and control.stuck:
                problem.stuck, problem.differences = None, []
            if problem.signature:
                self._add(finding)
            else:
                reason = "a run without the fault has the same difference"
                report.skipped |= dict.fromkeys(finding.schedules, reason)

    def _add(self, finding: Finding) -> None:
        """Repeats leave out what differed by chance, which may show that two groups are one."""
        for known in self.report.findings:
            if known.problem.signature == finding.problem.signature:
                known.schedules += finding.schedules
                return
        self.report.findings.append(finding)

    def _confirm(self, baseline: Baseline, group: list[Schedule]) -> Finding | None:
        for number, schedule in enumerate(group[:REPEATS_MAX]):
            with contextlib.suppress(Skipped), Run(self._parent, self._scenario, self._stop) as run:
                again = Trial(run, baseline, self._patience).attempt(schedule)
                if problem := again and again.shared_with(self._suspects[schedule]):
                    return self._finding(run, problem, group[number:])
            self.report.skipped[schedule] = "it differed once, but not when it was repeated"
        reason = "it differed once, as others did that did not differ when they were repeated"
        self.report.skipped |= dict.fromkeys(group[REPEATS_MAX:], reason)
        return None

    def _control(self, baseline: Baseline, step: int) -> Problem | None:
        with contextlib.suppress(Skipped), Run(self._parent, self._scenario, self._stop) as run:
            if problem := Trial(run, baseline, self._patience).control(step):
                baseline.add_races(step, problem.differences)
                if (pause := run.pace.longest_pause) > self._scenario.settle:
                    self.report.notes.append(
                        f"Without a fault, the operator goes on after a pause of {pause:.0f} s in "
                        f"{self._scenario.title(step)}. Set `settle` to more than that."
                    )
            return problem
        return None

    def _finding(self, run: Run, problem: Problem, group: list[Schedule]) -> Finding:
        log = run.operator.log(LOG_LINES)
        run.crash()  # Or else a hot loop would go on while the timeline is written.
        with self._lock:
            self._timelines = self._timelines or Path(tempfile.mkdtemp(prefix="podling-explore-"))
        timeline = run.export(
            self._timelines, group[0].id if group else f"without faults {id(run)}"
        )
        learned = self._patience if self._patience > PATIENCE_MIN else None
        patience = None if self._scenario.patience else learned
        return Finding(
            problem, group, log, timeline, self._repeat(group[0].id, patience) if group else ""
        )

    def _each(self, work: Callable[[Item], Result], items: Iterable[Item]) -> list[Result]:
        """Do the work in parallel. If one part fails, or on Ctrl-C, all have ended on return."""
        self._stop.clear()
        with ThreadPoolExecutor(self._parallel, "explore") as threads:
            futures = [threads.submit(work, item) for item in items]
            try:
                for future in as_completed(futures):
                    future.result()
            except BaseException:
                self._stop.set()
                threads.shutdown(cancel_futures=True)
                raise
        return [future.result() for future in futures]
