"""Restores a project's Deployments if the `podling deploy` that changed them has died."""

import asyncio
import contextlib
from typing import Final

from podling.controlplane.controllers import indexes
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.kube import kinds
from podling.kube.client.client import JSON_PATCH
from podling.kube.control import lease_record
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.deployments import release_labels, revisions
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object

LOOK_SECONDS: Final = 2.0
_OF_A_DEPLOY: Final = "app.kubernetes.io/managed-by=podling-deploy"


class AbandonedReleasesController(Controller):
    """Restores a Deployment's previous template if the `podling deploy` that was updating it has
    died.

    A deploy counts as dead once its Lease is gone or has expired. The controller reads the Lease,
    the release's ConfigMap and the Jobs without informers, since it needs them only while a release
    is unfinished.
    """

    def __init__(self, context: ControllerContext) -> None:
        super().__init__(context, kinds.DEPLOYMENT, name="abandoned-releases")
        self._replica_sets = context.informers.informer(kinds.REPLICA_SET)
        self._replica_sets.add_index(indexes.CONTROLLER_INDEX, indexes.by_controller)
        self._leases: dict[str, lease_record.Observed] = {}

    def concerns(self, owner: Object) -> bool:
        return release_labels.of(owner) is not None or release_labels.FAILED in meta.labels(owner)

    async def reconcile(self, key: str) -> Result:
        deployment = self.owners.view(key)
        if deployment is None or (pending := release_labels.of(deployment)) is None:
            self._leases.pop(key, None)
            return await self._forget_failure(deployment) if deployment else DONE
        namespace, client = meta.namespace(deployment), self.context.client
        if not await self._is_abandoned(key, namespace):
            return RequeueAfter(LOOK_SECONDS)
        record = await self._get(
            kinds.CONFIG_MAP, release_labels.record_name(pending.release), namespace
        )
        if (
            record is None
            or meta.labels(record).get(release_labels.OUTCOME) == release_labels.SUCCEEDED
        ):
            await self._patch(deployment, release_labels.ended(deployment))
            return DONE
        jobs = await client.list(kinds.JOB, namespace, label_selector=_OF_A_DEPLOY)
        is_migrating = any(each.get("status", {}).get("ready") for each in jobs.items)
        if is_migrating and release_labels.is_complete(deployment):  # The Job may be using it.
            return RequeueAfter(LOOK_SECONDS)
        replica_sets = indexes.controlled_by(self._replica_sets, deployment)
        await self._patch(deployment, release_labels.undone(deployment, pending, replica_sets))
        text = (
            f"Went back to the previous version, because release {pending.release} was not finished"
        )
        self.context.recorder.event(deployment, "Warning", "ReleaseAbandoned", text)
        return DONE

    async def _forget_failure(self, deployment: Object) -> Result:
        if not (failed := meta.labels(deployment).get(release_labels.FAILED)):
            return DONE
        own = indexes.controlled_by(self._replica_sets, deployment)
        current = revisions.find_new(deployment, own)
        for each in own:
            if release_labels.hash_of(each) == failed and each is not current:
                if each["spec"].get("replicas") or not release_labels.is_observed(deployment):
                    return RequeueAfter(LOOK_SECONDS)
                with contextlib.suppress(NotFound):
                    await self.context.client.delete(
                        kinds.REPLICA_SET, meta.name(each), meta.namespace(each), uid=meta.uid(each)
                    )
        await self._patch(deployment, release_labels.ended(deployment))
        return DONE

    async def _is_abandoned(self, key: str, namespace: str) -> bool:
        lease = await self._get(kinds.LEASE, release_labels.LEASE, namespace)
        if lease is None:
            return True
        now = asyncio.get_running_loop().time()  # Monotonic, so a clock jump expires no Lease.
        seen = self._leases.setdefault(key, lease_record.Observed())
        seen.see(lease, now)
        if now <= seen.expires:
            return False
        # Without its Lease, a deploy that was only suspended cannot mark the release as succeeded.
        version = meta.resource_version(lease)
        with contextlib.suppress(NotFound):
            await self.context.client.delete(
                kinds.LEASE, release_labels.LEASE, namespace, resource_version=version
            )
        return True

    async def _get(self, kind: Kind, name: str, namespace: str) -> Object | None:
        try:
            return await self.context.client.get(kind, name, namespace)
        except NotFound:
            return None

    async def _patch(self, deployment: Object, steps: list[Object]) -> None:
        unchanged = release_labels.setting(
            "/metadata/resourceVersion", meta.resource_version(deployment)
        )
        await self.context.client.patch(
            kinds.DEPLOYMENT,
            meta.name(deployment),
            [unchanged, *steps],
            meta.namespace(deployment),
            content_type=JSON_PATCH,
        )
