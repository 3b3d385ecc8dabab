"""Tries one change of a spec: changing A to B must end as creating B does, and back as A did."""

import contextlib
import dataclasses
from collections.abc import Iterator
from itertools import pairwise

from podling.explore.comparing.baseline import REFERENCES, Baseline
from podling.explore.comparing.problems import Problem
from podling.explore.errors import Skipped, Stuck
from podling.explore.observing.states import CLAIM, STORES, Difference, State
from podling.explore.planning.sample import CHANGED, CHANGED_BACK, CREATED, Sample
from podling.explore.planning.schedules import Schedule
from podling.explore.planning.spec_changes import WORD, Change
from podling.explore.running.run import Run
from podling.explore.running.runs import Runs
from podling.explore.trying import complaints, trials
from podling.kube.objects.meta import Object

_KEPT_ON_PURPOSE = (*STORES, "Job")
_READY = (("status", "readyReplicas"), ("status", "numberReady"))


class Transitions:
    """The baseline's step `CREATED` is the creation of the sample."""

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
        first = self.sample.obj
        change = Change.parse(schedule.change)
        second = change.applied(first)
        created = self._create(second, REFERENCES if is_repeat else 1)
        is_partial = created and created.existing(CREATED) < self._baseline.existing(CREATED)
        if is_partial and WORD in str(change.value):
            created = None  # The operator probably waits for an object of the name that we made up.
        with self._run(first, second, first) as (run, refusals):
            run.record()
            trials.Trial(run, self._baseline).pass_steps(range(CHANGED))
            if is_repeat:  # An operator may rely on seeing a rollout, which takes time in reality.
                seconds = run.scenario.settle / 2
                run.cluster.faults.delay(seconds, user="podling:hollow-nodes", verb="delete")
            try:
                problem = self._go(run, change, CHANGED, self._baseline, created, refusals)
                if refusals:
                    raise Skipped("the API refuses the change")
                if not (problem or change.is_one_way):
                    problem = self._go(run, change, CHANGED_BACK, created, self._baseline, refusals)
            except Stuck as stuck:
                problem = Problem(run.step, stuck=stuck)
            yield run, problem

    @contextlib.contextmanager
    def _run(self, *objects: Object) -> Iterator[tuple[Run, list[str]]]:
        refusals: list[str] = []
        pairs = pairwise((self.sample.obj, *objects))
        steps = [self.sample.writing(old, new, refusals) for old, new in pairs]
        with self._runs.new(dataclasses.replace(self._runs.scenario, steps=steps)) as run:
            yield run, refusals

    def _create(self, obj: Object, times: int) -> Baseline | None:
        """Return how the object's creation ends, or None if the operator cannot use the value."""
        seen = []
        for number in range(times):
            with self._run(obj) as (run, refusals):
                try:
                    seen.append(trials.observe(run, number))
                except Stuck:
                    return None
                if refusals:
                    raise Skipped("the API refuses the change")
                if complaints.of_run(run) - self._baseline.complaints:
                    return None
        return Baseline(seen) if times > 1 else self._baseline.expecting(seen[0])

    def _go(
        self,
        run: Run,
        change: Change,
        step: int,
        source: Baseline | None,
        target: Baseline | None,
        refusals: list[str],
    ) -> Problem | None:
        def differences() -> list[Difference]:
            if target is None or refusals:
                return []
            found = target.differences(CREATED, target.names.state(run.journal.snapshot))
            left = source.expected[CREATED] if source else None
            if any(self.sample.has(e.place) and is_old_default(e, left, change) for e in found):
                return []  # The spec has kept a default, and so is not that of the creation.
            found = comparable(found)
            return [e for e in found if matters(e, left) and not self.sample.has(e.place)]

        def is_over() -> bool:
            if run.is_step_done and run.pace.stalled >= 2 * run.patience.seconds:
                return True
            is_right = run.is_resting(run.scenario.settle) and not differences()
            return is_right or run.is_resting(run.patience.seconds)

        before = complaints.to_user(run)
        run.begin(step)
        run.wait(is_over)
        if not differences() or complaints.to_user(run) - before:
            return None
        return Problem(step, differences(), None, run.pace.idle, patience=run.patience.seconds)


def is_old_default(difference: Difference, source: State | None, change: Change) -> bool:
    """Return whether a field of the spec has kept a default on which the change has a bearing."""
    key, path = difference.place
    if difference.expected is None and path[:2] != change.path[:2]:
        return False  # An operator does not always write down the defaults that it uses.
    before = (source.now.get(key) if source else None) or {}
    return path in before and before[path] == difference.actual


def comparable(differences: list[Difference]) -> list[Difference]:
    """Leave out what differs because a creation has stopped at a pending claim or pod.

    A changed object goes on running with its old claims and pods, and has good reason to.
    """
    if any(each.place.key.kind == CLAIM and each.expected == "Pending" for each in differences):
        return [each for each in differences if "volumeClaimTemplates" in each.place.path]
    if any(each.place.path in _READY and not each.expected for each in differences):
        return [each for each in differences if each.place.path[:1] not in ((), ("status",))]
    return differences


def matters(difference: Difference, source: State | None) -> bool:
    """Return whether this is more than a trace of there having been a change.

    `source` is how the creation of the spec before the change ends.
    """
    key, path = difference.place
    if difference.change == "left over":
        return key.kind not in _KEPT_ON_PURPOSE and bool(source and source.now.get(key))
    if difference.change == "missing":
        return True
    before = (source.now.get(key) if source else None) or {}
    if key.kind == "Job" or (key.kind, before.get(("status", "phase"))) == ("Pod", "Succeeded"):
        return False  # What runs once is not run again for a new spec.
    if key.kind == CLAIM and path[:2] != ("spec", "resources"):
        return False  # Nothing else of a claim follows its template.
    if path[0] == "status" or "metadata" in path or difference.actual == "<time>":
        # Operators record their work there, so only what is left from the old spec is wrong.
        old = before.get(path) if source else difference.expected
        return bool(difference.actual == old)
    return True
