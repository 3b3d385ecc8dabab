"""One workload or pod under examination, and the commands that change it."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlencode

import orjson

from podling.diagnosis import owner_summary, wording
from podling.diagnosis.facts import Facts, Question
from podling.diagnosis.findings import Finding, Subject
from podling.diagnosis.pod_summary import SET_UP
from podling.diagnosis.workloads import Workload
from podling.kube import kinds
from podling.kube.objects import conditions, meta, pod_state
from podling.kube.objects.meta import Object

CERTAIN: Final = 8
"""The seconds after which a plain error counts. Objects are often applied a little apart."""
LIKELY: Final = 20
"""The seconds after which a state counts that healthy applications pass through, too."""
SETTLING: Final = 120
"""For how many seconds a new pod may fail because another one is still starting."""
_SPEC_PATHS: Final = {
    "Deployment": "/spec/template/spec",
    "StatefulSet": "/spec/template/spec",
    "DaemonSet": "/spec/template/spec",
    "CronJob": "/spec/jobTemplate/spec/template/spec",
}
"""The kinds that replace their pods after a change, and where they have the pods' spec."""


@dataclass(frozen=True, slots=True)
class Case:
    facts: Facts
    workload: Workload
    pod: Object
    """Empty if the rule is about the workload as a whole."""

    @property
    def subject(self) -> Subject:
        return self.workload.subject

    @property
    def spec(self) -> Object:
        return self.pod.get("spec") or self.template_spec

    @property
    def template_spec(self) -> Object:
        return (self.workload.template or {}).get("spec") or {}

    @property
    def age(self) -> float:
        """The seconds since the pod came to its node or, without one, since it was created."""
        return _age(self.facts, self.pod)

    @property
    def uptime(self) -> float:
        """Like `age`, but it begins anew when a node that was stopped sets the pod up again."""
        return _uptime(self.facts, self.pod)

    def seconds_in(self, condition: str) -> float:
        """Return for how long one of the pod's conditions has had its status."""
        since = (conditions.of(self.pod, condition) or {}).get("lastTransitionTime")
        return self.facts.seconds_since(since) if since else self.age

    def seconds_since(self, event: Object) -> float:
        return self.facts.seconds_since(owner_summary.last_seen(event))

    def events(self, reason: str, *, of_any: bool = False) -> Sequence[Object]:
        """Ask for the Events of the pod or of any object, also Normal ones, newest first."""
        fields = f"reason={reason}" + (
            "" if of_any else f",involvedObject.uid={meta.uid(self.pod)}"
        )
        path = kinds.EVENT.path("" if of_any else self.subject.namespace)
        path += f"?{urlencode({'fieldSelector': fields})}"
        body = self.facts.ask(Question(path, f"the Events with the reason {reason}"))
        found = orjson.loads(body).get("items") or () if body else ()
        return sorted(found, key=owner_summary.last_seen, reverse=True)

    def may_wait_for_others(self, failed_ago: float = 0) -> bool:
        """Whether the pod is new, and another workload was still starting when it failed."""
        if self.uptime >= SETTLING:
            return False
        own = set(map(meta.uid, self.workload.pods))
        return any(
            meta.uid(each) not in own and _was_starting(self.facts, each, failed_ago)
            for each in self.facts.in_namespace(kinds.POD, self.subject.namespace).values()
        )

    def finding(
        self,
        cause: str,
        predicate: str,
        remedy: str,
        evidence: Iterable[str] = (),
        *,
        is_symptom: bool = False,
    ) -> Finding:
        """Return a finding whose summary is the subject, followed by `predicate`."""
        summary = f"{self.subject} {predicate}"
        summary += "" if summary.endswith((".", "?", "…")) else "."
        quoted = tuple(filter(None, evidence))
        return Finding(cause, self.subject, summary, remedy, quoted, is_symptom=is_symptom)

    def kubectl(self, *arguments: str) -> str:
        return wording.kubectl(self.subject.namespace, *arguments)

    def describe(self) -> str:
        return self.kubectl("describe", "pod", meta.name(self.pod))

    def edit(self, advice: str) -> str:
        """Return a remedy that opens the workload. `advice` is a sentence without its end."""
        if self.workload.obj is None:
            shown = self.kubectl("get", "pod", meta.name(self.pod), "-o", "yaml")
            return f"{advice}, in the {self.subject.kind} that makes this pod: {shown}"
        if self.subject.kind not in _SPEC_PATHS:
            shown = self.kubectl("get", self._target, "-o", "yaml")
            return f"{advice}, and create the {self.subject.kind} again. See it with: {shown}"
        return f"{advice}: {self.kubectl('edit', self._target)}"

    def change(self, advice: str, path: str | None, value: object) -> str:
        """Return a remedy that sets a field, by its JSON pointer within `template_spec`."""
        if path is None or self.workload.obj is None or self.subject.kind not in _SPEC_PATHS:
            return self.edit(advice)
        operation = "add" if path.count("/") == 1 else "replace"  # The spec may lack the field.
        step = {"op": operation, "path": _SPEC_PATHS[self.subject.kind] + path, "value": value}
        patch = orjson.dumps([step]).decode()
        command = self.kubectl("patch", self._target, "--type=json", "-p", patch)
        if self.subject.kind == "StatefulSet" and self.pod:  # It replaces no pod that is unready.
            name = meta.name(self.pod)
            command += f" && {self.kubectl('delete', 'pod', name, '--ignore-not-found')}"
        return f"{advice}: {command}"

    @property
    def _target(self) -> str:
        return f"{self.subject.kind.lower()}/{self.subject.name}"


def _age(facts: Facts, pod: Object) -> float:
    began = (pod.get("status") or {}).get("startTime")
    return facts.seconds_since(began) if began else facts.age(pod)


def _uptime(facts: Facts, pod: Object) -> float:
    set_up = conditions.of(pod, SET_UP) or {}
    since = set_up.get("status") == "True" and set_up.get("lastTransitionTime")
    return facts.seconds_since(since) if since else _age(facts, pod)


def _was_starting(facts: Facts, pod: Object, ago: float) -> bool:
    uptime = _uptime(facts, pod)
    if not pod_state.node_name(pod) or not pod_state.is_active(pod) or uptime >= SETTLING:
        return False
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    ends = ((each.get("lastState") or {}).get("terminated") for each in statuses)
    has_ended = any(facts.seconds_since(each.get("finishedAt")) <= uptime for each in ends if each)
    if (meta.controller_of(pod) or {}).get("kind") == kinds.JOB.kind:
        return not has_ended  # It may be a migration, or make a Secret.
    if (since := pod_state.ready_since(pod)) is not None:
        return facts.now - since <= ago and not has_ended
    # Only a failing probe is part of an ordinary start.
    return not any(
        each.get("reason") in ("BackOff", "Failed", "FailedMount")
        and facts.seconds_since(owner_summary.last_seen(each)) <= uptime + 1
        for each in facts.warnings(pod)
    )


def listing(names: Iterable[str], most: int = 4) -> str:
    """Join some names for a sentence."""
    ordered = sorted(set(names))
    if len(ordered) > most:
        ordered[most:] = [f"{len(ordered) - most} more"]
    return " and ".join(filter(None, (", ".join(ordered[:-1]), *ordered[-1:])))
