"""Claims, creates and deletes an owner's pods, without creating duplicates when the cache lags.

Source: kube-controller-manager's RealPodControl and ControllerExpectations.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from podling.controlplane.controllers import adoption, batches
from podling.controlplane.controllers.batches import FAILURES, Failure
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.expected_writes import ExpectedWrites
from podling.controlplane.controllers.indexes import CONTROLLER_INDEX, by_controller
from podling.controlplane.controllers.ownership import USUAL, Terms
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.kinds import Kind
from podling.kube.objects import generated_names, meta
from podling.kube.objects.errors import AlreadyExists, ApiError, Forbidden
from podling.kube.objects.meta import Object

_REFUSED_UNNAMED = re.compile(
    "is forbidden: (error looking up service account|no PriorityClass|pod rejected: RuntimeClass)"
)
"""The refusals that upstream gives before it generates the name, so they show only its prefix."""


@dataclass(frozen=True, slots=True)
class EventTexts:
    """Templates of the Events about one pod, using `{pod}`, `{owner}` and, for failures,
    `{error}`.
    """

    created: str = "Created pod: {pod}"
    deleted: str = "Deleted pod: {pod}"
    not_created: str = "Error creating: {error}"
    not_deleted: str = "Error deleting: {error}"


class PodControl:
    """Claims, creates and deletes pods on behalf of the controller of one kind."""

    def __init__(
        self, context: ControllerContext, owner_kind: Kind, texts: EventTexts = EventTexts()
    ) -> None:
        self._texts = texts
        self._context = context
        self._client = context.client
        self._kind = owner_kind
        self.writes = ExpectedWrites(context, kinds.POD)
        self.pods = context.informers.informer(kinds.POD)
        self.pods.add_index(CONTROLLER_INDEX, by_controller)

    async def claim(self, owner: Object, terms: Terms = USUAL) -> list[Object]:
        """The pods of `owner`, after adopting and releasing; see `adoption.claim_children`."""
        return await adoption.claim_children(self._client, self._kind, owner, self.pods, terms)

    async def create(self, owner: Object, pods: Sequence[Object]) -> Failure | None:
        """Create pods in slow-start batches, record an Event for each, and return the first
        failure.
        """
        create = partial(self.create_one, owner)
        return await batches.slow_start(pods, create, self._kind.kind.lower())

    async def delete(self, owner: Object, pods: Sequence[Object]) -> Failure | None:
        """Delete pods concurrently, record an Event for each, and return the first failure."""
        return await batches.all_of(pods, partial(self.delete_one, owner), self._kind.kind.lower())

    def name(self, base: str) -> str:
        """Return a new pod name: `base` with a random suffix.

        It is chosen here so that a pod whose watch event arrives before the create's response is
        recognized.
        """
        return generated_names.generate(f"{base}-", self._context.rng)

    async def create_one(self, owner: Object, pod: Object) -> None:
        """Create a pod and record an Event. Raises ApiError or TransportError."""
        name = meta.name(pod)
        try:
            name = await self.writes.create(meta.key(owner), pod)
        except AlreadyExists:
            raise
        except FAILURES as error:
            if is_namespace_terminating(error):
                return  # the owner will follow
            # Unless the Event names the pod, each attempt has another name. Use the name prefix
            # then, so that all attempts count as one Event.
            text = str(error)
            if "{pod}" not in self._texts.not_created:
                text = text.replace(name, meta.metadata(pod).get("generateName") or name)
            self._record(owner, name, WARNING, "FailedCreate", self._texts.not_created, text)
            if _REFUSED_UNNAMED.search(text):
                raise ApiError(text, code=Forbidden.CODE, reason=Forbidden.REASON) from error
            raise
        self._record(owner, name, NORMAL, "SuccessfulCreate", self._texts.created)

    async def delete_one(self, owner: Object, pod: Object) -> None:
        """Delete a pod and record an Event. Raises ApiError or TransportError."""
        name = meta.name(pod)
        try:
            await self.writes.delete(meta.key(owner), pod)
        except FAILURES as error:
            self._record(owner, name, WARNING, "FailedDelete", self._texts.not_deleted, error)
            raise
        self._record(owner, name, NORMAL, "SuccessfulDelete", self._texts.deleted)

    def _record(
        self, owner: Object, pod: str, how: str, reason: str, text: str, error: object = ""
    ) -> None:
        written = text.format(pod=pod, owner=meta.name(owner), error=error)
        self._context.recorder.event(owner, how, reason, written)


def pod_from_template(owner: Object, template: Object, name: str) -> Object:
    """Return the pod to create from a template, with `owner` as its controller."""
    metadata: Object = {
        "name": name,
        "namespace": meta.namespace(owner),
        "generateName": f"{meta.name(owner)}-",
        "ownerReferences": [meta.controller_reference(owner)],
    }
    for field in ("labels", "annotations", "finalizers"):
        if value := meta.metadata(template).get(field):
            metadata[field] = value
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}


def is_namespace_terminating(error: Failure) -> bool:
    """Whether a create was refused because the namespace is being deleted."""
    return isinstance(error, Forbidden) and any(
        cause.get("reason") == "NamespaceTerminating" for cause in error.causes
    )
