"""Protects claims, volumes and VolumeAttributesClasses from removal while they are in use.

Admission gives each of them a finalizer, and this controller restores and removes it.
Source: "Storage Object in Use Protection" of the Kubernetes document "Persistent Volumes".
"""

import contextlib
from collections.abc import Mapping

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.relations import Relate
from podling.kube import kinds
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.kinds import Kind
from podling.kube.objects import meta, pod_state
from podling.kube.objects.errors import Conflict, NotFound
from podling.kube.objects.meta import Object

RECHECK = 5.0
"""Seconds between rechecks. A user found only by a live read may be gone before the cache sees
it.
"""


def claims_of_pod(pod: Object) -> list[str]:
    """Return the keys of the claims that a scheduled pod holds, even after it has ended.

    It lets go of its ephemeral ones once its kubelet is done, because it may be waiting for them.
    """
    spec = pod.get("spec") or {}
    if not pod_state.node_name(pod):
        return []
    is_shut_down = pod["metadata"].get("deletionGracePeriodSeconds") == 0
    names = []
    for volume in spec.get("volumes") or ():
        if (claim := volume.get("persistentVolumeClaim")) is not None:
            names.append(claim.get("claimName", ""))
        elif volume.get("ephemeral") is not None and not is_shut_down:
            names.append(f"{meta.name(pod)}-{volume['name']}")
    return [meta.join_key(meta.namespace(pod), name) for name in names]


def bound_volume(volume: Object) -> list[str]:
    """Return the volume's own key if it is Bound, which counts as being in use."""
    is_bound = (volume.get("status") or {}).get("phase") == "Bound"
    return [meta.name(volume)] if is_bound else []


def attributes_class(obj: Object) -> list[str]:
    """Return the VolumeAttributesClasses that a claim or volume has, requests or is getting."""
    spec, status = obj.get("spec") or {}, obj.get("status") or {}
    named = (
        spec.get("volumeAttributesClassName"),
        status.get("currentVolumeAttributesClassName"),
        (status.get("modifyVolumeStatus") or {}).get("targetVolumeAttributesClassName"),
    )
    return [name for name in named if name]


PROTECTED: Mapping[Kind, tuple[str, Mapping[Kind, Relate]]] = {
    kinds.PERSISTENT_VOLUME_CLAIM: (
        "kubernetes.io/pvc-protection",
        {kinds.POD: claims_of_pod},
    ),
    kinds.PERSISTENT_VOLUME: (
        "kubernetes.io/pv-protection",
        {kinds.PERSISTENT_VOLUME: bound_volume},
    ),
    kinds.VOLUME_ATTRIBUTES_CLASS: (
        "kubernetes.io/vac-protection",
        {
            kinds.PERSISTENT_VOLUME_CLAIM: attributes_class,
            kinds.PERSISTENT_VOLUME: attributes_class,
        },
    ),
}
"""For each protected kind: its finalizer, and for each kind that can use it, a function that
returns the keys in use.
"""


class InUseProtectionController(KeyController):
    """Removes the protection finalizer from deleted objects of one `PROTECTED` kind once unused."""

    def __init__(self, context: ControllerContext, kind: Kind, workers: int) -> None:
        self._finalizer, uses = PROTECTED[kind]
        self.name = self._finalizer.rpartition("/")[2]
        super().__init__(context, workers)
        self._kind = kind
        self._client = context.client
        self._objects = context.informers.informer(kind)
        self._index = f"controllers/{self.name}"
        self._users = [(context.informers.informer(user), uses[user]) for user in uses]
        for informer, relate in self._users:
            informer.add_index(self._index, relate)

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._objects, self._changed)
        for informer, relate in self._users:
            await self._subscriptions.relate(informer, relate, self._changed)

    def _changed(self, key: str) -> None:
        obj = self._objects.view(key)
        if obj is not None and self._is_due(obj):
            self._reconciler.enqueue(key)

    def _is_due(self, obj: Object) -> bool:
        """Whether the object waits for its finalizer to go, or stays and lacks it."""
        return meta.is_deleting(obj) == (self._finalizer in meta.finalizers(obj))

    async def _reconcile(self, key: str) -> Result:
        obj = self._objects.get(key)
        if obj is None or not self._is_due(obj):
            return DONE
        finalizers = [each for each in meta.finalizers(obj) if each != self._finalizer]
        if not meta.is_deleting(obj):
            finalizers.append(self._finalizer)
        elif any(informer.keys_by_index(self._index, key) for informer, _ in self._users):
            return DONE
        elif await self._has_uncached_user(obj):
            return RequeueAfter(RECHECK, repeats=True)
        metadata = {**meta.metadata(obj), "finalizers": finalizers}
        with contextlib.suppress(NotFound, Conflict):  # another state is on its way here
            await self._client.update(self._kind, {**obj, "metadata": metadata})
        return DONE

    async def _has_uncached_user(self, obj: Object) -> bool:
        """Whether a live list shows a user of the object. The loss of a volume cannot be undone."""
        for informer, relate in self._users:
            if informer.kind != self._kind:
                users = await self._client.list(informer.kind, meta.namespace(obj))
                if any(meta.key(obj) in relate(user) for user in users.items):
                    return True
        return False
