"""Makes a drain wait for a pod's local volumes, which a controller then moves.

The finalizer must be there before the deletion, so only the eviction itself can add it in time.
"""

import contextlib

from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.registry.registry import Registry
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import database_roles, errors, meta, pod_state, volume_state
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import owner


class DrainedVolumes:
    """Adds the finalizer that makes a drain wait until an evicted pod's volumes have moved.

    Its methods raise ApiError or StorageError.
    """

    def __init__(self, registry: Registry, catalogue: Catalogue) -> None:
        self._registry = registry
        self._catalogue = catalogue

    async def is_awaited(self, pod: Object) -> bool:
        """Return whether the pod is on a cordoned node, and uses a local volume that can move."""
        node, namespace = pod_state.node_name(pod), meta.namespace(pod)
        if not node or meta.is_deleting(pod) or volume_state.FINALIZER in meta.finalizers(pod):
            return False
        if database_roles.is_standby(pod):  # It names the claim, but has a directory of its own.
            return False
        for volume in pod["spec"].get("volumes") or ():
            # An ephemeral volume ends with its pod.
            with contextlib.suppress(errors.NotFound, KeyError):
                name = volume["persistentVolumeClaim"]["claimName"]
                claim = await self._get(kinds.PERSISTENT_VOLUME_CLAIM, namespace, name)
                bound = await self._get(kinds.PERSISTENT_VOLUME, "", claim["spec"]["volumeName"])
                if volume_state.of(bound) and owner(bound) == node:
                    return bool((await self._get(kinds.NODE, "", node))["spec"]["unschedulable"])
        return False

    async def with_finalizer(self, pod: Object, call: Call) -> Object:
        """Add the finalizer to the stored pod, and return that pod."""

        def change(old: Object) -> Object:
            if meta.uid(old) != meta.uid(pod) or meta.is_deleting(old):
                return old
            finalizers = [*dict.fromkeys((*meta.finalizers(old), volume_state.FINALIZER))]
            return {**old, "metadata": {**meta.metadata(old), "finalizers": finalizers}}

        resource = self._catalogue.of(kinds.POD)
        return await self._registry.update(
            resource, meta.namespace(pod), meta.name(pod), change, call
        )

    async def _get(self, kind: Kind, namespace: str, name: str) -> Object:
        resource = self._catalogue.of(kind)
        return resource.load(await self._registry.get(resource, namespace, name))
