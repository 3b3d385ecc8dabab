"""Reads pods' PersistentVolumeClaims, and gets them bound before a pod is bound to its node.

A decision for one pod counts for the next before the API server reports it. So a volume is promised
only once, and pods that share a claim follow it to its node.
"""

import asyncio
from collections.abc import Callable
from functools import partial

from podling.controlplane.scheduler.csi_objects import CsiObjects
from podling.controlplane.scheduler.node_info import NodeFacts
from podling.controlplane.scheduler.plugins import volume_binding
from podling.controlplane.scheduler.plugins.volume_binding import NO_VOLUMES, Bindings, PodVolumes
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.informer import Informer, InformerFactory
from podling.kube.kinds import Kind
from podling.kube.objects import meta, volumes
from podling.kube.objects.meta import Object


class VolumesNotBoundError(Exception):
    """A pod's volumes could not be bound, so it must be scheduled again. The message says why."""


class VolumeBinder:
    """The scheduler's view of volumes, claims and StorageClasses, and its writes to them."""

    def __init__(self, client: Client, informers: InformerFactory) -> None:
        self._client = client
        self._claims = informers.informer(kinds.PERSISTENT_VOLUME_CLAIM)
        self._volumes = informers.informer(kinds.PERSISTENT_VOLUME)
        self._volumes.add_index(volumes.INDEX, volumes.by_claim_or_class)
        self._classes = informers.informer(kinds.STORAGE_CLASS)
        others = (self._volumes, self._classes, informers.informer(kinds.CSI_NODE))
        self._informers = {informer.kind: informer for informer in (self._claims, *others)}
        self.csi = CsiObjects(informers)
        self._promised: dict[str, str] = {}
        """Maps each promised volume's name to the key of its claim."""
        self._selected: dict[str, str] = {}
        """Maps a claim's key to the node for which its volume will be provisioned."""
        self._news = asyncio.Event()

    def subscribe(self, changed: Callable[[str], None]) -> list[Callable[[], None]]:
        """Call `changed` with the key of a changed claim, or with "" if any claim may be affected.

        Returns the functions that unsubscribe.
        """

        def notify(informer: Informer, key: str) -> None:
            self._news.set()
            if informer.resource_version(key) or informer.kind == kinds.CSI_NODE:
                changed(key if informer is self._claims else "")

        return [self.csi.subscribe(lambda: changed(""))] + [
            informer.subscribe(partial(notify, informer)) for informer in self._informers.values()
        ]

    async def wait_synced(self) -> None:
        for informer in self._informers.values():
            await informer.wait_synced()

    def get(self, kind: Kind, key: str) -> Object | None:
        return self.csi.driver(key) if kind == kinds.CSI_DRIVER else self._informers[kind].get(key)

    def prefilter(self, pod: PodInfo) -> PodVolumes:
        if not pod.claims:
            return NO_VOLUMES
        classes = {meta.name(each): each for each in self._classes.objects()}
        return volume_binding.prefilter(
            pod, self._claim, self._volumes.get, self._free, classes, capacities=self.csi.capacities
        )

    def _claim(self, key: str) -> Object | None:
        claim, selected = self._claims.get(key), self._selected.get(key)
        if claim is None or selected is None:
            return claim
        return _with_node(claim, selected)

    def _free(self, claim: Object) -> list[Object]:
        key = meta.key(claim)
        found = [
            volume
            for value in (key, volumes.class_of(claim))
            for volume in self._volumes.by_index(volumes.INDEX, value)
        ]
        return [
            volumes.bound_to(each, claim) if meta.name(each) in self._promised else each
            for each in found
            if self._promised.get(meta.name(each), key) == key
        ]

    def assume(self, pod_volumes: PodVolumes, node: NodeFacts) -> Bindings | None:
        """Reserve volumes on the node for a pod, and return the work for `bind`; None if there is
        none.
        """
        if not pod_volumes.unbound:
            return None
        bindings = volume_binding.plan(pod_volumes, node)
        assert bindings is not None, "the node was filtered by the same plan"
        for volume, claim in bindings.static:
            self._promised[meta.name(volume)] = meta.key(claim)
        for claim in bindings.provisioned:
            self._selected[meta.key(claim)] = node.name
        return bindings

    async def bind(
        self, bindings: Bindings, node: NodeFacts, obstacle: Callable[[], str], timeout: float
    ) -> None:
        """Write the bindings, and wait up to `timeout` seconds for the controllers to complete
        them, or until `obstacle` returns a reason to give up.

        Raises the client's errors, and VolumesNotBoundError.
        """
        try:
            for volume, claim in bindings.static:
                bound = volumes.bound_to(volume, claim)
                if bound is not volume:
                    await self._client.update(kinds.PERSISTENT_VOLUME, bound)
            planned: list[tuple[Object | None, Object]] = [*bindings.static]
            for claim in bindings.provisioned:
                planned.append((None, await self._select_node(claim, node.name)))
            async with asyncio.timeout(timeout):
                while False in [self._is_bound(claim, volume, node) for volume, claim in planned]:
                    if why := obstacle():
                        raise VolumesNotBoundError(why)
                    self._news.clear()
                    await self._news.wait()
        except TimeoutError:
            raise VolumesNotBoundError("context deadline exceeded") from None
        finally:
            for volume, _ in bindings.static:
                self._promised.pop(meta.name(volume), None)
            for claim in bindings.provisioned:
                self._selected.pop(meta.key(claim), None)

    def look_again(self) -> None:
        """Wake the waiting `bind` calls, because their pod or node may be gone."""
        self._news.set()

    async def _select_node(self, claim: Object, node_name: str) -> Object:
        """Annotate a claim with the selected node and return it. A pod that shares it may have done
        so.
        """
        patch = {"metadata": {"annotations": {volumes.SELECTED_NODE: node_name}}}
        name, namespace = meta.name(claim), meta.namespace(claim)
        patched = await self._client.patch(kinds.PERSISTENT_VOLUME_CLAIM, name, patch, namespace)
        if meta.uid(patched) != meta.uid(claim):
            raise VolumesNotBoundError(
                f'persistentvolumeclaim "{name}" was replaced in the meantime'
            )
        return patched

    def _is_bound(self, claim: Object, chosen: Object | None, node: NodeFacts) -> bool:
        """Whether a claim is bound to a volume that the node reaches: the `chosen` one, or any
        other.

        Raises VolumesNotBoundError if it never will be. A provisioner that cannot create the volume
        for that node removes or changes the claim's selected node.
        """
        name, found = meta.name(claim), self._claims.get(meta.key(claim))
        if found is None or meta.uid(found) != meta.uid(claim):
            raise VolumesNotBoundError(f'persistentvolumeclaim "{name}" not found')
        if meta.is_deleting(found):
            raise VolumesNotBoundError(f'persistentvolumeclaim "{name}" is being deleted')
        if volumes.is_bound(found):
            return self._reaches(node, found["spec"]["volumeName"])
        if chosen is not None and self._has_lost(claim, chosen):
            raise VolumesNotBoundError(f'ClaimRef got reset for pv "{meta.name(chosen)}"')
        is_current = int(meta.resource_version(found)) >= int(meta.resource_version(claim))
        wanted = volumes.SELECTED_NODE in meta.annotations(claim)
        if (
            is_current
            and wanted
            and meta.annotations(found).get(volumes.SELECTED_NODE) != node.name
        ):
            raise VolumesNotBoundError(f'provisioning failed for PVC "{name}"')
        return False

    def _reaches(self, node: NodeFacts, name: str) -> bool:
        """Whether the volume is in the cache yet. Raises VolumesNotBoundError if the node cannot
        reach it.
        """
        volume = self._volumes.get(name)
        if volume is not None and not volumes.is_reachable(volume, node.name, node.labels):
            text = f'pv "{name}" node affinity doesn\'t match node "{node.name}"'
            raise VolumesNotBoundError(f"{text}: no matching NodeSelectorTerms")
        return volume is not None

    def _has_lost(self, claim: Object, chosen: Object) -> bool:
        """Return whether the chosen volume is gone, or has changed and is not bound to the
        claim.
        """
        found = self._volumes.get(meta.name(chosen))
        if found is None:
            return True
        changed = meta.resource_version(found) != meta.resource_version(chosen)
        return changed and not volumes.belongs_to(found, claim)


def _with_node(claim: Object, node_name: str) -> Object:
    annotations = {**meta.annotations(claim), volumes.SELECTED_NODE: node_name}
    return {**claim, "metadata": {**meta.metadata(claim), "annotations": annotations}}
