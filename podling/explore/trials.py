"""The three kinds of run: to observe the operator, to try a fault, and to control a finding."""

from dataclasses import dataclass, field, replace

from podling.explore import injection, schedules
from podling.explore.baseline import Baseline, Observation
from podling.explore.errors import Exited, Skipped, Stuck
from podling.explore.fields import Key
from podling.explore.run import Run
from podling.explore.schedules import Fault, Schedule
from podling.explore.states import Difference

BRIEF_SECONDS, AFTERMATH_SECONDS = 0.3, 1.0
"""How long the expected state must last in the steps before the fault, and in those after it."""
PATIENCE_MIN, PATIENCE_MAX = 10.0, 90.0


@dataclass(slots=True)
class Problem:
    """How a step has ended, if not as it does without faults."""

    step: int
    differences: list[Difference] = field(default_factory=list)
    stuck: Stuck | None = None
    seconds_idle: float = 0.0
    is_unrepeated: bool = False
    """Whether the fault failed a write, and the operator has not made it again."""
    patience: float = PATIENCE_MAX

    def is_hasty(self, patience: float) -> bool:
        """Whether the run has had much less patience than is now known to be needed."""
        return 1.25 * self.patience < patience

    def cause(self, schedule: Schedule) -> object:
        """Return a value that is equal for problems which probably have one cause."""
        kinds = {(key.kind, path, change) for (key, path), change, *_ in self.differences}
        symptom = frozenset(kinds) or (self.stuck and self.stuck.summary)
        return symptom, self.is_unrepeated, schedule.misses_step

    def shared_with(self, other: "Problem") -> "Problem | None":
        """Return the part of this problem that another run has too."""
        places = {each.place for each in other.differences}
        differences = [each for each in self.differences if each.place in places]
        is_stuck = self.stuck and other.stuck and self.stuck.summary == other.stuck.summary
        if self.step != other.step or not (differences or is_stuck):
            return None
        return replace(self, differences=differences, stuck=self.stuck if is_stuck else None)


def observe(run: Run, shift: int) -> list[Observation]:
    """Run all steps without faults. Raises what `Run.wait` raises."""
    seen = []
    run.record()
    for step in range(len(run.scenario.steps) + 1):
        # Rules take revisions too. An operator that copies resource versions must not find the
        # same ones in each of these runs, or they would be expected under a fault.
        for _ in range(shift):
            run.cluster.faults.drop_watch(user="nobody").remove()
        run.begin(step)
        run.wait(lambda: run.is_resting(run.scenario.settle))
        journal = run.journal
        requests = journal.requests_of(run.operator.username)
        seen.append(
            Observation(journal.snapshot.copy(), requests, journal.touched, run.step_seconds)
        )
    return seen


