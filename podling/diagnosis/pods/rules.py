"""Chooses the pods to judge, and gives each cause once for a workload."""

from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from podling.diagnosis import owner_summary
from podling.diagnosis.facts import Facts
from podling.diagnosis.findings import Finding, gravest
from podling.diagnosis.pods import (
    crashes,
    excuses,
    failed_pods,
    images,
    nodes,
    probes,
    refusals,
    scheduling,
    setup,
    volumes,
)
from podling.diagnosis.pods.case import Case
from podling.diagnosis.pods.containers import containers
from podling.diagnosis.workloads import Workload
from podling.kube.objects import conditions, meta, pod_state
from podling.kube.objects.meta import Object

SAMPLE: Final = 3
"""How many of a workload's pods in the same state are examined."""
_UNPLACED: Final = (volumes.on_absent_node, volumes.unfit, volumes.unusable_claim, scheduling.find)
_PLACED: Final = (
    volumes.unfit,
    images.find,
    setup.find,
    probes.killed,
    crashes.find,
    probes.unready,
)
_BATCH: Final = ("Job", "CronJob")
_REVISION: Final = "controller-revision-hash"


def find(facts: Facts, workloads: Sequence[Workload]) -> Iterator[Finding]:
    for workload in workloads:
        if not _is_at_rest(workload):
            yield from _of_workload(Case(facts, workload, {}))


def _is_at_rest(workload: Workload) -> bool:
    obj = workload.obj or {}
    spec = obj.get("spec") or {}
    is_finished = workload.subject.kind == "Job" and failed_pods.outcome(obj) == "Complete"
    is_off = spec.get("suspend") or spec.get("replicas") == 0
    return bool(meta.is_deleting(obj) or is_finished or is_off)


def _of_workload(case: Case) -> Iterator[Finding]:
    workload = case.workload
    kind, maker = _maker(workload)
    if workload.subject.kind == "Job" and failed_pods.outcome(maker):
        yield from filter(None, [failed_pods.given_up(case, maker)])
        return
    found = [failed_pods.of_bare_pod(case, maker) if kind == "Pod" else failed_pods.evicted(case)]
    if maker and not (kind == "Job" and failed_pods.outcome(maker)):
        found.append(refusals.find(case, kind, maker))
        found.append(failed_pods.of_job(case, maker) if kind == "Job" else None)
    troubled: set[str] = set()
    for alike in _suspects(case, maker):
        if first := gravest(map(_of_pod, alike[:SAMPLE])):
            found.append(first)
            troubled.update(meta.uid(each.pod) for each in alike)
    if workload.subject.kind == "CronJob" and not any(found):
        found.append(failed_pods.of_cron_job(case, _newest_first(workload.parts)))
    # A pod without a readiness probe is ready for a moment between its crashes.
    serving = (each for each in workload.pods if meta.uid(each) not in troubled)
    is_outage = workload.subject.kind not in _BATCH and not any(
        pod_state.is_active(each) and pod_state.is_ready(each) for each in serving
    )
    ranked = sorted(filter(None, found), key=lambda each: bool(each.excuse))
    by_cause = {each.cause: each for each in reversed(ranked)}
    for each in reversed(by_cause.values()):
        yield replace(each, is_outage=is_outage)


def _newest_first(objects: Sequence[Object]) -> list[Object]:
    return sorted(objects, key=pod_state.age_rank, reverse=True)


def _maker(workload: Workload) -> tuple[str, Object]:
    """Return the object that creates the workload's pods now, or {}, after its kind."""
    if workload.subject.kind == "Deployment":
        return "ReplicaSet", max(workload.parts, key=_revision, default={})
    if workload.subject.kind == "CronJob":
        return "Job", max(workload.parts, key=pod_state.age_rank, default={})
    return workload.subject.kind, workload.obj or {}


def _revision(replica_set: Object) -> tuple[int, str, tuple[str, str]]:
    number = meta.annotations(replica_set).get(owner_summary.REVISION, "")
    return len(number), number, pod_state.age_rank(replica_set)


