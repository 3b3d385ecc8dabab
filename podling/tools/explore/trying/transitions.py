"""Tests one change of a spec from A to B.

Updating A to B must give the same state as creating B, and reverting it the same as creating A.
"""

import contextlib
import dataclasses
from collections.abc import Iterator
from functools import partial
from itertools import pairwise

from podling.kube.objects.comparison import dotted
from podling.kube.objects.meta import Object
from podling.tools.explore.comparing.baseline import REFERENCES, Baseline
from podling.tools.explore.comparing.problems import Problem, never_updates
from podling.tools.explore.errors import Inconclusive, Skipped, Stuck
from podling.tools.explore.observing.fields import READY
from podling.tools.explore.observing.states import CLAIM, STORES, Difference, State
from podling.tools.explore.planning import kubectl
from podling.tools.explore.planning.sample import (
    CHANGED,
    CHANGED_BACK,
    CREATED,
    Sample,
    merge_patch,
)
from podling.tools.explore.planning.schedules import Schedule
from podling.tools.explore.planning.spec_changes import WORD, Change
from podling.tools.explore.running.run import Run
from podling.tools.explore.running.runs import Runs
from podling.tools.explore.trying import comparison, complaints
from podling.tools.explore.trying.user import User

_KEPT_ON_PURPOSE = (*STORES, "Job")


class Transitions:
    """Runs the spec changes. The baseline's step `CREATED` must create the sample."""

    def __init__(self, runs: Runs, baseline: Baseline, sample: Sample) -> None:
        self.sample = sample
        self._runs = runs
        self._baseline = baseline

    @contextlib.contextmanager
    def attempt(
        self, schedule: Schedule, *, is_repeat: bool
    ) -> Iterator[tuple[Run, Problem | None]]:
        """Yield the finished run with its problem. Raises Skipped.

        Only a repeat takes the time to learn which of B's values are random.
        """
        change = Change.parse(schedule.change)
        changed = change.apply_to(self.sample.obj)
        seen = []
        trouble = ""
        for number in range(REFERENCES if is_repeat else 1):
            with self._run(changed) as (user, refusals):
                try:
                    seen.append(comparison.observe(user.run, number))
                    trouble = self._rejection_reason(user, refusals, is_different=False)
                except Stuck as stuck:
                    if user.run.step != CREATED or stuck is user.run.failure:
                        raise Inconclusive(f"its creation does not work ({stuck})") from None
                    problem = Problem(CREATED, stuck=stuck, origins=stuck.origins)
                    problem.commands = [kubectl.create(changed)]
                    yield user.run, problem
                    return
        created = Baseline(seen) if is_repeat else self._baseline.with_expected_states(seen[0])
        if created.existing_keys(CREATED) < self._baseline.existing_keys(CREATED) and WORD in str(
            change.value
        ):
            trouble = "the operator seems to wait for an object whose name the explorer has made up"
        with self._run(self.sample.obj, changed, self.sample.obj) as (user, refusals):
            run = user.run
            run.record()
            comparison.Comparison(run, self._baseline).pass_steps(range(CHANGED))
            if is_repeat:  # An operator may rely on seeing a rollout, which takes time in reality.
                seconds = run.scenario.settle / 2
                run.cluster.faults.delay(seconds, user="podling:hollow-nodes", verb="delete")
            found = self._apply_and_revert(user, change, None if trouble else created, refusals)
            if trouble and not found:
                raise Inconclusive(trouble)
            yield run, found

    @contextlib.contextmanager
    def _run(self, *objects: Object) -> Iterator[tuple[User, list[str]]]:
        refusals: list[str] = []
        pairs = pairwise((self.sample.obj, *objects))
        steps = [self.sample.write_step(old, new, refusals) for old, new in pairs]
        with self._runs.new(dataclasses.replace(self._runs.scenario, steps=steps)) as run:
            yield User(run, self._baseline.usual_complaints(CREATED)), refusals

    def _rejection_reason(self, user: User, refusals: list[str], *, is_different: bool) -> str:
        """Return why the operator cannot use a value, if it says so. Raises Skipped and Stuck."""
        if refusals:
            raise Skipped(f"the API refuses the change ({user.run.redacted_tail(refusals[0])})")
        user.wait()
        refusal = complaints.check_refusals(user.run, user.usual)
        signal = complaints.unexpected_signal(user.run, user.usual)
        if not refusal and signal and (signal.is_alarm or is_different):
            return f"the operator refuses the change ({signal.text})"
        return refusal

    def _apply_and_revert(
        self, user: User, change: Change, created: Baseline | None, refusals: list[str]
    ) -> Problem | None:
        """Apply and revert the change. `created` is the baseline for creating B, if usable."""
        run = user.run
        first = self.sample.obj
        user.commands += self.sample.commands
        stages = [
            (first, self._baseline),
            (change.apply_to(first), created),
            (first, self._baseline),
        ]
        for (old, source), (new, target) in pairwise(stages[:2] if change.is_one_way else stages):
            differences = partial(self._differences, run, change, source, target)
            user.commands.append(kubectl.patch(self.sample.key, merge_patch(old, new)))
            try:
                run.begin(run.step + 1)
                user.wait()
                if run.step == CHANGED_BACK and refusals:
                    return None  # The API allows only one direction, which was compared.
                user.wait(bool if refusals else differences)
                trouble = self._rejection_reason(user, refusals, is_different=bool(differences()))
            except Stuck as stuck:
                return Problem(run.step, [], stuck, origins=stuck.origins, commands=user.commands)
            if trouble and target:
                raise Inconclusive(trouble)
            if differences():
                return self._problem(user, change, differences())
            # Errors that were reported for the new value must not excuse a failed revert.
            user.usual |= {each.text for each in complaints.current_signals(run)}
            user.usual |= set(map(str, complaints.refusals(run)))
        effects = self._baseline.differences(CREATED, created.expected[CREATED]) if created else []
        if created and all(self.sample.has(each.place) for each in effects):
            run.remarks.append(("These fields have no effect on any object", dotted(change.path)))
        return None

    def _differences(
        self, run: Run, change: Change, source: Baseline | None, target: Baseline | None
    ) -> list[Difference]:
        if target is None:
            return []
        found = target.differences(CREATED, target.names.state(run.journal.snapshot))
        left = source.expected[CREATED] if source else None
        if any(self.sample.has(e.place) and is_old_default(e, left, change) for e in found):
            if any(e.place.path[: len(change.path)] == change.path for e in found):
                return []  # The API has refused the change, or the operator has normalized it.
            raise Inconclusive(
                "the changed spec has kept a default from before, so it cannot be compared with a "
                "new object"
            )
        found = [
            e for e in filter_comparable(found) if matters(e, left) and not self.sample.has(e.place)
        ]
        return [each for each in found if not self._baseline.excuse_undeclared(each.place)]

    def _problem(self, user: User, change: Change, differences: list[Difference]) -> Problem:
        """Build the problem, with an origin for each object that was not updated or cleaned up."""
        run = user.run
        masking = self._baseline.names.masking(run.journal.snapshot)
        written = {masking.key(each.key) for each in run.requests()}
        origins: set[object] = set()
        for each in [e for e in differences if e.place.key != self.sample.key] or differences:
            key = each.place.key
            if run.step == CHANGED_BACK and each.expected is None:
                origins.add(("never removes", key))
            elif key not in written:
                origins.add(never_updates(key))
            if len(change.path) > 2:  # One piece of code usually handles a section of the spec.
                origins.add((change.path[:-1], key))
        problem = Problem(run.step, differences, None, run.pace.idle, patience=user.patience)
        return dataclasses.replace(problem, origins=origins, commands=user.commands)


