"""DaemonSet: a pod on every node that it selects."""

import asyncio
from dataclasses import dataclass
from random import Random

from podling.aiokit.backoff import Backoff
from podling.controlplane.controllers import pod_state
from podling.controlplane.controllers.apps import daemon_pods
from podling.controlplane.controllers.apps.daemon_pods import DaemonPlan
from podling.controlplane.controllers.apps.history import POD_HASH_LABEL, History
from podling.controlplane.controllers.batches import Failure
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.controlplane.controllers.pod_control import PodControl
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

RETRY_FIRST, RETRY_CAP = 1.0, 900.0
"""Seconds until a pod that failed is replaced, growing while its successors fail."""


@dataclass(slots=True)
class _Retry:
    generation: int
    backoff: Backoff
    due: float
    """From then on the next failed pod may be replaced, by the loop's clock."""


class FailedPods:
    """Replaces failed pods with back-off, so that a node does not fail them in a hot loop."""

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._retries: dict[str, dict[str, _Retry]] = {}
        """By key of the DaemonSet and name of the node."""

    def postpone(self, daemon_set: Object, plan: DaemonPlan) -> float:
        """Take those out of `plan` whose time has not come; returns the seconds until the next."""
        now, waits = asyncio.get_running_loop().time(), [0.0]
        retries = self._retries.setdefault(meta.key(daemon_set), {})
        for pod in [one for one in plan.ended if pod_state.phase(one) == "Failed"]:
            node, generation = daemon_pods.target(pod), meta.generation(daemon_set)
            retry = retries.get(node)
            if retry is None or retry.generation != generation:
                backoff = Backoff(RETRY_FIRST, RETRY_CAP, self._rng)
                retry = retries[node] = _Retry(generation, backoff, now)
            if retry.due > now:
                plan.ended.remove(pod)
                plan.delete.remove(pod)
                waits.append(retry.due - now)
            else:
                retry.due = now + retry.backoff.next()
        return min(filter(None, waits), default=0.0)

    def forget(self, key: str) -> None:
        """That DaemonSet is gone."""
        self._retries.pop(key, None)


class DaemonSetController(Controller):
    """Reconciles the keys of DaemonSets."""

    def __init__(self, context: ControllerContext, workers: int) -> None:
        super().__init__(
            context,
            kinds.DAEMON_SET,
            owns=(kinds.POD, kinds.CONTROLLER_REVISION),
            workers=workers,
        )
        self._pods = PodControl(context, kinds.DAEMON_SET)
        self._history = History(context, kinds.DAEMON_SET, POD_HASH_LABEL)
        self._nodes = context.informers.informer(kinds.NODE)
        self._failures = FailedPods(context.rng)
        self.observe(self._pods.pods, self._pods.observe)
        self.also(self._nodes, self._concerned)

    def _concerned(self, node: Object) -> list[str]:
        """Every DaemonSet, if the node is new or gone, or has other labels or taints.

        Nodes report every few seconds, which says nothing here.
        """
        key = meta.key(node)
        before, after = (_facts(one) for one in (self._nodes.previous(key), self._nodes.get(key)))
        return [] if before == after else self.owners.keys()

    async def reconcile(self, key: str) -> Result:
        daemon_set = self.owners.get(key)
        if daemon_set is None:
            self._pods.forget(key)
            self._failures.forget(key)
            return DONE
        if meta.is_deleting(daemon_set):
            return DONE
        revisions = await self._history.sync(daemon_set)
        current = meta.labels(revisions.current)[POD_HASH_LABEL]
        nodes = self._nodes.objects()
        pods = daemon_pods.by_node(await self._pods.claim(daemon_set))
        now = self.context.clock()
        failure: Failure | None = None
        behind, postponed = self._pods.behind(key), 0.0
        if not behind:
            plan = daemon_pods.plan_pods(daemon_set, nodes, pods)
            postponed = self._failures.postpone(daemon_set, plan)
            if not (plan.create or plan.delete or postponed):
                plan = daemon_pods.plan_update(daemon_set, nodes, pods, current, now)
            failure = await self._carry_out(daemon_set, plan, current)
            used = {meta.labels(pod).get(POD_HASH_LABEL) for some in pods.values() for pod in some}
            live = [one for one in revisions.all if meta.labels(one).get(POD_HASH_LABEL) in used]
            await self._history.truncate(daemon_set, revisions, live)
        await self._write_status(
            daemon_set, daemon_pods.plan_status(daemon_set, nodes, pods, current, now)
        )
        if failure is not None:
            raise failure
        wait = daemon_set["spec"].get("minReadySeconds") or 0
        times = [
            pod_state.available_in(pod, wait, now)
            for some in pods.values()
            for pod in some
            if pod_state.is_active(pod)
        ]
        waits = [seconds for seconds in (behind, postponed, *times) if seconds]
        return RequeueAfter(min(waits)) if waits else DONE

    async def _carry_out(
        self, daemon_set: Object, plan: DaemonPlan, current: str
    ) -> Failure | None:
        for pod in plan.ended:
            self._tell_ended(daemon_set, pod)
        failure = await self._pods.delete(daemon_set, plan.delete)
        fresh = [
            daemon_pods.new_pod(daemon_set, node, current, self._pods.name(meta.name(daemon_set)))
            for node in plan.create
        ]
        return await self._pods.create(daemon_set, fresh) or failure

    def _tell_ended(self, daemon_set: Object, pod: Object) -> None:
        name, node = meta.name(pod), pod_state.node_name(pod)
        failed = pod_state.phase(pod) == "Failed"
        how = "failed" if failed else "succeeded"
        self.context.recorder.event(
            daemon_set,
            WARNING if failed else NORMAL,
            daemon_pods.FAILED if failed else daemon_pods.SUCCEEDED,
            f"Found {how} daemon pod {meta.namespace(pod)}/{name} on node {node}, "
            "will try to kill it",
        )

    async def _write_status(self, daemon_set: Object, status: Object) -> None:
        if status != daemon_set.get("status"):
            updated = {**daemon_set, "status": status}
            await self.context.client.update(kinds.DAEMON_SET, updated, subresource="status")


def _facts(node: Object | None) -> object:
    """What decides about a node's pods."""
    return node and (meta.labels(node), (node.get("spec") or {}).get("taints"))
