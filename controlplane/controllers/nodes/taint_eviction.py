"""Evicts pods from nodes whose NoExecute taints they do not tolerate, or no longer tolerate.

A pod is terminated gracefully, and stays until its kubelet confirms that or its node is declared
out of service. With `remove_lost`, the pods of an unreachable kubelet need not wait for
either: most are removed at once, and those that must run once (see `fencing`) when the node is
proved dead.

That proof is sought only after the pod was marked for deletion, so that a kubelet which comes back
a moment later does not start it again.

An unhealthy node may have recovered while it could not say so. After an outage of the store, its
pods therefore stay for another grace period (see `write_trials`).

Source: the Kubernetes document "Taints and Tolerations: taint based evictions".
"""

import asyncio
from dataclasses import dataclass

from podling.controlplane.controllers import fencing, pod_disruption
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.fencing import Liveness, LivenessCheck
from podling.controlplane.controllers.indexes import NODE_INDEX, by_node
from podling.controlplane.controllers.nodes import taints
from podling.controlplane.controllers.nodes.write_trials import WriteTrials
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import conditions, disruption, meta, pod_state, timestamps
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import NO_EXECUTE, taints_of, tolerations

EVICTED = ("DeletionByTaintManager", "Taint manager: deleting due to NoExecute taint")


@dataclass(frozen=True, slots=True)
class Eviction:
    """The decision to delete a pod in `after` seconds; with `force`, without waiting for its
    kubelet.
    """

    after: float
    force: bool
    needs_proof: bool = False
    """Whether this holds only once the node's processes are known to be dead."""


def plan_eviction(
    pod: Object, node: Object, now: float, noticed: float, *, remove_lost: bool = True
) -> Eviction | None:
    """Decide whether and when to evict a pod. `noticed` is when the taints were first seen."""
    evicting = taints_of(node, NO_EXECUTE)
    remove_lost = remove_lost and fencing.has_kubelet(node)
    is_lost = remove_lost and any(taint.get("key") == taints.UNREACHABLE for taint in evicting)
    is_off, runs_once = fencing.is_out_of_service(node), fencing.must_run_once(pod)
    if meta.is_deleting(pod):
        if is_off or (is_lost and runs_once):
            return Eviction(0.0, force=True, needs_proof=not is_off)
        if is_lost:
            due = timestamps.parse_time(meta.metadata(pod)["deletionTimestamp"])
            return Eviction(max(0.0, due - now), force=True)
        if (conditions.of(pod, disruption.TARGET) or {}).get("reason") == EVICTED[0]:
            return None
    accepted = tolerations(pod.get("spec") or {})
    time = taints.eviction_time(accepted, evicting, noticed, _arrival(pod))
    force = is_off or (is_lost and not runs_once)
    return None if time is None else Eviction(max(0.0, time - now), force)


def _arrival(pod: Object) -> float:
    """Return the time at which the pod was bound to its node, or created on it."""
    bound = (conditions.of(pod, "PodScheduled") or {}).get("lastTransitionTime")
    return timestamps.parse_time(bound or meta.metadata(pod)["creationTimestamp"])


def _may_recover(node: Object) -> bool:
    """Whether the node has an evicting taint that a word from its kubelet would remove."""
    keys = {taint.get("key") for taint in taints_of(node, NO_EXECUTE)}
    is_unhealthy = taints.UNREACHABLE in keys or taints.NOT_READY in keys
    return is_unhealthy and fencing.has_kubelet(node) and not fencing.is_out_of_service(node)


