"""Runs a scenario's steps: for the baseline, with a fault, as a control, or to time a takeover."""

from collections.abc import Callable

from podling.tools.explore.comparing.baseline import Baseline, Observation
from podling.tools.explore.comparing.expectations import Expectations
from podling.tools.explore.comparing.problems import Problem, find_divergence
from podling.tools.explore.errors import Exited, Skipped, Stuck
from podling.tools.explore.observing.fields import Key, is_built_in
from podling.tools.explore.observing.ignoring import Ignored
from podling.tools.explore.observing.states import Difference
from podling.tools.explore.planning import schedules
from podling.tools.explore.planning.patience import PATIENCE_MAX, TAKEOVER_MAX
from podling.tools.explore.planning.schedules import Fault, Schedule, Write
from podling.tools.explore.running.run import Run, StepState
from podling.tools.explore.running.supervised import OperatorState
from podling.tools.explore.trying import complaints, injection

BRIEF_SECONDS = 0.3
"""How long the expected state must last in the steps before the fault."""
AFTERMATH_SECONDS = 1.0
"""How long it must last in the steps after the fault."""


def observe(run: Run, shift: int) -> list[Observation]:
    """Run all steps without faults. Raises what `Run.wait` raises."""
    seen = []
    journal = run.journal
    run.record()
    for step in range(len(run.scenario.steps) + 1):
        # Offset each reference run's resource versions by adding and removing fault rules. A field
        # that copies a resource version then differs in every run, and counts as random.
        for _ in range(shift):
            run.cluster.faults.drop_watch(user="nobody").remove()
        journal.history.mark()
        run.begin(step)
        run.wait(run.has_settled)
        rest = run.pace.rest
        run.patience.note_step(run.pace.longest_rest, spins=rest.spun > rest.quiet)
        seen.append(_observation(run))
    return seen


def _observation(run: Run) -> Observation:
    journal = run.journal
    requests = run.requests()
    own = {each.revision for each in requests}
    given = (obj for revision, obj in journal.creations.items() if revision not in own)
    return Observation(
        journal.snapshot.copy(),
        requests,
        journal.touched,
        run.step_seconds,
        journal.history.copy(),
        complaints.current_signals(run),
        set(journal.signals),
        set(map(str, complaints.refusals(run))),
        [each for each in given if not is_built_in(Key.of(each).group)],
    )


