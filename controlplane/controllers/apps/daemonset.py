"""The DaemonSet controller, which runs a pod on every selected node."""

from podling.controlplane.controllers.apps import daemon_pods
from podling.controlplane.controllers.apps.daemon_pods import DaemonPlan
from podling.controlplane.controllers.apps.failed_pods import FailedPods
from podling.controlplane.controllers.apps.history import POD_HASH_LABEL, History
from podling.controlplane.controllers.batches import Failure
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.controlplane.controllers.pod_control import PodControl
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object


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
        self._failures = FailedPods(context, daemon_pods.target)
        self.observe(self._pods.pods, self._pods.writes.observe)
        self.also(self._nodes, self._concerned)

    def _concerned(self, node: Object) -> list[str]:
        """Return the keys of all DaemonSets if the node was added or removed, or its labels or
        taints changed.

        The status updates that nodes send every few seconds are ignored.
        """
        key = meta.key(node)
        before, after = (_facts(one) for one in (self._nodes.previous(key), self._nodes.view(key)))
        return [] if before == after else self.owners.keys()

    async def reconcile(self, key: str) -> Result:
        daemon_set = self.owners.get(key)
        if daemon_set is None:
            self._pods.writes.forget(key)
            self._failures.forget(key)
            return DONE
        if meta.is_deleting(daemon_set):
            return DONE
        revisions = await self._history.sync(daemon_set)
        current = meta.labels(revisions.current)[POD_HASH_LABEL]
        nodes = self._nodes.views(self._nodes.keys())
        self.pace(key, len(nodes))
        behind, postponed = self._pods.writes.behind(key), 0.0
        pods = daemon_pods.by_node(await self._pods.claim(daemon_set))
        now = self.context.clock()
        failure: Failure | None = None
        if not behind:
            plan = daemon_pods.plan_pods(daemon_set, nodes, pods)
            postponed = self._failures.postpone(daemon_set, plan.delete)
            if not (plan.create or plan.delete or postponed):
                plan = daemon_pods.plan_update(daemon_set, nodes, pods, current, now)
            failure = await self._carry_out(daemon_set, plan, current)
            used = {meta.labels(pod).get(POD_HASH_LABEL) for some in pods.values() for pod in some}
            live = [one for one in revisions.all if meta.labels(one).get(POD_HASH_LABEL) in used]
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
            "will try to kill it",
        )


def _facts(node: Object | None) -> object:
    """Return a node's labels and taints, which decide its daemon pods."""
    return node and (meta.labels(node), (node.get("spec") or {}).get("taints"))
