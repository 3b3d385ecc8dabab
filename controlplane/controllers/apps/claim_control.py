"""Creates the claims of a StatefulSet's pods and sets their owners, as `stateful_claims` says."""

from collections.abc import Iterator
from contextlib import suppress

from podling.controlplane.controllers.apps import stateful_claims
from podling.controlplane.controllers.context import ControllerContext
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.kinds import PERSISTENT_VOLUME_CLAIM as CLAIM
from podling.kube.objects import meta
from podling.kube.objects.errors import AlreadyExists, ApiError, NotFound
from podling.kube.objects.meta import Object


class ClaimControl:
    """Reads and writes the claims of one pod at a time. Writes raise ApiError or TransportError."""

    def __init__(self, context: ControllerContext) -> None:
        self._client = context.client
        self._recorder = context.recorder
        self._claims = context.informers.informer(CLAIM)

    def are_stale(self, stateful_set: Object, pod: Object) -> bool:
        """Whether a new pod must wait until the claims of its predecessor have been collected."""
        claims = self._cached(stateful_set, pod)
        return any(stateful_claims.is_stale(stateful_set, pod, claim) for claim in claims)

    def follow_policy(self, stateful_set: Object, pod: Object) -> bool:
        """Whether the claims have the owners that the retention policy asks for."""
        return all(
            stateful_claims.owner_references(stateful_set, pod, claim)
            == list(meta.owner_references(claim))
            for claim in self._cached(stateful_set, pod)
        )

    async def provide(self, stateful_set: Object, pod: Object, *, owned: bool = True) -> None:
        """Create the missing claims and take over the others. None of them may be terminating."""
        for wanted in stateful_claims.claims(stateful_set, pod):
            if self._claims.view(meta.key(wanted)) is None:
                if owned:
                    owners = stateful_claims.owner_references(stateful_set, pod, wanted)
                    wanted["metadata"]["ownerReferences"] = owners
                await self._create(stateful_set, pod, wanted)
        for claim in self._cached(stateful_set, pod):
            if meta.is_deleting(claim):
                raise ApiError(f"pvc {meta.name(claim)} is being deleted")
            if owned and stateful_claims.is_contested(stateful_set, pod, claim):
                text = (
                    f"PersistentVolumeClaim {meta.name(claim)} has another controller, so the "
                    "retention policy is ignored for this claim"
                )
                self._recorder.event(stateful_set, WARNING, "ConflictingController", text)
        if owned:
            await self.hand_over(stateful_set, pod)

    async def hand_over(self, stateful_set: Object, pod: Object, live: bool = False) -> None:
        """Give the claims the owners that the retention policy asks for.

        They must be read `live` before the pod is deleted, because no later sync corrects them.
        """
        for wanted in stateful_claims.claims(stateful_set, pod):
            name, namespace = meta.name(wanted), meta.namespace(wanted)
            with suppress(NotFound):
                cached = self._claims.view(meta.key(wanted))
                claim = await self._client.get(CLAIM, name, namespace) if live else cached
                if claim is None:
                    continue
                owners = stateful_claims.owner_references(stateful_set, pod, claim)
                if owners != list(meta.owner_references(claim)):
                    patch = {"metadata": {"ownerReferences": owners or None}}
                    await self._client.patch(CLAIM, name, patch, namespace)

    def _cached(self, stateful_set: Object, pod: Object) -> Iterator[Object]:
        keys = map(meta.key, stateful_claims.claims(stateful_set, pod))
        return filter(None, map(self._claims.view, keys))

    async def _create(self, stateful_set: Object, pod: Object, claim: Object) -> None:
        user = f"Pod {meta.name(pod)} in StatefulSet {meta.name(stateful_set)}"
        try:
            await self._client.create(CLAIM, claim)
        except AlreadyExists:
            return
        except ApiError as error:
            text = f"create Claim {meta.name(claim)} for {user} failed error: {error}"
            self._recorder.event(stateful_set, WARNING, "FailedCreate", text)
            raise
        text = f"create Claim {meta.name(claim)} {user} success"
        self._recorder.event(stateful_set, NORMAL, "SuccessfulCreate", text)
