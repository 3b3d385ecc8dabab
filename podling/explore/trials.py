"""The three kinds of run: to observe the operator, to try a fault, and to control a finding."""

from dataclasses import dataclass, field

from podling.explore import injection
from podling.explore.baseline import Baseline, Observation
from podling.explore.errors import Skipped, Stuck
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

    @property
    def signature(self) -> object:
        """Equal for problems that probably have one cause."""
        places = frozenset((each.place, each.change) for each in self.differences)
        return places or (self.stuck and self.stuck.summary)

    def shared_with(self, other: "Problem") -> "Problem | None":
        """Return the part of this problem that another run has too."""
        places = {each.place for each in other.differences}
        differences = [each for each in self.differences if each.place in places]
        is_stuck = self.stuck and other.stuck and self.stuck.summary == other.stuck.summary
        if self.step != other.step or not (differences or is_stuck):
            return None
        return Problem(self.step, differences, self.stuck if is_stuck else None)


def observe(run: Run, shift: int) -> list[Observation]:
    """Run all steps without faults. Raises what `Run.wait` raises."""
    seen = []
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
        run.seconds_max += 2 * (run.scenario.patience or PATIENCE_MAX)

    def attempt(self, schedule: Schedule) -> Problem | None:
        """Try a schedule. Raises Skipped, also if the run goes wrong before the fault."""
        run, scenario = self._run, self._run.scenario
        self._reach(schedule.step)
        try:
            injection.inject(run, schedule)
        except Stuck as stuck:
            return self._problem(stuck)
        if schedule.fault in (Fault.ERROR, Fault.CONFLICT) and scenario.patience is None:
            self._failed = schedule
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
        self._run.begin(step)
        return self._judge(self._patience)

    def _reach(self, step: int) -> None:
        for earlier in range(step):
            self._run.begin(earlier)
            if problem := self._judge(BRIEF_SECONDS):
                self._baseline.add_races(earlier, problem.differences)
                what = problem.stuck.summary if problem.stuck else "the run differs"
                raise Skipped(f"{what} before the fault", is_chance=True)

    def _excuse_uncreated(self, step: int) -> None:
        """An operator that misses a step need not create what was wanted only before it."""
        touched = self._baseline.touched
        self._excused = touched[step] - touched[step + 1]

    def _judge(self, seconds: float) -> Problem | None:
        """Wait until the expected state has lasted for `seconds`, or patience is at an end."""
        run = self._run
        try:
            run.wait(
                lambda: (run.is_resting(seconds) and not self._differences()) or self._gives_up()
            )
        except Stuck as stuck:
            return self._problem(stuck)
        if not run.is_step_done:
            return self._problem(run.hanging())
        if self._failed and self._has_repeated(self._failed):
            self.back_off = run.pace.longest_pause
        return self._problem(None) if self._differences() else None

    def _gives_up(self) -> bool:
        run, pace = self._run, self._run.pace
        patience = max(self._patience, 1.5 * pace.longest_pause if self._failed else 0)
        if not run.is_step_done:
            patience += 2 * self._baseline.seconds[run.step]
        if pace.idle < patience and (pace.stalled < 2 * patience or not self._differences()):
            return False
        if not (run.is_step_done or run.is_step_running):
            return False  # An operator that is starting has until the step's timeout.
        if self._failed and not self._has_repeated(self._failed):
            return pace.idle >= PATIENCE_MAX or pace.stalled >= 2 * PATIENCE_MAX
        return True

    def _has_repeated(self, schedule: Schedule) -> bool:
        write, run = schedule.write, self._run
        assert write is not None
        return sum(map(write.matches, run.journal.requests_of(run.operator.username))) >= write.nth

    def _problem(self, stuck: Stuck | None) -> Problem:
        return Problem(self._run.step, self._differences(), stuck)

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
