"""Knows which Services are expected to lack endpoints for a moment, so that the Ingress can wait.

That is so while a project's release stops a pod before its successor starts, and while a pod's
volume goes to another node. It is published in the slices, so it reaches a proxy no later than the
loss of the endpoint does.
"""

from collections.abc import Callable, Iterable, Mapping

from podling.kube.control.informer import Informer
from podling.kube.deployments import release_labels
from podling.kube.objects import (
    database_roles,
    meta,
    project_labels,
    volume_lease,
    volume_state,
    volumes,
)
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import Request

_MOVES = Request.MOVE, Request.EVACUATE, Request.RECOVER


def is_recreating(deployment: Object) -> bool:
    """Whether a project's Deployment replaces pods that must stop first."""
    spec, status = deployment["spec"], deployment.get("status", {})
    if meta.generation(deployment) == 1 or not spec.get("replicas"):
        return False
    return spec.get("strategy") == release_labels.RECREATE and (
        release_labels.of(deployment) is not None
        or not release_labels.is_observed(deployment)
        or status.get("replicas", 0) > status.get("updatedReplicas", 0)
    )


def is_moving(volume: Object) -> bool:
    """Whether a PersistentVolume is in a move, a recovery or a database's takeover."""
    if (record := volume_state.of(volume)) is None:
        return False
    roles = database_roles.of(volume)
    is_taken_over = roles is not None and roles.phase is not database_roles.Phase.SERVING
    is_revoked = volume_lease.of(volume).is_revoked
    return bool(record.target) or record.request in _MOVES or is_taken_over or is_revoked


class Replacements:
    """Its two subscribers call `changed` with a namespace whose Services may be affected."""

    def __init__(
        self, deployments: Informer, stored: Informer, changed: Callable[[str], None]
    ) -> None:
        self._deployments = deployments
        self._volumes = stored
        self._changed = changed
        self._recreating: dict[str, Mapping[str, str]] = {}
        """The labels of the pods, by the key of their Deployment."""
        self._moving: dict[str, str] = {}
        """The key of the claim, by the name of its volume."""

    def deployment_changed(self, key: str) -> None:
        before = self._recreating.pop(key, None)
        labels = self._deployments.labels(key) or {}
        is_own = labels.get(project_labels.MANAGED_BY) == project_labels.MANAGER
        if is_own and (found := self._deployments.view(key)) and is_recreating(found):
            self._recreating[key] = dict(meta.labels(found["spec"]["template"]))
        if before != self._recreating.get(key):
            self._changed(meta.split_key(key)[0])

    def volume_changed(self, name: str) -> None:
        before = self._moving.pop(name, "")
        volume = self._volumes.view(name)
        if volume and is_moving(volume) and (claim := volume["spec"].get("claimRef")):
            self._moving[name] = volumes.claim_key(claim)
        if before != (now := self._moving.get(name, "")):
            self._changed(meta.split_key(before or now)[0])

    def affects(self, service: Object, pods: Iterable[Object]) -> bool:
        """Whether a Service's pods, which are given, are being replaced."""
        namespace, selector = meta.namespace(service), service["spec"]["selector"].items()
        return any(
            meta.split_key(key)[0] == namespace and selector <= labels.items()
            for key, labels in self._recreating.items()
        ) or any(map(self._is_moved, pods))

    def _is_moved(self, pod: Object) -> bool:
        if volume_state.FINALIZER in meta.finalizers(pod):  # A drain stops it before the move.
            return True
        claims = volumes.claims_of(pod) if self._moving else ()
        keys = (meta.join_key(meta.namespace(pod), claim) for _, claim in claims)
        return any(key in self._moving.values() for key in keys)
