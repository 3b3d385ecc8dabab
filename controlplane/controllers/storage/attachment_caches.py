"""Finds the cached objects that concern a CSI volume, and the volumes that an object concerns.

A volume's key is its unique name, since several PersistentVolumes may have the same handle. A
VolumeAttachment whose volume cannot be told any more has its own name as the key.
"""

from collections import defaultdict

from podling.controlplane.controllers import indexes
from podling.controlplane.controllers.relations import Relate
from podling.controlplane.controllers.storage import attachment_plan
from podling.controlplane.controllers.storage.attachment_plan import Consumer
from podling.controlplane.controllers.storage.in_use_protection import claims_of_pod
from podling.kube import kinds
from podling.kube.control.informer import Informer, InformerFactory
from podling.kube.objects import csi_volumes, meta, pod_state, volumes
from podling.kube.objects.csi_volumes import VOLUME
from podling.kube.objects.meta import Object

VOLUME_INDEX = "controllers/csi-volume"
DRIVER_INDEX = "controllers/csi-driver"
SOURCE_INDEX = "controllers/attached-source"
CLAIM_INDEX = "controllers/pvc-protection"
"""Pods by their claims. The protection of claims has this index already."""
_PREFIX = csi_volumes.unique_name("", "").removesuffix("^")


def _unique_name(volume: Object) -> list[str]:
    csi = csi_volumes.source_of(volume)
    return [csi_volumes.unique_name(csi["driver"], csi["volumeHandle"])] if csi else []


def _driver(volume: Object) -> list[str]:
    csi = csi_volumes.source_of(volume)
    return [csi["driver"]] if csi else []


def _reported(node: Object) -> list[str]:
    return [name for name in attachment_plan.reported(node) if name.startswith(_PREFIX)]


def _listed(node: Object) -> list[str]:
    """Return the CSI volumes that a Node has attached or in use."""
    used = [name for name in attachment_plan.in_use(node) if name.startswith(_PREFIX)]
    return list(dict.fromkeys([*_reported(node), *used]))


def _source(attachment: Object) -> list[str]:
    """Index a VolumeAttachment by its volume's unique name, or else by its PersistentVolume."""
    name = attachment["spec"]["source"].get("persistentVolumeName")
    return [meta.annotations(attachment).get(VOLUME) or name or ""]


def _node_name(attachment: Object) -> list[str]:
    return [attachment["spec"]["nodeName"]]


def _attachment_name(unique: str, node_name: str) -> str:
    driver, _, handle = unique.removeprefix(_PREFIX).partition("^")
    return csi_volumes.attachment_name(driver, handle, node_name)


def listed_as(attachment_name: str, node: Object) -> str:
    """Return the unique name under which a Node lists an attachment's volume; empty if none."""
    names = _listed(node)
    return next((n for n in names if _attachment_name(n, meta.name(node)) == attachment_name), "")


