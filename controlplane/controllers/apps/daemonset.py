"""The DaemonSet controller, which runs a pod on every selected node."""

from podling.controlplane.controllers.apps import daemon_pods
from podling.controlplane.controllers.apps.daemon_pods import DaemonPlan
from podling.controlplane.controllers.apps.failed_pods import FailedPods, is_failed
from podling.controlplane.controllers.apps.history import POD_HASH_LABEL, History
from podling.controlplane.controllers.batches import Failure
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.controlplane.controllers.indexes import NODE_INDEX, by_node
from podling.controlplane.controllers.pod_control import PodControl
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object

REMOVED_NODE_DELAY = 60.0
"""Seconds until a deleted Node is noticed, unless the deletion of its pods causes a sync sooner."""


class DaemonSetController(Controller):
    """Creates, deletes and updates the pods of each DaemonSet, and writes its status."""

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
        self._failures = FailedPods(context, daemon_pods.target, is_failed)
        self.observe(self._pods.pods, self._pods.writes.observe)
        self._pods.pods.add_index(NODE_INDEX, by_node)
        self.observe(self._nodes, self._node_changed)

    def _node_changed(self, name: str) -> None:
        """Enqueue the DaemonSets that have work to do on a node with new labels or taints.

        As upstream, the status of the others waits for their next sync.
        """
        node = self._nodes.view(name)
        if not len(self.owners) or _facts(self._nodes.previous(name)) == _facts(node):
            return
        pods = self._pods.pods.views(self._pods.pods.keys_by_index(NODE_INDEX, name))
        present = {(meta.controller_of(pod) or {}).get("uid") for pod in pods}
        for daemon_set in self.owners.views(self.owners.keys()):
            if node is None:
                self._reconciler.enqueue_after(meta.key(daemon_set), REMOVED_NODE_DELAY)
            elif daemon_pods.is_concerned(daemon_set, node, meta.uid(daemon_set) in present):
                self._reconciler.enqueue(meta.key(daemon_set))

    async def reconcile(self, key: str) -> Result:
        daemon_set = self.owners.get(key)
        if daemon_set is None:
            self._pods.writes.forget(key)
            self._failures.forget(key)
            return DONE
        if meta.is_deleting(daemon_set):
            return DONE
        revisions = await self._history.sync(daemon_set)
        current = _hash_of(revisions.current)
        nodes = self._nodes.views(self._nodes.keys())
        self.pace(key, len(nodes))
        behind, postponed = self._pods.writes.behind(key), 0.0
        mine = await self._pods.claim(daemon_set)
        if not behind and await self._relabel(revisions.duplicates, mine, current):
            return DONE
        pods = daemon_pods.by_node(mine)
        now = self.context.clock()
        failure: Failure | None = None
        if not behind:
            plan = daemon_pods.plan_pods(daemon_set, nodes, pods, current)
            postponed = self._failures.postpone(daemon_set, plan.delete)
            if not (plan.create or plan.delete):
                plan = daemon_pods.plan_update(daemon_set, nodes, pods, current, now)
            failure = await self._carry_out(daemon_set, plan, current)
            used = {meta.labels(pod).get(POD_HASH_LABEL) for pod in mine}
            live = [meta.name(one) for one in revisions.all if _hash_of(one) in used]
            await self._history.truncate(daemon_set, revisions, live)
        await self.write_status(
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
        return RequeueAfter(min(waits), repeats=min(waits) == postponed) if waits else DONE

    async def _relabel(self, duplicates: list[Object], pods: list[Object], current: str) -> bool:
        """Move the pods of duplicate revisions to the current one, and return whether any moved.

        The duplicates stay until they expire. Upstream deletes them, but only in a later sync, and
        its conformance test creates one and expects to find both.
        """
        if not duplicates:
            return False
        client = self.context.client
        hashes = set(map(_hash_of, duplicates)) - {current}
        moving = [pod for pod in pods if meta.labels(pod).get(POD_HASH_LABEL) in hashes]
        for pod in moving:
            patch = {"metadata": {"uid": meta.uid(pod), "labels": {POD_HASH_LABEL: current}}}
            await client.patch(kinds.POD, meta.name(pod), patch, meta.namespace(pod))
        return bool(moving)

    async def _carry_out(
        self, daemon_set: Object, plan: DaemonPlan, current: str
    ) -> Failure | None:
        for pod in plan.ended:
            if pod in plan.delete:
                self._record_ended(daemon_set, pod)
        failure = await self._pods.delete(daemon_set, plan.delete)
        fresh = [
            daemon_pods.new_pod(daemon_set, node, current, self._pods.name(meta.name(daemon_set)))
            for node in plan.create
        ]
        return await self._pods.create(daemon_set, fresh) or failure

    def _record_ended(self, daemon_set: Object, pod: Object) -> None:
        name, node = meta.name(pod), pod_state.node_name(pod)
        failed = pod_state.phase(pod) == "Failed"
        how = "failed" if failed else "succeeded"
        self.context.recorder.event(
            daemon_set,
            WARNING if failed else NORMAL,
            daemon_pods.FAILED if failed else daemon_pods.SUCCEEDED,
            f"Found {how} daemon pod {meta.namespace(pod)}/{name} on node {node}, "
            f"will try to {'kill' if failed else 'delete'} it",
        )


def _hash_of(revision: Object) -> str:
    return meta.labels(revision).get(POD_HASH_LABEL) or meta.name(revision)


def _facts(node: Object | None) -> object:
    """Return a node's labels and taints, which decide its daemon pods."""
    return node and (meta.labels(node), (node.get("spec") or {}).get("taints"))
