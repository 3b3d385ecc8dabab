"""Finds the pods and claims whose deletion does not end."""

from collections.abc import Iterator, Sequence
from typing import Final

from podling.diagnosis.facts import Facts
from podling.diagnosis.findings import Finding, Subject
from podling.diagnosis.network import remedies
from podling.diagnosis.wording import kubectl
from podling.diagnosis.workloads import Workload
from podling.kube import kinds
from podling.kube.objects import meta, pod_state, project_labels, volume_state, volumes
from podling.kube.objects.meta import Object

PATIENCE: Final = 45.0
"""The seconds for a finalizer's controller, after the grace period has ended."""


def find(facts: Facts, workloads: Sequence[Workload]) -> Iterator[Finding]:
    for workload in workloads:
        held = (each for each in workload.pods if _is_held(each) and _is_overdue(facts, each))
        if pod := next(held, None):
            subject = Subject.of("Pod", pod)
            summary = (
                f"{subject} is being deleted, but nothing removes its finalizer "
                f"{remedies.listed(meta.finalizers(pod))}."
            )
            command = remedies.patch(subject, {"/metadata/finalizers": []})
            remedy = f"If the finalizer's controller is gone for good, remove it: {command}"
            yield Finding("finalizer", subject, summary, remedy)
    for claim in facts.all(kinds.PERSISTENT_VOLUME_CLAIM):
        if _is_overdue(facts, claim) and (users := _users(facts, claim)):
            subject = Subject.of("PersistentVolumeClaim", claim)
            summary = f"The claim {subject} is being deleted, but the pod {users[0]} still uses it."
            command = kubectl(subject.namespace, "delete", "pod", *users)
            remedy = f"Save the data that you need. To let the claim and its data go: {command}"
            if project_labels.is_own(claim, subject.namespace):
                remedy = (
                    f"To keep the claim and its data: podling volume undelete {meta.key(claim)}. "
                    f"To let them go: {command}"
                )
            yield Finding("claim-in-use", subject, summary, remedy)


def _is_held(pod: Object) -> bool:
    """A move takes any time, and without its finalizer a drain would end before it."""
    finalizers = meta.finalizers(pod)
    return bool(finalizers) and volume_state.FINALIZER not in finalizers


def _is_overdue(facts: Facts, obj: Object) -> bool:
    return facts.seconds_since(meta.metadata(obj).get("deletionTimestamp")) >= PATIENCE


def _users(facts: Facts, claim: Object) -> list[str]:
    return sorted(
        name
        for name, pod in facts.in_namespace(kinds.POD, meta.namespace(claim)).items()
        if pod_state.node_name(pod)
        and not meta.is_deleting(pod)
        and any(used == meta.name(claim) for _, used in volumes.claims_of(pod))
    )