class AttachmentCaches:
    """The informers of the attach and detach controller. Everything returned is a view."""

    def __init__(self, informers: InformerFactory) -> None:
        self.nodes = informers.informer(kinds.NODE)
        self._pods = informers.informer(kinds.POD)
        self._claims = informers.informer(kinds.PERSISTENT_VOLUME_CLAIM)
        self._volumes = informers.informer(kinds.PERSISTENT_VOLUME)
        self._drivers = informers.informer(kinds.CSI_DRIVER)
        self._attachments = informers.informer(kinds.VOLUME_ATTACHMENT)
        self.nodes.add_index(VOLUME_INDEX, _listed)
        self._pods.add_index(CLAIM_INDEX, claims_of_pod)
        self._pods.add_index(indexes.NODE_INDEX, indexes.by_node)
        self._volumes.add_index(VOLUME_INDEX, _unique_name)
        self._volumes.add_index(DRIVER_INDEX, _driver)
        self._attachments.add_index(SOURCE_INDEX, _source)
        self._attachments.add_index(indexes.NODE_INDEX, _node_name)
        self.relations: list[tuple[Informer, Relate]] = [
            (self._pods, self._of_pod),
            (self._claims, self._of_claim),
            (self._volumes, self._of_volume),
            (self._drivers, self._of_driver),
            (self._attachments, lambda attachment: [self._of_attachment(attachment)]),
        ]
        """Each informer but that of Nodes, with the keys that one of its objects concerns."""

    def volumes(self, key: str) -> list[Object]:
        """Return the PersistentVolumes that have the volume's driver and handle."""
        return self._volumes.views(sorted(self._volumes.keys_by_index(VOLUME_INDEX, key)))

    def listing_nodes(self, key: str) -> list[str]:
        """Return the names of the Nodes that have the volume attached or in use."""
        return self.nodes.keys_by_index(VOLUME_INDEX, key)

    def attachments(self, key: str) -> list[Object]:
        sources = [key, *self._volumes.keys_by_index(VOLUME_INDEX, key)]
        names = [key, *self._attachments.keys_by_any(SOURCE_INDEX, sources)]
        names += [_attachment_name(key, node) for node in self.listing_nodes(key)]
        found = filter(None, map(self._attachments.view, dict.fromkeys(names)))
        return [each for each in found if self._of_attachment(each) == key]

    def consumers(self, key: str) -> dict[str, list[Consumer]]:
        """Return the pods that need the volume attached, by the name of their node."""
        found: dict[str, list[Consumer]] = defaultdict(list)
        for volume in self.volumes(key):
            if csi_volumes.needs_attachment(self._drivers.view(volume["spec"]["csi"]["driver"])):
                for pod in self._users(volume):
                    found[pod_state.node_name(pod)].append(Consumer(pod, volume))
        return found

    def of_node(self, name: str) -> list[str]:
        """Return the keys that the change of a Node concerns. Call this from a subscriber."""
        states = self.nodes.states(name)
        keys = [key for node in states for key in _reported(node)]
        attachments = self._attachments.keys_by_index(indexes.NODE_INDEX, name)
        keys += map(self._of_attachment, self._attachments.views(attachments))
        if sum(csi_volumes.MANAGED in meta.annotations(node) for node in states) == 1:
            pods = self._pods.views(self._pods.keys_by_index(indexes.NODE_INDEX, name))
            keys += [key for pod in pods for key in self._of_pod(pod)]
        return keys

    def _users(self, volume: Object) -> list[Object]:
        claim = self._claims.view(volumes.claim_key(volume["spec"].get("claimRef") or {}))
        if claim is None or not volumes.is_bound(claim) or not volumes.belongs_to(volume, claim):
            return []
        if claim["spec"]["volumeName"] != meta.name(volume):
            return []
        pods = self._pods.views(sorted(self._pods.keys_by_index(CLAIM_INDEX, meta.key(claim))))
        return [pod for pod in pods if _may_use(pod, claim) and not _has_ended(pod)]

    def _of_pod(self, pod: Object) -> list[str]:
        claims = filter(None, map(self._claims.view, claims_of_pod(pod)))
        return [key for claim in claims for key in self._of_claim(claim)]

    def _of_claim(self, claim: Object) -> list[str]:
        volume = self._volumes.view(claim["spec"].get("volumeName") or "")
        return _unique_name(volume) if volume else []

    def _of_volume(self, volume: Object) -> list[str]:
        attachments = self._attachments.keys_by_index(SOURCE_INDEX, meta.name(volume))
        keys = map(self._of_attachment, self._attachments.views(attachments))
        return [*_unique_name(volume), *keys]

    def _of_driver(self, driver: Object) -> list[str]:
        served = self._volumes.views(self._volumes.keys_by_index(DRIVER_INDEX, meta.name(driver)))
        return [key for volume in served for key in _unique_name(volume)]

    def _of_attachment(self, attachment: Object) -> str:
        if unique := meta.annotations(attachment).get(VOLUME):
            return unique
        node = self.nodes.view(attachment["spec"]["nodeName"]) or {}
        if unique := listed_as(meta.name(attachment), node):
            return unique
        volume = self._volumes.view(_source(attachment)[0])
        return next(iter(_unique_name(volume) if volume else ()), meta.name(attachment))


def _may_use(pod: Object, claim: Object) -> bool:
    """Whether the pod names the claim, or owns it. An ephemeral volume takes no other's claim."""
    named = (each.get("persistentVolumeClaim") or {} for each in pod["spec"]["volumes"])
    is_named = any(each.get("claimName") == meta.name(claim) for each in named)
    return is_named or meta.is_controlled_by(claim, pod)


def _has_ended(pod: Object) -> bool:
    """Whether the pod is finished, or is being deleted while none of its containers runs."""
    status = pod.get("status") or {}
    fields = "initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"
    states = (each.get("state") or {} for field in fields for each in status.get(field) or ())
    is_idle = all("waiting" in state or "terminated" in state for state in states)
    return pod_state.is_finished(pod) or (meta.is_deleting(pod) and is_idle)
