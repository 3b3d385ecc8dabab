"""The pods that are replaced, restarted, deleted or added, and the fields that cause it. Pure."""

import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import zip_longest

from podling.kube import kinds, pod_templates
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object
from podling.tools.preview import endings
from podling.tools.preview.fields import Field, compare
from podling.tools.preview.secrecy import Secrecy
from podling.tools.preview.state import Key, State, controller_of, key_of, of_kind

_ROLLING = (kinds.DEPLOYMENT, kinds.STATEFUL_SET, kinds.DAEMON_SET)
_TEMPLATED = (*_ROLLING, kinds.REPLICA_SET, kinds.REPLICATION_CONTROLLER, kinds.JOB)
_REPLACING = (kinds.DEPLOYMENT, kinds.STATEFUL_SET, kinds.REPLICA_SET, kinds.REPLICATION_CONTROLLER)
"""The kinds that replace an ended pod on any node."""
_SIZES = re.compile(r"spec\.(replicas|ordinals|suspend|parallelism|completions)\b")
_HASH = "pod-template-hash"
_GENERATED = re.compile(r"controller-uid$|\[kube-api-access-|^spec\.nodeName$|/last-applied-conf")
"""Matches generated fields, which differ in every new Job or pod and are never the cause."""


@dataclass(frozen=True, slots=True)
class PodChange:
    """What happens to one pod."""

    action: str
    """`replaced`, `restarted` in place, `deleted` or `added`."""
    namespace: str
    name: str
    workload: Key
    """The pod's Deployment, StatefulSet or other controller, or else the pod itself."""
    fields: tuple[Field, ...] = ()
    """The workload's fields that cause it."""
    reason: str = ""
    """The cause, if it is not a changed field."""


def workload_of(pod: Object, state: State) -> Key:
    owner = controller_of(pod) or key_of(kinds.POD, meta.namespace(pod), meta.name(pod))
    return (owner.is_a(kinds.REPLICA_SET) and controller_of(state.get(owner, {}))) or owner


class PodChanges:
    """Compares the pods of two states. Pods that had finished or were leaving do not count."""

    def __init__(self, before: State, after: State, secrecy: Secrecy) -> None:
        self._before, self._after, self._secrecy = before, after, secrecy
        old = {meta.uid(pod): pod for pod in of_kind(before, kinds.POD).values()}
        new = {meta.uid(pod): pod for pod in of_kind(after, kinds.POD).values()}
        new = {uid: pod for uid, pod in new.items() if not meta.is_deleting(pod)}
        self.added = [pod for uid, pod in new.items() if uid not in old]
        self._gone = [
            pod for uid, pod in old.items() if uid not in new and pod_state.is_active(pod)
        ]
        self._old = old
        stay = [pod for uid, pod in new.items() if uid in old and pod_state.is_active(old[uid])]
        ends = {meta.uid(pod): self._end_of(pod) for pod in stay}
        self._ending = {uid: change for uid, change in ends.items() if change}
        """What will happen to the pods that still exist, but have ended or are bound to, by UID."""
        stay = [pod for pod in stay if pod_state.is_active(pod) and not ends[meta.uid(pod)]]
        outdated = [pod for pod in stay if self._is_outdated(pod)]
        self.held = [pod for pod in outdated if self.rollout_blocker(pod)]
        """The pods that keep their earlier template, because their workload says so."""
        self.awaited = [pod for pod in outdated if not self.rollout_blocker(pod)]
        """The pods that an unfinished rollout has yet to reach. They count as replaced."""
        leaving = set(map(meta.uid, self.awaited))
        self.kept = [pod for pod in stay if meta.uid(pod) not in leaving]

    def __iter__(self) -> Iterator[PodChange]:
        gone, added = defaultdict(list), defaultdict(list)
        for pod in *self._gone, *self.awaited, *(self._old[uid] for uid in self._ending):
            gone[workload_of(pod, self._before)].append(pod)
        for pod in self.added:
            added[workload_of(pod, self._after)].append(pod)
        awaited = set(map(meta.uid, self.awaited))
        for workload in sorted(gone.keys() | added.keys()):
            for old, new in _pair_successors(gone[workload], added[workload]):
                if old and (end := self._ending.get(meta.uid(old))):
                    yield replace(end, action="replaced") if new else end
                elif old and (new or meta.uid(old) in awaited):
                    yield self._replacement(workload, old, new)
                else:
                    yield self._scaling_change(workload, old, new)
        for pod in self.kept:
            key = key_of(kinds.POD, meta.namespace(pod), meta.name(pod))
            if fields := list(endings.restarting_fields(self._before[key], pod)):
                yield self._change("restarted", pod, key, fields)
            elif endings.has_restarted(self._before[key], pod):
                reason = "a container has ended"
                yield PodChange("restarted", key.namespace, key.name, key, reason=reason)

    def rollout_blocker(self, pod: Object) -> str:
        """Return the setting that keeps a rollout from replacing the pod, or the empty string."""
        spec = self._after[workload_of(pod, self._after)]["spec"]
        strategy = spec.get("updateStrategy") or {}
        if spec.get("paused"):
            return "spec.paused is true"
        if strategy.get("type") == "OnDelete":
            return "spec.updateStrategy.type is OnDelete"
        if partition := (strategy.get("rollingUpdate") or {}).get("partition"):
            first = (spec.get("ordinals") or {}).get("start", 0)
            if int(meta.name(pod).rpartition("-")[2]) - first < partition:
                return f"spec.updateStrategy.rollingUpdate.partition is {partition}"
        return ""

    def _end_of(self, pod: Object) -> PodChange | None:
        states = self._before, self._after
        workload = workload_of(pod, self._after)
        if reason := endings.removal_reason(pod, *states):
            action = "deleted"
        elif reason := endings.eviction_reason(self._old[meta.uid(pod)], pod, *states):
            action = "replaced" if workload.is_a(*_REPLACING) else "deleted"
        else:
            return None
        return PodChange(action, meta.namespace(pod), meta.name(pod), workload, reason=reason)

    def _is_outdated(self, pod: Object) -> bool:
        """Whether the workload has changed, and now has another template than the pod."""
        workload = workload_of(pod, self._after)
        old, new = (state.get(workload) for state in (self._before, self._after))
        if not (workload.is_a(*_ROLLING) and old and new) or old["spec"] == new["spec"]:
            return False
        wanted = _normalize(new["spec"]["template"])
        return not pod_templates.are_equivalent(_template(pod, self._before), wanted)

    def _replacement(self, workload: Key, old: Object, new: Object | None) -> PodChange:
        after = self._after
        wanted = _template(new, after) if new else _normalize(after[workload]["spec"]["template"])
        prefix = "spec.template" if workload.is_a(*_TEMPLATED) else ""
        found = compare(_template(old, self._before), wanted, prefix)
        return self._change("replaced", old, workload, list(found))

    def _scaling_change(self, workload: Key, old: Object | None, new: Object | None) -> PodChange:
        fields = []
        if workload in self._before and workload in self._after:
            before, after = self._before[workload], self._after[workload]
            found = list(compare(before.get("spec"), after.get("spec"), "spec"))
            fields = [each for each in found if _SIZES.match(each.path)] or found
        return self._change("deleted" if old else "added", old or new or {}, workload, fields)

    def _change(self, action: str, pod: Object, workload: Key, fields: list[Field]) -> PodChange:
        old, new = (state.get(workload) for state in (self._before, self._after))
        fields = [each for each in fields if not _GENERATED.search(each.path)]
        if fields:
            reason = ""
        elif old is None and action == "added":
            reason = f"the {workload.kind} is new"
        elif new is None or meta.is_deleting(new):
            reason = f"the {workload.kind} is deleted"
        elif meta.uid(old or {}) != meta.uid(new):
            reason = f"the {workload.kind} is deleted and created again"
        elif action == "added":
            reason = f"the {workload.kind} lacks a pod"
        else:
            reason = "the pod is deleted or evicted"
        shown = self._secrecy.fields(fields, workload, pod)
        return PodChange(action, meta.namespace(pod), meta.name(pod), workload, shown, reason)