class Trial:
    """Judges one run against the baseline.

    `patience` is how long a cluster may be at rest in a wrong state, as an operator backs off.
    """

    def __init__(self, run: Run, baseline: Baseline, patience: float) -> None:
        self.back_off = 0.0
        """How long the operator has taken to repeat a write that failed."""
        self._run = run
        self._baseline = baseline
        self._patience = patience
        self._failed: Schedule | None = None
        """The schedule whose write the operator has yet to repeat."""
        self._excused: set[Key] = set()
        self._compared: tuple[tuple[int, int], list[Difference]] | None = None
        run.usual_seconds = baseline.seconds
        run.seconds_max += 2 * (run.scenario.patience or PATIENCE_MAX)

    def attempt(self, schedule: Schedule) -> Problem | None:
        """Try a schedule. Raises Skipped, also if the run goes wrong before the fault."""
        run, scenario = self._run, self._run.scenario
        self._reach(schedule.step)
        if schedule.fault in (Fault.ERROR, Fault.CONFLICT):
            self._failed = schedule
            run.record()
        try:
            injection.inject(run, schedule)
        except Stuck as stuck:
            return self._problem(stuck)
        if run.step > schedule.step:
            self._excuse_uncreated(schedule.step)
        problem = self._judge(scenario.settle)
        self._failed = None
        while not problem and run.step < len(scenario.steps):
            run.begin(run.step + 1)
            problem = self._judge(min(AFTERMATH_SECONDS, scenario.settle))
        return problem

    def control(self, step: int) -> Problem | None:
        """Run without a fault, but wait at a step as long as for a finding. Raises Skipped."""
        self._reach(step)
        run = self._run
        run.begin(step)
        try:
            # A heartbeat may keep the cluster from ever being idle for that long.
            run.wait(lambda: run.is_step_done and run.pace.stalled >= self._patience)
        except Stuck as stuck:
            return self._problem(stuck)
        if problem := self._judge(BRIEF_SECONDS):
            self._baseline.add_races(step, problem.differences)
        return problem

    def compare_writes(self) -> tuple[list[str], list[str]]:
        """Return the writes of this step that only this run has made, and those that it has not."""
        run, baseline = self._run, self._baseline
        requests = run.journal.requests_of(run.operator.username)
        made = schedules.writes(requests, baseline.names.masking(run.journal.snapshot))
        actual, usual = (
            dict.fromkeys(str(write._replace(nth=1)) for write in each)
            for each in (made, baseline.writes[run.step])
        )
        extra = [each for each in actual if each not in usual]
        return extra, [each for each in usual if each not in actual]

    def _reach(self, step: int) -> None:
        for earlier in range(step):
            self._run.begin(earlier)
            if problem := self._judge(BRIEF_SECONDS):
                if not problem.stuck:  # What a run that broke off lacks must still be compared.
                    self._baseline.add_races(earlier, problem.differences)
                what = problem.stuck.summary if problem.stuck else "the run differs"
                is_exit = isinstance(problem.stuck, Exited)
                log = f" (its log ends with: {self._run.log(1)[:200]})" if is_exit else ""
                raise Skipped(f"{what} before the fault{log}", is_chance=True)

    def _excuse_uncreated(self, step: int) -> None:
        """What a missed step leaves alone may be left from the one before, as a volume is."""
        touched = self._baseline.touched
        self._excused = touched[step] - touched[step + 1]

    def _judge(self, seconds: float) -> Problem | None:
        """Wait until the expected state has lasted for `seconds`, or patience is at an end."""
        run = self._run

        def is_over() -> bool:
            return (run.is_resting(seconds) and not self._differences()) or self._gives_up()

        try:
            run.wait(is_over)
            if self._differences() and run.repeat_failed_step():
                run.wait(is_over)
        except Stuck as stuck:
            return self._problem(stuck)
        if not run.is_step_done:
            return self._problem(run.hanging())
        if self._failed and not self._is_unrepeated():
            self.back_off = run.pace.longest_pause
        return self._problem(run.failure) if self._differences() else None

    def _gives_up(self) -> bool:
        run, pace = self._run, self._run.pace
        patience = run.scenario.patience or max(self._patience, 1.5 * pace.longest_pause)
        if not run.is_step_done:
            patience += 2 * run.usual_seconds[run.step]
        if pace.idle < patience and (pace.stalled < 2 * patience or not self._differences()):
            return False
        if not (run.is_step_done or run.is_step_running):
            return False  # An operator that is starting has until the step's timeout.
        if run.scenario.patience is None and self._is_unrepeated():
            return pace.idle >= PATIENCE_MAX or pace.stalled >= 2 * PATIENCE_MAX
        return True

    def _is_unrepeated(self) -> bool:
        if not (write := self._failed and self._failed.write):
            return False
        requests = self._run.journal.requests_of(self._run.operator.username)
        return sum(map(write.matches, requests)) < write.nth

    def _problem(self, stuck: Stuck | None) -> Problem:
        run = self._run
        is_unrepeated = self._is_unrepeated()
        patience = max(self._patience, run.pace.idle)
        return Problem(run.step, self._differences(), stuck, run.pace.idle, is_unrepeated, patience)

    def _differences(self) -> list[Difference]:
        run, baseline = self._run, self._baseline
        version = run.step, run.pace.changes
        if self._compared is None or self._compared[0] != version:
            state = baseline.names.state(run.journal.snapshot)
            excused = self._excused - state.created
            found = [
                each
                for each in baseline.differences(run.step, state)
                if each.change != "missing" or each.place.key not in excused
            ]
            self._compared = version, found
        return self._compared[1]
