"""Makes the cluster from which all runs are forked, and explains a scenario that does not work."""

import contextlib
from collections.abc import Iterator

import msgspec

from podling.cluster.waiting import Deadline, WaitTimeout, no_message
from podling.kube import kinds
from podling.kube.client.discovery import AGGREGATED
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object
from podling.tools.explore.errors import ExploreError, Skipped, Stuck
from podling.tools.explore.running import actions
from podling.tools.explore.running.run import SHOWN_LINES, Run
from podling.tools.explore.scenario import Answer, Scenario, Step
from podling.tools.harness.handle import ClusterFork, ClusterHandle
from podling.tools.harness.operators import ADVICE
from podling.tools.judging import known_secrets

_HINTS = ADVICE | {
    "failed calling webhook": "To have webhooks call the operator, name its webhook port.",
    "forbidden": "The operator's ServiceAccount may lack a right.",
}


@contextlib.contextmanager
def prepared_fork(cluster: ClusterHandle, scenario: Scenario) -> Iterator[ClusterFork]:
    """Yield a fork in which the setup has run. Raises ExploreError."""
    if not scenario.operator or not (scenario.steps or scenario.sample):
        raise ExploreError("a scenario needs an operator and at least one step, or a sample")
    with cluster.fork() as parent:
        scenario.secrecy.add(known_secrets.read(parent.api))
        for each in reversed(scenario.exec):  # The newest rule wins.
            answer = msgspec.convert(each, Answer)
            parent.pods.answer(answer.command, answer.output, answer.exit_code, name=answer.pod)
        for step in scenario.setup:
            _set_up(parent, step, scenario)
        parent.clock.wait_until_idle()
        definitions = parent.api.request("GET", kinds.CUSTOM_RESOURCE_DEFINITION.path())["items"]
        scenario.secrecy.public_names += map(meta.name, definitions)
        _warm_up(parent, definitions)
        yield parent


def explain(run: Run, stuck: Stuck | Skipped) -> str:
    """Return the message for a run that does not work even without faults."""
    text = f"without any fault, at {run.scenario.title(run.step)}, {stuck}"
    if log := run.log():
        text += f"\n\nThe operator's log ends with:\n{log}"
    return "\n\n".join((text, *(hint for sign, hint in _HINTS.items() if sign in text)))


def _set_up(parent: ClusterFork, step: Step, scenario: Scenario) -> None:
    action = actions.begin(step, parent, scenario.cwd)
    try:
        with contextlib.suppress(WaitTimeout):
            Deadline(scenario.timeout).wait_for(lambda: action.status is not None, no_message)
        if action.status != 0:
            output = action.output()
            scenario.secrecy.add(known_secrets.sent_values(parent.api))
            lines = scenario.secrecy.output(output).splitlines()[-SHOWN_LINES:]
            what = "fails" if action.status else f"does not end within {scenario.timeout:g} s"
            raise ExploreError("\n".join([f"the setup ({scenario.name_of(step)}) {what}", *lines]))
    finally:
        action.kill()


def _warm_up(parent: ClusterFork, definitions: list[Object]) -> None:
    """Have the server load and compute once what each fork would otherwise do again."""
    api = parent.api
    for path in ("faults", "refusals", "writers", "writes?last=1", "rbac/activity?user=nobody"):
        api.control("GET", path)
    for path in ("/api", "/apis"):
        api.request("GET", path, accept=AGGREGATED)
    groups = {"api", "apis/apps", *(f"apis/{each['spec']['group']}" for each in definitions)}
    for name, document in api.request("GET", "/openapi/v3")["paths"].items():
        if name.rpartition("/")[0] in groups:
            api.request("GET", document["serverRelativeURL"])
    with contextlib.suppress(errors.NotFound):  # Its controller may be turned off.
        parent.kubeconfig_for("default")