class TaintEvictionController(KeyController):
    """Deletes each pod whose toleration of its node's NoExecute taints is missing or has run
    out.
    """

    name = "taint-eviction"

    def __init__(
        self,
        context: ControllerContext,
        workers: int,
        liveness: LivenessCheck,
        trials: WriteTrials,
        *,
        remove_lost: bool,
    ) -> None:
        super().__init__(context, workers)
        self._liveness = liveness
        self._trials = trials
        self._remove_lost = remove_lost
        self._context = context
        self._nodes = context.informers.informer(kinds.NODE)
        self._pods = context.informers.informer(kinds.POD)
        self._pods.add_index(NODE_INDEX, by_node)
        #: Nodes whose taints evict.
        self._evicting: set[str] = set()
        #: The monotonic time at which each pod to be evicted was first seen on a tainted node.
        self._noticed: dict[str, float] = {}
        #: Pods whose toleration is running out.
        self._scheduled: dict[str, Object] = {}
        #: Pods that have been told what they wait for.
        self._waiting: set[str] = set()
        #: The loop time until which each node that may still run is not checked again.
        self._next_check: dict[str, float] = {}
        #: The steady time until which each node that an earlier leader has tainted keeps its pods.
        self._inherited: dict[str, float] = {}

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._nodes, self._node_changed)
        await self._subscriptions.add(self._pods, self._pod_changed)
        # The last leader's term may have ended because the store had no quorum.
        recovered = self._context.time.steady() + self._trials.recovery
        self._inherited = dict.fromkeys(self._evicting, recovered)

    async def stop(self) -> None:
        await super().stop()
        await self._trials.close()

    def clock_jumped(self) -> None:
        self._reconciler.expedite()

    def _node_changed(self, name: str) -> None:
        node = self._nodes.view(name)
        if node is None or not (taints_of(node, NO_EXECUTE) or fencing.is_out_of_service(node)):
            self._next_check.pop(name, None)
            self._inherited.pop(name, None)
            self._evicting.discard(name)
            for key in self._pods.keys_by_index(NODE_INDEX, name):
                self._noticed.pop(key, None)
                self._cancel(key, quietly=node is None)
            return
        self._evicting.add(name)
        for key in self._pods.keys_by_index(NODE_INDEX, name):
            self._reconciler.enqueue(key)

    def _pod_changed(self, key: str) -> None:
        if not self._evicting:
            return
        pod = self._pods.view(key)
        if pod is None:
            self._noticed.pop(key, None)
            self._cancel(key)
        elif pod_state.node_name(pod) in self._evicting:
            due = meta.metadata(self._pods.previous(key) or {}).get("deletionTimestamp")
            if not due or due != pod["metadata"].get("deletionTimestamp"):
                self._reconciler.enqueue(key)

    def _cancel(self, key: str, *, quietly: bool = False) -> None:
        self._trials.forget(key)
        if (pod := self._scheduled.pop(key, None)) and not quietly:
            text = f"Cancelling deletion of Pod {key}"
            self._context.recorder.event(pod, NORMAL, "TaintManagerEviction", text)

    async def _reconcile(self, key: str) -> Result:
        pod = self._pods.get(key)
        node = None if pod is None else self._nodes.get(pod_state.node_name(pod))
        now = self._context.clock()
        eviction = None
        if pod is not None and node is not None:
            steady = self._context.time.steady()
            noticed = now - (steady - self._noticed.setdefault(key, steady))
            eviction = plan_eviction(pod, node, now, noticed, remove_lost=self._remove_lost)
        if pod is None or node is None or eviction is None:
            self._noticed.pop(key, None)
            self._waiting.discard(key)
            self._cancel(key)
            return DONE
        if wait := await self._wait(key, node, eviction):
            self._scheduled[key] = pod
            return wait
        self._cancel(key, quietly=True)
        if eviction.needs_proof and not await self._is_dead(pod_state.node_name(pod)):
            self._explain_wait(pod)
            return RequeueAfter(fencing.RECHECK, repeats=True)
        if not (eviction.force and meta.is_deleting(pod)):
            text = f"Marking for deletion Pod {key}"
            self._context.recorder.event(pod, NORMAL, "TaintManagerEviction", text)
        await pod_disruption.disrupt(self._context, pod, *EVICTED, force=eviction.force)
        return DONE

    async def _wait(self, key: str, node: Object, eviction: Eviction) -> RequeueAfter | None:
        """Return when to look at a pod again, or None if its eviction is due."""
        if eviction.needs_proof or not _may_recover(node):
            self._trials.forget(key)
            return RequeueAfter(eviction.after) if eviction.after > 0 else None
        name = meta.name(node)
        after = max(eviction.after, self._inherited.get(name, 0.0) - self._context.time.steady())
        if after > 0:
            self._trials.expect(key, after)
            return RequeueAfter(after)
        reprieve = await self._trials.reprieve(key)
        # The node may have recovered during the trial write.
        if reprieve or name not in self._evicting:
            return RequeueAfter(reprieve, repeats=True)
        return None

    async def _is_dead(self, node: str) -> bool:
        """Check a node. Only a refusal is remembered, since a dead node may start at any time."""
        now = asyncio.get_running_loop().time
        if now() < self._next_check.get(node, 0.0):
            return False
        if await self._liveness(node) is Liveness.DEAD:
            return True
        self._next_check[node] = now() + fencing.RECHECK / 2
        return False

    def _explain_wait(self, pod: Object) -> None:
        if meta.key(pod) not in self._waiting:
            self._waiting.add(meta.key(pod))
            node = pod_state.node_name(pod)
            text = (
                f"This pod stays until node {node} responds, because it may still be running. If "
                f"the node is off: kubectl taint node {node} {fencing.OUT_OF_SERVICE}=:NoExecute"
            )
            self._context.recorder.event(pod, WARNING, fencing.WAITING, text)