class Comparison:
    """Judges one run against the baseline."""

    def __init__(self, run: Run, baseline: Baseline) -> None:
        self._run = run
        self._baseline = baseline
        self._expectations = Expectations(baseline)
        self._failed: Write | None = None
        """The write that the fault made fail, until the operator retries it."""
        self._after_fault: list[Write] = []
        """The writes of the step that has had the fault."""
        self._compared: tuple[tuple[int, int], list[Difference]] | None = None
        run.usual_seconds = baseline.seconds
        run.seconds_max += 2 * (run.scenario.patience or PATIENCE_MAX)

    def attempt(self, schedule: Schedule) -> Problem | None:
        """Try a schedule. Raises Skipped, also if the run goes wrong before the fault."""
        run = self._run
        run.record()
        revision = self._reach_fault(schedule)
        self._expectations = Expectations(self._baseline, schedule)
        self._compared = None
        if schedule.fault in (Fault.ERROR, Fault.CONFLICT):
            self._failed = schedule.write
        problem = self._run_from_fault(schedule, revision)
        if run.scenario.trials:
            try:
                usual = set[str]().union(*self._baseline.refusals)
                complaints.require_rights(run, usual, lambda _: problem is None)
            except Stuck as refused:
                return Problem(run.step, stuck=refused, origins=refused.origins)
        if problem:
            writes = self._baseline.writes[schedule.step]
            problem.reaction, problem.origins = find_divergence(schedule, writes, self._after_fault)
        return problem

    def _run_from_fault(self, schedule: Schedule, revision: int) -> Problem | None:
        run = self._run
        try:
            injection.inject(run, schedule, revision)
            problem = self._await_expected_state(run.patience.rest)
        except Stuck as stuck:
            problem = self._problem(stuck)
        finally:
            run.patience.awaited.pop(self, None)
        self._after_fault = list(self._writes())
        self._failed = None
        last = run.step if schedule.misses_two_steps else len(run.scenario.steps)
        while not problem and run.step < last:
            run.begin(run.step + 1)
            problem = self._await_expected_state(min(AFTERMATH_SECONDS, run.scenario.settle))
        return problem

    def control(self, step: int) -> Problem | None:
        """Run without a fault, but wait at a step as long as for a finding. Raises Skipped."""
        run = self._run
        self.pass_steps(range(step))
        run.begin(step)
        try:
            # A heartbeat may keep the cluster from ever being idle for that long.
            run.wait(lambda: run.is_step_done and run.pace.stalled >= run.patience.seconds)
        except Stuck as stuck:
            return self._problem(stuck)
        if problem := self._await_expected_state(BRIEF_SECONDS):
            self._baseline.add_races(step, problem.differences)
        return problem

    def time_takeover(self, clock: Callable[[], float]) -> float | None:
        """Return how long a restarted operator ignores a step, or None if it does so for good.

        That reveals a lock of any kind, also one outside the cluster. Raises Skipped and Stuck.
        """
        run = self._run
        own, *later = self._baseline.writes
        locks = {write._replace(nth=0) for write in own}
        work = [[each for each in made if each._replace(nth=0) not in locks] for made in later]
        step = next((number for number, made in enumerate(work, 1) if made), 0)
        if not step:
            return 0.0
        self.pass_steps(range(step))
        run.record()
        run.has_fault = True
        run.crash()
        run.restart()
        run.wait(lambda: run.supervised.state in (OperatorState.TAKING_OVER, OperatorState.UP))
        run.supervised.state = OperatorState.UP
        began = clock()

        def has_reacted() -> bool:
            return any(write.matches(each) for each in run.requests() for write in work[step - 1])

        run.wait(lambda: run.is_resting(BRIEF_SECONDS))
        run.begin(step)
        run.wait(lambda: has_reacted() or run.pace.elapsed > TAKEOVER_MAX)
        if not has_reacted():
            return None
        is_prompt = run.pace.elapsed < run.usual_seconds[step] + run.scenario.settle
        return 0.0 if is_prompt else clock() - began + run.scenario.settle

    def compare_writes(self) -> tuple[list[str], list[str]]:
        """Return the writes of this step that only this run has made, and those that it has not."""
        actual, usual = (
            dict.fromkeys(str(write._replace(nth=1)) for write in each)
            for each in (self._writes(), self._baseline.writes[self._run.step])
        )
        extra = [each for each in actual if each not in usual]
        return extra, [each for each in usual if each not in actual]

    def _writes(self) -> dict[Write, int]:
        """Return the operator's writes in this step, each with its revision."""
        requests = self._run.requests()
        masking = self._baseline.names.masking(self._run.journal.snapshot)
        made = schedules.writes(requests, masking)
        return {write: each.revision for write, each in zip(made, requests, strict=True)}

    def _reach_fault(self, schedule: Schedule) -> int:
        """Run up to the fault. For an old view, return the revision that it is to show."""
        revision = 0
        if schedule.fault is Fault.OLD_VIEW and schedule.write:
            self.pass_steps(range(schedule.step + 1))
            if schedule.write not in (made := self._writes()):
                raise Skipped("the operator did not make the write in this run", is_chance=True)
            revision = made[schedule.write] - 1
            self.pass_steps(range(schedule.step + 1, schedule.last_step + 1))
        else:
            self.pass_steps(range(schedule.step + 1 if schedule.is_at_rest else schedule.step))
        return revision

    def pass_steps(self, steps: range) -> None:
        """Run steps that have no fault. Raises Skipped if one differs all the same."""
        for step in steps:
            self._run.begin(step)
            if problem := self._await_expected_state(BRIEF_SECONDS):
                # An aborted run is incomplete, so its differences are not races.
                if not problem.stuck:
                    self._baseline.add_races(step, problem.differences)
                what = problem.stuck.summary if problem.stuck else "the run differs"
                is_exit = isinstance(problem.stuck, Exited)
                log = f" (its log ends with: {self._run.log(1)[:200]})" if is_exit else ""
                raise Skipped(f"{what} before the fault{log}", is_chance=True)

    def _await_expected_state(self, seconds: float) -> Problem | None:
        """Wait until the expected state has lasted for `seconds`, or else return the problem."""
        run = self._run

        def is_over() -> bool:
            self._time_back_off()
            is_late = self._is_out_of_patience()
            if run.is_step_done and (is_late or run.is_resting(seconds)) and self._is_final():
                return run.is_resting(seconds)  # A lack of patience is no reason to pass it.
            return is_late

        try:
            run.wait(is_over)
            if not self._is_final() and run.retry_failed_step():
                run.wait(is_over)
        except Stuck as stuck:
            return self._problem(stuck)
        if not run.is_step_done:
            return self._problem(run.timeout_error())
        if self._differences():
            return self._problem(run.failure)
        run.journal.history.mark()
        return None

    def _is_final(self) -> bool:
        """Return whether no differences remain except replacements, which waiting cannot undo."""
        return all(each.change == "replaced" for each in self._differences())

    def _time_back_off(self) -> None:
        run = self._run
        if self._failed is None:
            return
        is_news = not run.pace.idle or self not in run.patience.awaited
        if is_news and sum(map(self._failed.matches, run.requests())) >= self._failed.nth:
            run.patience.back_offs.append(run.pace.longest_pause)
            run.patience.awaited.pop(self, None)
            self._failed = None
        else:
            run.patience.awaited[self] = run.pace.idle

    def _is_out_of_patience(self) -> bool:
        run = self._run
        pace = run.pace
        if not (run.is_step_done or run.step_state is StepState.RUNNING):
            return False
        if run.supervised.is_coming_up:
            return False  # It has until the step's timeout.
        patience = run.patience.in_step(pace.longest_pause, awaits_repeat=bool(self._failed))
        if not run.is_step_done:
            patience += 2 * run.usual_seconds[run.step]
        return pace.idle >= patience or (pace.stalled >= 2 * patience and not self._is_final())

    def _problem(self, stuck: Stuck | None) -> Problem:
        run = self._run
        problem = Problem(run.step, self._differences(), stuck, run.pace.idle, bool(self._failed))
        if stuck or not self._is_final():
            problem.patience = max(run.patience.seconds, run.pace.idle)
        return problem

    def _differences(self) -> list[Difference]:
        run = self._run
        version = run.step, run.pace.changes
        if self._compared is None or self._compared[0] != version:
            found = self._expectations.unmet(run.step, run.journal.snapshot, run.journal.history)
            ignored = Ignored(run.scenario.ignore)
            self._compared = version, [each for each in found if not ignored.has_place(*each.place)]
        return self._compared[1]