def _pair_successors(
    gone: list[Object], added: list[Object]
) -> list[tuple[Object | None, Object | None]]:
    """Pair each pod that is gone with its successor, if it has one."""
    pairs: list[tuple[Object | None, Object | None]] = []
    owner = (meta.controller_of([*gone, *added][0]) or {}).get("kind")
    place = {"StatefulSet": meta.name, "DaemonSet": _daemon_node}.get(owner or "")
    if place is None:
        return list(zip_longest(sorted(gone, key=meta.name), sorted(added, key=meta.name)))
    successors = {place(pod): pod for pod in added}
    pairs += [(pod, successors.pop(place(pod), None)) for pod in sorted(gone, key=meta.name)]
    return pairs + [(None, pod) for pod in successors.values()]


def _daemon_node(pod: Object) -> str:
    """Return the node of a DaemonSet's pod. Until it is scheduled, only its affinity has that."""
    try:
        affinity = pod["spec"]["affinity"]["nodeAffinity"]
        terms = affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]
        return str(terms[0]["matchFields"][0]["values"][0])
    except LookupError:
        return pod_state.node_name(pod)


def _template(pod: Object, state: State) -> Object:
    """Return the template from which a pod was made, which its workload may no longer have."""
    owner = controller_of(pod)
    if owner is None or not owner.is_a(*_TEMPLATED):
        return _normalize(pod)
    revision = meta.labels(pod).get("controller-revision-hash", "")
    sources = [
        state.get(key_of(kinds.CONTROLLER_REVISION, owner.namespace, name), {}).get("data")
        for name in (revision, f"{owner.name}-{revision}")
    ]
    source = next(filter(None, sources), state.get(owner))
    return _normalize(source["spec"]["template"] if source else pod)


def _normalize(template: Object) -> Object:
    labels = {key: value for key, value in meta.labels(template).items() if key != _HASH}
    metadata = {"labels": labels, "annotations": meta.annotations(template)}
    return {"metadata": {k: v for k, v in metadata.items() if v}, "spec": template["spec"]}
