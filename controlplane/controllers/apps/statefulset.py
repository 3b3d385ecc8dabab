"""The StatefulSet controller, whose pods keep stable names and PersistentVolumeClaims."""

import contextlib
from collections.abc import Sequence
from functools import partial

from podling.controlplane.controllers import batches
from podling.controlplane.controllers.apps import stateful_claims, stateful_pods
from podling.controlplane.controllers.apps.failed_pods import FailedPods
from podling.controlplane.controllers.apps.history import History
from podling.controlplane.controllers.apps.stateful_pods import StatefulPlan
from podling.controlplane.controllers.batches import Failure
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.controlplane.controllers.indexes import NAMESPACE_INDEX
from podling.controlplane.controllers.pod_control import EventTexts, PodControl
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import meta, pod_state
from podling.kube.objects.errors import AlreadyExists, ApiError, NotFound
from podling.kube.objects.meta import Object

REVISION_HASH_LABEL = "controller.kubernetes.io/hash"
CLAIM_RETRY = 1.0
"""Seconds between checks of a claim that must be gone before its pod is recreated."""
TEXTS = EventTexts(
    created="create Pod {pod} in StatefulSet {owner} successful",
    deleted="delete Pod {pod} in StatefulSet {owner} successful",
    not_created="create Pod {pod} in StatefulSet {owner} failed error: {error}",
    not_deleted="delete Pod {pod} in StatefulSet {owner} failed error: {error}",
)


