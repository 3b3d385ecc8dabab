"""Containers that go on running while the kernel kills their workers for memory."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from podling.diagnosis.facts import Facts
from podling.diagnosis.findings import Finding
from podling.diagnosis.pod_summary import MEMORY_SECONDS
from podling.diagnosis.pods.case import Case
from podling.diagnosis.pods.containers import Container, containers
from podling.diagnosis.workloads import Workload
from podling.kube.objects import failing_requests, pod_state, quantity

EXPLAINS_SECONDS: Final = 120
"""For so long, a kill is taken for the cause of the workload's other failures."""


def find(facts: Facts, workloads: Sequence[Workload]) -> Iterator[Finding]:
    for workload in workloads:
        pods = (
            each for each in workload.pods if facts.warnings(each) and pod_state.is_active(each)
        )
        suspects = (each for pod in pods for each in containers(Case(facts, workload, pod)))
        if found := next(filter(None, map(_examine, suspects)), None):
            yield found


def _examine(container: Container) -> Finding | None:
    case, event = container.case, container.warning(failing_requests.WORKER_KILLED)
    limit = ((container.spec.get("resources") or {}).get("limits") or {}).get("memory")
    if not event or not limit or not container.is_running:
        return None
    ago = case.seconds_since(event)
    if ago > min(failing_requests.RECENT_SECONDS, container.running_for):
        return None
    if container.last_end.get("reason") == "OOMKilled" and container.running_for < MEMORY_SECONDS:
        return None  # The cause `memory` says so.
    raised = str(max(quantity.parse(limit) * 2, quantity.parse("128Mi")))
    advice = f"Run fewer workers, or raise the limit, for example to {raised}"
    found = case.finding(
        "worker-memory",
        f"runs out of memory: a process in its {container} was killed at the limit of {limit}",
        case.change(advice, container.path("resources/limits/memory"), raised),
        container.error_lines(of_last_end=False),
    )
    return replace(found, affects=frozenset({case.subject})) if ago <= EXPLAINS_SECONDS else found
