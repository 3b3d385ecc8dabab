"""Counts what is down at this moment, which a diagnosis reports only once it has lasted. Pure."""

from collections.abc import Collection
from typing import NamedTuple

from podling.diagnosis import pod_summary, workloads
from podling.diagnosis.facts import Facts
from podling.diagnosis.workloads import Workload
from podling.kube import kinds
from podling.kube.objects import conditions, meta, pod_state
from podling.kube.objects.meta import Object


class Vitals(NamedTuple):
    down: int = 0
    """The workloads that lack a ready pod because something has failed."""
    starting: int = 0
    """The other workloads that lack a ready pod."""
    failing_pods: tuple[str, ...] = ()
    """For each pod that is failing, its workload."""
    lost_nodes: int = 0


def of(facts: Facts, silent: Collection[str] = ()) -> Vitals:
    """The nodes in `silent` do not respond, so their pods do not count as ready."""
    unready = (each for each in facts.all(kinds.NODE) if not _is_true(each, "Ready"))
    lost = {*silent, *map(meta.name, unready)}
    down = starting = 0
    failing_pods: list[str] = []
    for workload in workloads.group(facts):
        pods = [*filter(pod_state.is_active, workload.pods)]
        failing = sum(pod_summary.summary(each, now=facts.now).tone == "bad" for each in pods)
        failing_pods += [str(workload.subject)] * failing
        serving = (each for each in pods if pod_state.node_name(each) not in lost)
        if _wants_pods(workload) and not any(map(pod_state.is_ready, serving)):
            is_stranded = any(pod_state.node_name(each) in (*lost, "") for each in pods)
            if failing or (lost and is_stranded) or _was_ready(workload):
                down += 1
            else:
                starting += 1
    return Vitals(down, starting, tuple(failing_pods), len(lost))


def _is_true(obj: Object, condition: str) -> bool:
    return conditions.status_of(obj, condition) == "True"


def _wants_pods(workload: Workload) -> bool:
    obj, kind = workload.obj, workload.subject.kind
    if obj is None or meta.is_deleting(obj):
        return False
    if kind == kinds.DAEMON_SET.kind:
        return bool((obj.get("status") or {}).get("desiredNumberScheduled"))
    is_lasting = kind in (kinds.DEPLOYMENT.kind, kinds.STATEFUL_SET.kind, kinds.REPLICA_SET.kind)
    return is_lasting and bool(obj["spec"].get("replicas"))


def _was_ready(workload: Workload) -> bool:
    """Whether its rollout has been completed, or one of its pods has stopped being ready."""
    progress = conditions.of(workload.obj or {}, "Progressing") or {}
    return progress.get("reason") == "NewReplicaSetAvailable" or any(
        map(_has_turned_unready, workload.pods)
    )


def _has_turned_unready(pod: Object) -> bool:
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    running = ((each.get("state") or {}).get("running") or {} for each in statuses)
    started = max((each.get("startedAt", "") for each in running), default="")
    return "" < started < (conditions.of(pod, "Ready") or {}).get("lastTransitionTime", "")
