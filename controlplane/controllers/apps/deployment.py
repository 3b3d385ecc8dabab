"""The Deployment controller, which rolls out templates by creating and scaling ReplicaSets."""

from collections.abc import Sequence
from dataclasses import dataclass

from podling.controlplane.controllers import adoption, indexes
from podling.controlplane.controllers.apps import deployment_status, rollback, rollout
from podling.controlplane.controllers.apps.deployment_status import Progress
from podling.controlplane.controllers.apps.rollout import RECREATE, Scale
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.controlplane.controllers.indexes import CONTROLLER_INDEX, by_controller
from podling.controlplane.controllers.pod_control import is_namespace_terminating
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.deployments import revisions
from podling.kube.objects import meta, pod_state
from podling.kube.objects.errors import AlreadyExists, ApiError, Conflict, NotFound
from podling.kube.objects.meta import Object

RECREATE_INDEX = "controllers/recreate"


@dataclass(frozen=True, slots=True)
class DeploymentPlan:
    """The ReplicaSets that a Deployment should create, scale and delete in one sync."""

    create: Object | None = None
    """The ReplicaSet to create for the current template, if it has none yet."""
    scale: tuple[Scale, ...] = ()
    delete: tuple[Object, ...] = ()
    """ReplicaSets beyond the history limit."""
    revision: int = 0
    """The revision of the current template; 0 if it has no ReplicaSet and gets none now."""
    rolling_out: bool = True
    """False while the Deployment is paused, being resized or being deleted."""


def plan_deployment(
    deployment: Object, replica_sets: Sequence[Object], old_pods_running: bool
) -> DeploymentPlan:
    """Plan a Deployment's next step. `old_pods_running` says that pods of old templates still
    run.
    """
    new = revisions.find_new(deployment, replica_sets)
    old = [one for one in replica_sets if new is None or meta.uid(one) != meta.uid(new)]
    revision = revisions.next_revision(old)
    known = 0 if new is None else max(revision, revisions.revision_of(new))
    if meta.is_deleting(deployment):
        return DeploymentPlan(revision=known, rolling_out=False)
    spec = deployment["spec"]
    if spec.get("paused") or rollout.is_resized(deployment, replica_sets):
        scale = tuple(rollout.plan_resize(deployment, new, old))
        expired = revisions.expired(deployment, old) if spec.get("paused") else []
        return DeploymentPlan(scale=scale, delete=tuple(expired), revision=known, rolling_out=False)
    if _recreates(deployment):
        emptied = tuple(Scale(one, 0) for one in rollout.active(old))
        if emptied or old_pods_running or any(map(rollout.pods, old)):
            return DeploymentPlan(scale=emptied, revision=known)
    if new is None:
        replicas = rollout.new_size(deployment, None, old)
        status = deployment.get("status") or {}
        made = revisions.new_replica_set(
            deployment,
            replicas,
            rollout.limits(deployment).maximum,
            revision,
            status.get("collisionCount", 0),
        )
        return DeploymentPlan(create=made, revision=revision)
    steps = rollout.plan_rolling(deployment, new, old)
    status = deployment.get("status") or {}
    done = not steps and deployment_status.is_complete(deployment, status)
    expired = revisions.expired(deployment, old) if done else []
    return DeploymentPlan(scale=tuple(steps), delete=tuple(expired), revision=known)


def _by_recreating(deployment: Object) -> list[str]:
    """Index the Deployments with the Recreate strategy by namespace (RECREATE_INDEX)."""
    return [meta.namespace(deployment)] if _recreates(deployment) else []


