"""Plans and runs the trials, which test everyday events in an object's life without any fault."""

import contextlib
import dataclasses
from collections.abc import Callable, Iterator
from functools import partial

from podling.kube import kinds
from podling.kube.objects.comparison import dotted
from podling.tools.explore.comparing import children
from podling.tools.explore.comparing.baseline import Baseline
from podling.tools.explore.comparing.problems import Problem
from podling.tools.explore.errors import Inconclusive, Stuck
from podling.tools.explore.observing.states import Place
from podling.tools.explore.planning.patience import PATIENCE_MAX
from podling.tools.explore.planning.sample import Sample
from podling.tools.explore.planning.schedules import Fault, Schedule
from podling.tools.explore.running.run import Run
from podling.tools.explore.running.runs import Runs
from podling.tools.explore.trying import comparison, drift, life_cycle, neighbors
from podling.tools.explore.trying.subject import Subject


class Trials:
    """A trial is a function of a `Subject`. It returns a problem, or raises Stuck or Skipped."""

    def __init__(self, runs: Runs, baseline: Baseline, sample: Sample) -> None:
        self._runs = runs
        self._baseline = baseline
        self._sample = sample
        self.plan: dict[Schedule, Callable[[Subject], Problem | None]] = {}
        if runs.scenario.upgrade_from:
            upgrade = partial(life_cycle.upgrade, runs.scenario.operator)
            self._add("upgrade", "the old operator is replaced by the new one", upgrade)
        if runs.scenario.trials:
            self._plan_for_object()
            self._plan_for_children()

    @contextlib.contextmanager
    def attempt(
        self, schedule: Schedule, *, is_repeat: bool
    ) -> Iterator[tuple[Run, Problem | None]]:
        """Yield the finished run with its problem. Raises Skipped."""
        scenario = self._runs.scenario
        if schedule.trial == "upgrade":
            scenario = dataclasses.replace(scenario, operator=scenario.upgrade_from)
        trial = self.plan[schedule]
        if schedule.trial == "create" and self._baseline.refusals[self._sample.step]:
            trial = partial(life_cycle.create, needs_no_rights=self._ends_alike_with_all_rights())
        with self._runs.new(scenario) as run:
            subject = Subject(run, self._baseline, self._sample)
            if is_repeat:  # The operator's longest back-off may still be unknown.
                subject.user.patience = scenario.patience or PATIENCE_MAX
            try:
                problem = trial(subject)
            except Stuck as stuck:
                problem = Problem(run.step, stuck=stuck, origins=stuck.origins)
            if problem:
                problem.commands = subject.user.commands
            elif not self._baseline.writes[self._sample.step]:
                raise Inconclusive("the operator writes nothing when the object is created")
            yield run, problem

    def _ends_alike_with_all_rights(self) -> bool:
        scenario = self._runs.scenario
        steps = scenario.steps[: self._sample.step]
        with self._runs.new(dataclasses.replace(scenario, steps=steps)) as run:
            binding = {
                "metadata": {"name": "podling:explore"},  # Such a name is not compared.
                "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
                "subjects": [{"kind": "User", "name": run.operator.username}],
            }
            run.cluster.api.request("POST", kinds.CLUSTER_ROLE_BINDING.path(), binding)
            try:
                state = self._baseline.names.state(comparison.observe(run, 0)[-1].snapshot)
            except Stuck:
                return False
            return not self._baseline.differences(run.step, state)

    def _add(self, name: str, text: str, trial: Callable[[Subject], Problem | None]) -> None:
        self.plan[Schedule(self._sample.step, Fault.TRIAL, trial=name, description=text)] = trial

    def _plan_for_object(self) -> None:
        add = self._add
        add("create", "the object is created", life_cycle.create)
        add("delete", "the object is deleted", life_cycle.delete)
        add("second", "a second object is created and deleted", neighbors.second)
        if self._sample.key.namespace:
            add("delete-namespace", "the namespace is deleted", life_cycle.delete_namespace)
            add("namesake", "another namespace gets an object of the same name", neighbors.namesake)
        add("long-name", "the object has a name of 63 characters", neighbors.long_name)
        add("labels", "another writer adds a label and an annotation", drift.labels)
        if any(each.kind == "Pod" for each in self._baseline.touched[self._sample.step]):
            add("sidecar", "a webhook adds a sidecar to the pods", drift.sidecar)
            if life_cycle.changes_of_pods(self._sample):
                text = "the pods of a change never get Ready, and the change is undone"
                add("bad-change", text, life_cycle.bad_change)

    def _plan_for_children(self) -> None:
        step = self._sample.step
        objects = self._baseline.expected[step].now
        for key in sorted(self._baseline.made[step]):
            values = objects.get(key)
            if values is None or not children.is_restorable(key, values):
                continue
            name = str(key).replace(" ", ":")
            self._add(f"delete-child:{name}", f"{key} is deleted", partial(drift.delete, key))
            for path in children.editable_paths(key, values, objects.get(self._sample.key) or {}):
                if self._baseline.is_steady(step, place := Place(key, path)):
                    text = f"somebody changes {dotted(path)} of {key}"
                    self._add(f"edit-child:{name}:{dotted(path)}", text, partial(drift.edit, place))