class StatefulSetController(Controller):
    """Creates, deletes and updates the pods and claims of each StatefulSet, and writes its
    status.
    """

    def __init__(self, context: ControllerContext, workers: int) -> None:
        super().__init__(
            context,
            kinds.STATEFUL_SET,
            owns=(kinds.POD, kinds.CONTROLLER_REVISION),
            workers=workers,
        )
        self._pods = PodControl(context, kinds.STATEFUL_SET, TEXTS)
        self._history = History(context, kinds.STATEFUL_SET, REVISION_HASH_LABEL)
        self._failures = FailedPods(context, meta.name)
        self._claims = context.informers.informer(kinds.PERSISTENT_VOLUME_CLAIM)
        self.observe(self._pods.pods, self._pods.writes.observe)
        self.also(self._claims, self._claimants)

    def _claimants(self, claim: Object) -> list[str]:
        """Return the keys of the sets that may have created a claim, so that a deleted one is
        recreated.
        """
        return [
            meta.key(one)
            for one in self.owners.by_index(NAMESPACE_INDEX, meta.namespace(claim))
            if any(
                meta.name(claim).startswith(f"{meta.name(template)}-{meta.name(one)}-")
                for template in one["spec"].get("volumeClaimTemplates") or ()
            )
        ]

    async def reconcile(self, key: str) -> Result:
        stateful_set = self.owners.get(key)
        if stateful_set is None:
            self._pods.writes.forget(key)
            self._failures.forget(key)
            return DONE
        if meta.is_deleting(stateful_set):
            return DONE
        revisions = await self._history.sync(stateful_set)
        found = stateful_pods.templates(stateful_set, revisions)
        behind = self._pods.writes.behind(key)
        pods = [
            pod
            for pod in await self._pods.claim(stateful_set)
            if stateful_pods.ordinal(stateful_set, pod) is not None
        ]
        now = self.context.clock()
        failure: Failure | None = None
        postponed, stale = 0.0, False
        if not behind:
            await self._keep_identities(stateful_set, pods)
            plan = stateful_pods.plan_pods(stateful_set, found, pods, now)
            postponed = self._failures.postpone(stateful_set, plan.delete)
            due = [pod for pod in plan.create if not self._waits_for_claims(pod)]
            stale, plan.create = len(due) < len(plan.create), due
            failure = await self._carry_out(stateful_set, plan)
            used = [revisions.named(stateful_pods.revision(pod)) for pod in pods]
            await self._history.truncate(stateful_set, revisions, (*used, found.current))
        await self.write_status(
            stateful_set, stateful_pods.plan_status(stateful_set, found, pods, now)
        )
        if failure is not None:
            raise failure
        wait = stateful_set["spec"].get("minReadySeconds") or 0
        times = [pod_state.available_in(pod, wait, now) for pod in pods]
        waits = [one for one in (behind, postponed, CLAIM_RETRY if stale else 0, *times) if one]
        return RequeueAfter(min(waits), repeats=min(waits) == postponed) if waits else DONE

    async def _carry_out(self, stateful_set: Object, plan: StatefulPlan) -> Failure | None:
        claim = partial(self._make_claims, stateful_set)
        release = partial(self._release_claims, stateful_set)
        failure = await batches.all_of(plan.create, claim, self.name)
        if failure is not None:
            return failure
        failure = await self._pods.create(stateful_set, plan.create)
        # A pod is deleted only once its claims have the right owners.
        return (
            await batches.all_of(plan.delete, release, self.name)
            or await self._pods.delete(stateful_set, plan.delete)
            or failure
        )

    async def _release_claims(self, stateful_set: Object, pod: Object) -> None:
        """Set the owners of a pod's claims before it is deleted.

        The claims are read live, because once the pod is gone no later sync corrects their owners.
        """
        for wanted in stateful_claims.claims(stateful_set, pod):
            with contextlib.suppress(NotFound):
                claim = await self.context.client.get(
                    kinds.PERSISTENT_VOLUME_CLAIM, meta.name(wanted), meta.namespace(wanted)
                )
                await self._set_owners(stateful_set, pod, claim)

    async def _make_claims(self, stateful_set: Object, pod: Object) -> None:
        for claim in stateful_claims.claims(stateful_set, pod):
            if self._claims.get(meta.key(claim)) is not None:
                continue
            owners = stateful_claims.owner_references(stateful_set, pod, claim)
            claim["metadata"]["ownerReferences"] = owners
            try:
                await self.context.client.create(kinds.PERSISTENT_VOLUME_CLAIM, claim)
            except AlreadyExists:
                continue
            except ApiError as error:
                text = (
                    f"create Claim {meta.name(claim)} for Pod {meta.name(pod)} in StatefulSet "
                    f"{meta.name(stateful_set)} failed error: {error}"
                )
                self.context.recorder.event(stateful_set, WARNING, "FailedCreate", text)
                raise
            text = (
                f"create Claim {meta.name(claim)} Pod {meta.name(pod)} in StatefulSet "
                f"{meta.name(stateful_set)} success"
            )
            self.context.recorder.event(stateful_set, NORMAL, "SuccessfulCreate", text)

    def _waits_for_claims(self, pod: Object) -> bool:
        """Whether one of the pod's claims is about to be deleted, so the new pod must wait for a
        new one.
        """
        claims = (
            self._claims.get(meta.join_key(meta.namespace(pod), source["claimName"]))
            for volume in pod["spec"].get("volumes") or ()
            if (source := volume.get("persistentVolumeClaim"))
        )
        return any(
            claim is not None and stateful_claims.is_stale(meta.name(pod), claim)
            for claim in claims
        )

    async def _keep_identities(self, stateful_set: Object, pods: Sequence[Object]) -> None:
        """Restore the labels of adopted pods, create waiting pods' missing claims, and set claim
        owners.
        """
        for pod in pods:
            for wanted in stateful_claims.claims(stateful_set, pod):
                if claim := self._claims.get(meta.key(wanted)):
                    await self._set_owners(stateful_set, pod, claim)
            if meta.is_deleting(pod):
                continue
            if labels := stateful_pods.missing_labels(stateful_set, pod):
                patch = {"metadata": {"labels": labels}}
                await self._patch(kinds.POD, pod, patch)
            if pod_state.phase(pod) == "Pending":
                await self._make_claims(stateful_set, pod)

    async def _set_owners(self, stateful_set: Object, pod: Object, claim: Object) -> None:
        owners = stateful_claims.owner_references(stateful_set, pod, claim)
        if owners != list(meta.owner_references(claim)):
            owned = {"metadata": {"ownerReferences": owners or None}}
            await self._patch(kinds.PERSISTENT_VOLUME_CLAIM, claim, owned)

    async def _patch(self, kind: kinds.Kind, obj: Object, patch: Object) -> None:
        try:
            await self.context.client.patch(kind, meta.name(obj), patch, meta.namespace(obj))
        except NotFound:
            return