class DeploymentController(Controller):
    """Creates, scales and deletes the ReplicaSets of each Deployment, and writes its status."""

    def __init__(self, context: ControllerContext, workers: int) -> None:
        super().__init__(context, kinds.DEPLOYMENT, owns=(kinds.REPLICA_SET,), workers=workers)
        self._client = context.client
        self._replica_sets = context.informers.informer(kinds.REPLICA_SET)
        self._pods = context.informers.informer(kinds.POD)
        self._pods.add_index(CONTROLLER_INDEX, by_controller)
        self.owners.add_index(RECREATE_INDEX, _by_recreating)
        self.also(self._pods, self._waiting_for)

    def _waiting_for(self, pod: Object) -> list[str]:
        """Return the key of the pod's Deployment if it uses Recreate, and so waits for old pods to
        end.
        """
        if not self.owners.count_by_index(RECREATE_INDEX, meta.namespace(pod)):
            return []
        controller = meta.controller_of(pod)
        if controller is None or controller.get("kind") != kinds.REPLICA_SET.kind:
            return []
        key = meta.join_key(meta.namespace(pod), controller["name"])
        replica_set = self._replica_sets.view(key)
        owner = None if replica_set is None else meta.controller_of(replica_set)
        if owner is None:
            return []
        deployment = self.owners.view(meta.join_key(meta.namespace(pod), owner["name"]))
        return [meta.key(deployment)] if deployment and _recreates(deployment) else []

    async def reconcile(self, key: str) -> Result:
        deployment = self.owners.get(key)
        if deployment is None:
            return DONE
        replica_sets = await adoption.claim_children(
            self._client, kinds.DEPLOYMENT, deployment, self._replica_sets
        )
        if undone := rollback.plan(deployment, replica_sets):
            await self._client.update(kinds.DEPLOYMENT, undone.deployment)
            type_ = NORMAL if undone.reason == rollback.DONE else WARNING
            self.context.recorder.event(deployment, type_, undone.reason, undone.message)
            return DONE
        plan = plan_deployment(
            deployment, replica_sets, self._old_pods_running(deployment, replica_sets)
        )
        replica_sets, progress = await self._carry_out(deployment, replica_sets, plan)
        await self._number(deployment, plan.revision)
        return await self._write_status(deployment, replica_sets, progress, plan.rolling_out)

    def _old_pods_running(self, deployment: Object, replica_sets: Sequence[Object]) -> bool:
        """Whether a Recreate Deployment still has unfinished old pods. Always false for a rolling
        update.
        """
        if not _recreates(deployment):
            return False
        new = revisions.find_new(deployment, replica_sets)
        return any(
            not pod_state.is_finished(pod)
            for one in replica_sets
            if new is None or meta.uid(one) != meta.uid(new)
            for pod in indexes.controlled_by(self._pods, one)
        )

    async def _carry_out(
        self, deployment: Object, replica_sets: Sequence[Object], plan: DeploymentPlan
    ) -> tuple[list[Object], Progress | None]:
        """Carry out the plan. Return the resulting ReplicaSets, and any progress to report."""
        now: dict[str, Object] = {meta.uid(one): one for one in replica_sets}
        progress: Progress | None = None
        if plan.create is not None:
            created, progress = await self._create(deployment, plan.create)
            now[meta.uid(created)] = created
        for scale in plan.scale:
            scaled = await self._scale(deployment, scale)
            now[meta.uid(scaled)] = scaled
        new = revisions.find_new(deployment, list(now.values()))
        if new is not None and plan.create is None:
            renewed = await self._renew(deployment, new, plan.revision)
            now[meta.uid(renewed)] = renewed
        for one in plan.delete:
            await self._delete(one)
            now.pop(meta.uid(one), None)
        return list(now.values()), progress

    async def _create(self, deployment: Object, made: Object) -> tuple[Object, Progress | None]:
        name = meta.name(made)
        try:
            created = await self._client.create(kinds.REPLICA_SET, made)
        except AlreadyExists:
            # The existing ReplicaSet is ours if the cache is only behind, or another's on a hash
            # collision.
            created = await self._client.get(kinds.REPLICA_SET, name, meta.namespace(deployment))
            same = revisions.has_template(created, deployment["spec"]["template"])
            if not meta.is_controlled_by(created, deployment) or not same:
                await self._count_collision(deployment)
                raise
            return created, None
        except ApiError as error:
            if not is_namespace_terminating(error):
                text = f'Failed to create new replica set "{name}": {error}'
                await self._report_not_created(deployment, text)
            raise
        replicas = rollout.size(created)
        if replicas:
            self._record_scaled(deployment, name, 0, replicas)
        return created, Progress(deployment_status.CREATED, f'Created new replica set "{name}"')

    async def _report_not_created(self, deployment: Object, text: str) -> None:
        reason, now = deployment_status.NOT_CREATED, self.context.clock()
        self.context.recorder.event(deployment, WARNING, reason, text)
        if deployment_status.deadline_of(deployment) is None:
            return
        status = deployment.get("status") or {}
        listed = deployment_status.set_condition(
            status.get("conditions") or [],
            deployment_status.PROGRESSING,
            "False",
            reason,
            text,
            now,
        )
        await self.write_status(deployment, {**status, "conditions": listed})

    async def _count_collision(self, deployment: Object) -> None:
        status = dict(deployment.get("status") or {})
        status["collisionCount"] = status.get("collisionCount", 0) + 1
        await self._client.update(
            kinds.DEPLOYMENT, {**deployment, "status": status}, subresource="status"
        )

    async def _scale(self, deployment: Object, scale: Scale) -> Object:
        one, before = scale.replica_set, rollout.size(scale.replica_set)
        bounds = rollout.limits(deployment)
        annotations = {
            **meta.annotations(one),
            **revisions.sizes(bounds.replicas, bounds.maximum),
        }
        if not scale.changes and annotations == meta.annotations(one):
            return one
        updated = await self._client.update(
            kinds.REPLICA_SET,
            {
                **one,
                "metadata": {**meta.metadata(one), "annotations": annotations},
                "spec": {**one["spec"], "replicas": scale.replicas},
            },
        )
        if scale.changes:
            self._record_scaled(deployment, meta.name(one), before, scale.replicas)
        return updated

    def _record_scaled(self, deployment: Object, name: str, before: int, after: int) -> None:
        direction = "up" if after > before else "down"
        text = f"Scaled {direction} replica set {name} from {before} to {after}"
        self.context.recorder.event(deployment, NORMAL, "ScalingReplicaSet", text)

    async def _renew(self, deployment: Object, new: Object, revision: int) -> Object:
        """Update the current ReplicaSet's annotations and `minReadySeconds` from the Deployment."""
        annotations = revisions.annotations_for(deployment, meta.annotations(new), revision)
        wait = deployment["spec"].get("minReadySeconds") or 0
        same_wait = (new["spec"].get("minReadySeconds") or 0) == wait
        if annotations == meta.annotations(new) and same_wait:
            return new
        metadata = {**meta.metadata(new), "annotations": annotations}
        spec = new["spec"] if same_wait else {**new["spec"], "minReadySeconds": wait}
        return await self._client.update(
            kinds.REPLICA_SET, {**new, "metadata": metadata, "spec": spec}
        )

    async def _delete(self, replica_set: Object) -> None:
        try:
            await self._client.delete(
                kinds.REPLICA_SET,
                meta.name(replica_set),
                meta.namespace(replica_set),
                uid=meta.uid(replica_set),
                propagation_policy="Background",
            )
        except NotFound, Conflict:
            return  # gone, or another one by now

    async def _number(self, deployment: Object, revision: int) -> None:
        """Write the revision annotation of the Deployment, for people and for `kubectl rollout`.

        As upstream does, it uses the status subresource, so that the generation does not change.
        """
        if not revision or revisions.revision_of(deployment) == revision:
            return
        patch = {"metadata": {"annotations": {revisions.REVISION: str(revision)}}}
        patched = await self._client.patch(
            kinds.DEPLOYMENT,
            meta.name(deployment),
            patch,
            meta.namespace(deployment),
            subresource="status",
        )
        if meta.generation(patched) == meta.generation(deployment):
            deployment.update(patched)  # Its status too may be newer than the cached one.

    async def _write_status(
        self,
        deployment: Object,
        replica_sets: Sequence[Object],
        progress: Progress | None,
        rolling_out: bool,
    ) -> Result:
        now = self.context.clock()
        new = revisions.find_new(deployment, replica_sets)
        old = [one for one in replica_sets if new is None or meta.uid(one) != meta.uid(new)]
        progress = progress or _pause_progress(deployment, new)
        status = deployment_status.plan_status(deployment, new, old, now, progress, rolling_out)
        if status != deployment.get("status"):
            await self._client.update(
                kinds.DEPLOYMENT, {**deployment, "status": status}, subresource="status"
            )
        wait = deployment_status.seconds_to_deadline(deployment, status, now)
        return DONE if wait is None or not rolling_out else RequeueAfter(wait)


def _pause_progress(deployment: Object, new: Object | None) -> Progress | None:
    """Return the Progressing condition caused by pausing, resuming or finding a ReplicaSet, if
    any.
    """
    if deployment_status.deadline_of(deployment) is None or meta.is_deleting(deployment):
        return None
    listed = (deployment.get("status") or {}).get("conditions") or ()
    known = next((one for one in listed if one.get("type") == "Progressing"), None)
    paused = deployment["spec"].get("paused", False)
    if known is not None and known.get("reason") == deployment_status.TIMED_OUT:
        return None
    if paused:
        return Progress(deployment_status.PAUSED, "Deployment is paused", "Unknown")
    if known is not None and known.get("reason") == deployment_status.PAUSED:
        return Progress(deployment_status.RESUMED, "Deployment is resumed", "Unknown")
    if known is None and new is not None:
        return Progress(deployment_status.FOUND, f'Found new replica set "{meta.name(new)}"')
    return None


def _recreates(deployment: Object) -> bool:
    return (deployment["spec"].get("strategy") or {}).get("type") == RECREATE
