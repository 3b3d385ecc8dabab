"""The scheduler's view of CSIDrivers, CSIStorageCapacities and VolumeAttachments.

They are watched only once the cluster has a StorageClass or PersistentVolume of another driver than
Podling's own. Until then no decision depends on them.
"""

from collections.abc import Callable
from typing import Final

from podling.kube import kinds
from podling.kube.control.informer import Informer, InformerFactory
from podling.kube.kinds import Kind
from podling.kube.objects import csi_volumes, meta, own_volumes
from podling.kube.objects.meta import Object

KINDS: Final = (kinds.CSI_DRIVER, kinds.CSI_STORAGE_CAPACITY, kinds.VOLUME_ATTACHMENT)
INDEX: Final = "scheduler/class-or-node"


def _by_class(capacity: Object) -> list[str]:
    return [capacity["storageClassName"]]


def _by_node(attachment: Object) -> list[str]:
    return [attachment["spec"]["nodeName"]]


def _needs_driver(kind: Kind, obj: Object) -> bool:
    if kind == kinds.PERSISTENT_VOLUME:
        return csi_volumes.source_of(obj) is not None
    name = obj["provisioner"]
    return name not in own_volumes.DRIVERS and not name.startswith("kubernetes.io/")


class CsiObjects:
    """Reads the objects of CSI drivers from informers that it starts on demand."""

    def __init__(self, informers: InformerFactory) -> None:
        self._factory = informers
        self._informers: dict[Kind, Informer] = {}

    def subscribe(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Call `changed` when a pod may fit that did not before. Returns what unsubscribes."""
        ends: list[Callable[[], None]] = []

        def look_at(source: Informer) -> Callable[[str], None]:
            def look(key: str) -> None:
                obj = None if self._informers else source.view(key)
                if obj is not None and _needs_driver(source.kind, obj):
                    ends.extend(self._watch(changed))

            return look

        def unsubscribe() -> None:
            for end in ends:
                end()
            self._informers = {}

        for kind in (kinds.STORAGE_CLASS, kinds.PERSISTENT_VOLUME):
            source = self._factory.informer(kind)
            ends.append(source.subscribe(look_at(source)))
        return unsubscribe

    def _watch(self, changed: Callable[[], None]) -> list[Callable[[], None]]:
        self._informers = {kind: self._factory.informer(kind) for kind in KINDS}
        drivers, capacities, attachments = self._informers.values()
        capacities.add_index(INDEX, _by_class)
        attachments.add_index(INDEX, _by_node)

        def attachment_changed(key: str) -> None:
            if not attachments.resource_version(key):
                changed()

        return [
            drivers.subscribe(lambda _: changed(), existing=False),
            capacities.subscribe(lambda _: changed(), existing=False),
            attachments.subscribe(attachment_changed, existing=False),
        ]

    async def wait_synced(self) -> None:
        """Wait until the informers that have been started are synced. Usually there are none."""
        for informer in self._informers.values():
            await informer.wait_synced()

    def driver(self, name: str) -> Object | None:
        return self._informers[kinds.CSI_DRIVER].view(name) if self._informers else None

    def capacities(self, storage_class: Object) -> list[Object] | None:
        """Return the CSIStorageCapacities of a class, or None if its driver publishes none."""
        driver = self.driver(storage_class["provisioner"])
        if driver is None or not driver["spec"].get("storageCapacity"):
            return None
        return self._indexed(kinds.CSI_STORAGE_CAPACITY, meta.name(storage_class))

    def attachments(self, node_name: str) -> list[Object]:
        return self._indexed(kinds.VOLUME_ATTACHMENT, node_name) if self._informers else []

    def _indexed(self, kind: Kind, value: str) -> list[Object]:
        informer = self._informers[kind]
        return informer.views(informer.keys_by_index(INDEX, value))