def is_old_default(difference: Difference, source: State | None, change: Change) -> bool:
    """Return whether a spec field has kept an old default that the change might affect."""
    key, path = difference.place
    if difference.expected is None and path[:2] != change.path[:2]:
        return False  # An operator does not always store the defaults that it uses.
    before = (source.now.get(key) if source else None) or {}
    return path in before and before[path] == difference.actual


def filter_comparable(differences: list[Difference]) -> list[Difference]:
    """Drop the differences that arise because creating B stalled on a pending claim or pod.

    An updated object correctly keeps running with its old claims and pods.
    """
    if any(each.place.key.kind == CLAIM and each.expected == "Pending" for each in differences):
        return [each for each in differences if "volumeClaimTemplates" in each.place.path]
    if any(each.place.path in READY and not each.expected for each in differences):
        return [each for each in differences if each.place.path[:1] not in ((), ("status",))]
    return differences


def matters(difference: Difference, source: State | None) -> bool:
    """Return whether a difference is a real error, not a harmless trace of the update.

    `source` is the state that creating the previous spec produces.
    """
    key, path = difference.place
    if difference.change == "left over":
        return key.kind not in _KEPT_ON_PURPOSE and bool(source and source.now.get(key))
    if difference.change == "missing" or path == ("metadata", "finalizers"):
        return True
    before = (source.now.get(key) if source else None) or {}
    if key.kind == "Job" or (key.kind, before.get(("status", "phase"))) == ("Pod", "Succeeded"):
        return False  # What runs once is not run again for a new spec.
    if key.kind == CLAIM and path[:2] != ("spec", "resources"):
        return False  # Only a claim's size can be updated to match its template.
    if path[0] == "status" or "metadata" in path or difference.actual == "<time>":
        # Operators record their work there, so only what is left from the old spec is wrong.
        old = before.get(path) if source else difference.expected
        return bool(difference.actual == old)
    return True
