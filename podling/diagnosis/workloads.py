"""Groups pods under the object that their user edits, so that a cause is given once."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from podling.diagnosis import pod_summary
from podling.diagnosis.facts import Facts
from podling.diagnosis.findings import Subject
from podling.kube import kinds
from podling.kube.objects import database_roles, meta, pod_state
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import ONE_OFF

OWNERS: Final = (
    kinds.DEPLOYMENT,
    kinds.STATEFUL_SET,
    kinds.DAEMON_SET,
    kinds.CRON_JOB,
    kinds.JOB,
    kinds.REPLICA_SET,
)


@dataclass(slots=True)
class Workload:
    """The topmost owner of some pods, or a pod without an owner."""

    subject: Subject
    obj: Object | None
    """None if it is a custom resource, or is gone."""
    parts: list[Object] = field(default_factory=list)
    """Its ReplicaSets or Jobs."""
    pods: list[Object] = field(default_factory=list)
    """Newest first, including those that have finished or are being deleted."""

    @property
    def template(self) -> Object | None:
        """The metadata and spec of the pods that it makes now."""
        if self.obj is None or self.subject.kind == kinds.POD.kind:
            return self.obj
        spec = self.obj["spec"]
        template: Object | None = spec.get("jobTemplate", self.obj)["spec"].get("template")
        return template

    @property
    def is_down(self) -> bool:
        return not any(pod_state.is_active(pod) and pod_state.is_ready(pod) for pod in self.pods)


def group(facts: Facts) -> Sequence[Workload]:
    """Return all workloads, also those without pods, in the order of their subjects."""
    owners = {meta.uid(each): (kind.kind, each) for kind in OWNERS for each in facts.all(kind)}
    found: dict[Subject, Workload] = {}

    def workload_of(kind: str, obj: Object) -> Workload:
        top, seen = None, set()
        while (reference := meta.controller_of(obj)) and reference["uid"] not in seen:
            seen.add(reference["uid"])
            if reference["uid"] not in owners:
                # Of an operator's workload, the StatefulSet says more than the custom resource.
                if kind == kinds.POD.kind and reference["kind"] != kinds.NODE.kind:
                    top = Subject(reference["kind"], meta.namespace(obj), reference["name"])
                break
            kind, obj = owners[reference["uid"]]
        subject = top or Subject.of(kind, obj)
        return found.setdefault(subject, Workload(subject, None if top else obj))

    for kind, obj in owners.values():
        if (workload := workload_of(kind, obj)).obj is not obj:
            workload.parts.append(obj)
    for pod in sorted(facts.all(kinds.POD), key=pod_state.age_rank, reverse=True):
        # The record of a database's roles says what is wrong with its standby.
        if not (pod_summary.is_control_plane(pod) or database_roles.is_standby(pod)):
            workload_of(kinds.POD.kind, pod).pods.append(pod)
    ordered = (found[subject] for subject in sorted(found, key=lambda s: (s[1:], s.kind)))
    return [it for it in ordered if ONE_OFF not in meta.labels(it.obj or it.pods[0])]
