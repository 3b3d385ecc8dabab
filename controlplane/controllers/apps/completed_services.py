"""Scales a Deployment to zero once its pods have completed, so that a drain does not rerun them."""

from typing import Final

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.kube import kinds
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.deployments import release_labels, revisions
from podling.kube.objects import meta, pod_state, timestamps
from podling.kube.objects.compose_annotations import MAY_COMPLETE
from podling.kube.objects.meta import Object

LOOK_SECONDS: Final = 1.0


class CompletedServicesController(Controller):
    def __init__(self, context: ControllerContext) -> None:
        super().__init__(context, kinds.POD, name="completed-services")
        self._replica_sets = context.informers.informer(kinds.REPLICA_SET)
        self._deployments = context.informers.informer(kinds.DEPLOYMENT)

    def concerns(self, owner: Object) -> bool:
        return MAY_COMPLETE in meta.annotations(owner) and pod_state.has_completed(owner)

    async def reconcile(self, key: str) -> Result:
        pod = self.owners.view(key)
        if pod is None or not self.concerns(pod) or meta.is_deleting(pod):
            return DONE
        replica_set = self._replica_sets.view(_owner_key(pod)) or {}
        deployment = self._deployments.view(_owner_key(replica_set))
        if deployment is None or not deployment["spec"]["replicas"]:
            return DONE
        # While a release is pending, the deploy decides whether this exit is a failure.
        if release_labels.of(deployment):
            return RequeueAfter(LOOK_SECONDS)
        client, namespace = self.context.client, meta.namespace(pod)
        if not revisions.has_template(replica_set, deployment["spec"]["template"]):
            return DONE
        selector = f"{revisions.HASH_LABEL}={release_labels.hash_of(replica_set)}"
        pods = (await client.list(kinds.POD, namespace, label_selector=selector)).items
        own = [
            it for it in pods if meta.is_controlled_by(it, replica_set) and not meta.is_deleting(it)
        ]
        if sum(map(self.concerns, own)) >= deployment["spec"]["replicas"]:
            notes = {release_labels.COMPLETED: timestamps.format_time(self.context.clock())}
            metadata = {"resourceVersion": meta.resource_version(deployment), "annotations": notes}
            change = {"metadata": metadata, "spec": {"replicas": 0}}
            await client.patch(kinds.DEPLOYMENT, meta.name(deployment), change, namespace)
        return DONE


def _owner_key(obj: Object) -> str:
    return meta.join_key(meta.namespace(obj), (meta.controller_of(obj) or {}).get("name", ""))