def _suspects(case: Case, maker: Object) -> list[list[Case]]:
    """Group the pods that may be in trouble by their state, the likeliest first."""
    pods = [each for each in case.workload.pods if not pod_state.is_finished(each)]
    if case.workload.parts:  # The faults of a former revision may be what the new one mends.
        current = [each for each in pods if meta.is_controlled_by(each, maker)]
        pods = current if current or case.subject.kind == "CronJob" else pods
    groups: dict[Hashable, list[Case]] = defaultdict(list)
    for pod in sorted(pods, key=lambda each: (-_restarts(each), pod_state.age_rank(each))):
        if pod_state.has_completed(pod):
            continue
        if not pod_state.is_ready(pod) or _restarts(pod) or case.facts.warnings(pod):
            one = Case(case.facts, case.workload, pod)
            groups[_state(one)].append(one)
    return list(groups.values())


def _restarts(pod: Object) -> int:
    statuses = (pod.get("status") or {}).get("initContainerStatuses") or ()
    return pod_state.restarts(pod) + sum(int(each.get("restartCount", 0)) for each in statuses)


def _state(case: Case) -> Hashable:
    each_container: tuple[Hashable, ...] = tuple(
        (each.state("waiting").get("reason"), each.last_end.get("exitCode"), each.has_recovered)
        for each in containers(case)
    )
    each_container += tuple(excuses.of(each) for each in containers(case) if each.is_running)
    is_lost = nodes.is_down(nodes.named(case.facts, pod_state.node_name(case.pod)))
    why = (conditions.of(case.pod, "PodScheduled") or {}).get("message")
    return pod_state.is_ready(case.pod), meta.is_deleting(case.pod), is_lost, why, each_container


def _of_pod(case: Case) -> Finding | None:
    name = pod_state.node_name(case.pod)
    if name and nodes.is_down(nodes.named(case.facts, name)):
        return _on_lost_node(case, name)  # The states of its containers are out of date.
    if meta.is_deleting(case.pod):
        return None
    found = next(filter(None, (rule(case) for rule in (_PLACED if name else _UNPLACED))), None)
    return found and (_outdated(case, found) or found)


def _on_lost_node(case: Case, name: str) -> Finding | None:
    is_member = case.subject.kind == "StatefulSet"
    is_replaced = not is_member and any(map(pod_state.is_active, case.workload.pods))
    if meta.is_deleting(case.pod) and is_replaced:
        return None  # Its replacement tells whether anything is lacking.
    found = volumes.on_absent_node(case)
    if found or not meta.is_deleting(case.pod):
        return found
    predicate = f"cannot replace its pod {meta.name(case.pod)} while {name} is down"
    return case.finding("node-down", predicate, nodes.start(case.facts, name))


def _outdated(case: Case, found: Finding) -> Finding | None:
    """Notice a StatefulSet that was changed, but waits for the broken pod that it had before."""
    obj = case.workload.obj or {}
    if case.subject.kind != "StatefulSet" or not obj or found.cause == "volume-node":
        return None
    spec, wanted = obj["spec"], (obj.get("status") or {}).get("updateRevision")
    rolling = (spec.get("updateStrategy") or {}).get("rollingUpdate") or {}
    is_current = not wanted or meta.labels(case.pod).get(_REVISION, wanted) == wanted
    updated = (each for each in case.workload.pods if meta.labels(each).get(_REVISION) == wanted)
    if is_current or rolling.get("partition") or pod_state.is_ready(case.pod):
        return None
    if not all(map(pod_state.is_ready, updated)):  # The new revision may be no better.
        return None
    name = meta.name(case.pod)
    predicate = f"was changed, but does not replace its pod {name} while that is not ready"
    remedy = f"Delete the pod, which keeps its claims: {case.kubectl('delete', 'pod', name)}"
    return case.finding("outdated-pod", predicate, remedy, [found.summary])
