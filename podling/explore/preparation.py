"""Makes the cluster from which all runs are forked, and explains a scenario that does not work."""

import contextlib
from collections.abc import Iterator

from podling.cluster.waiting import Deadline, WaitTimeout
from podling.explore import actions
from podling.explore.errors import ExploreError, Stuck
from podling.explore.run import Run
from podling.explore.scenario import Scenario, Step, name_of
from podling.testing.handle import ClusterFork, ClusterHandle

_HINTS = {
    "failed calling webhook": "To have webhooks call the operator, name its webhook port.",
    "forbidden": "The operator's ServiceAccount may lack a right.",
}


@contextlib.contextmanager
def prepared(cluster: ClusterHandle, scenario: Scenario) -> Iterator[ClusterFork]:
    """Yield a fork in which the setup has run. Raises ExploreError."""
    if not scenario.operator or not scenario.steps:
        raise ExploreError("a scenario needs an operator and at least one step")
    with cluster.fork() as parent:
        for step in scenario.setup:
            _set_up(parent, step, scenario)
        parent.clock.wait_until_idle()
        _warm_up(parent)
        yield parent


def explain(run: Run, stuck: Stuck) -> str:
    """Return the message for a run that does not work even without faults."""
    text = f"without any fault, at {run.scenario.title(run.step)}, {stuck}"
    if log := run.operator.log():
        text += f"\n\nThe operator's log ends with:\n{log}"
    return "\n\n".join((text, *(hint for sign, hint in _HINTS.items() if sign in text)))


def _set_up(parent: ClusterFork, step: Step, scenario: Scenario) -> None:
    action = actions.begin(step, parent, scenario.cwd)
    try:
        with contextlib.suppress(WaitTimeout):
            Deadline(scenario.timeout).wait_for(lambda: action.status is not None, str)
        if action.status != 0:
            what = "fails" if action.status else f"does not end within {scenario.timeout:g} s"
            raise ExploreError(f"the setup ({name_of(step)}) {what}\n{action.tail()}".rstrip())
    finally:
        action.kill()


def _warm_up(parent: ClusterFork) -> None:
    """Have the server load and compute once what each fork would otherwise do again."""
    parent.faults.rules()
    for path in ("writers", "writes?last=1"):
        parent.api.control("GET", path)
    parent.api.request("GET", "/openapi/v3")
