"""Decides to which nodes one CSI volume is attached, and from which it is detached. Pure.

A node holds a volume while it has a VolumeAttachment for it, even one that is being deleted, or
lists it in `volumesAttached`, or while a request to attach it there may still be on its way. An
exclusive volume is neither attached to a node nor reported to its kubelet while another holds it.

Source: kube-controller-manager's attach and detach controller; the texts are upstream's.
"""

import hashlib
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final

from podling.controlplane.controllers.fencing import OUT_OF_SERVICE
from podling.kube.objects import conditions, csi_volumes, meta, timestamps
from podling.kube.objects.csi_volumes import EXCLUSIVE, VOLUME
from podling.kube.objects.meta import Object

UNMOUNT_SECONDS: Final = 360.0
"""Time that an unhealthy node gets to unmount a volume before it is detached anyway."""
ATTACH_SECONDS: Final = 120.0
"""Time after which the pods are told that no attacher has answered."""
_GENERATED_NAME: Final = re.compile(r"csi-[0-9a-f]{64}")


class Step(Enum):
    """What is to be done about a volume on one node."""

    ATTACH = auto()
    """Create the VolumeAttachment."""
    REPORT = auto()
    """Add the volume to the Node's `volumesAttached`."""
    DETACH = auto()
    """Remove the volume from `volumesAttached`, and then delete the VolumeAttachment."""


@dataclass(frozen=True, slots=True)
class Consumer:
    """A scheduled, unfinished pod, and the PersistentVolume through which it uses the volume."""

    pod: Object
    volume: Object


@dataclass(frozen=True, slots=True)
class Site:
    """What is known about one volume on one node."""

    volume: str
    """The volume's unique name."""
    node: Object | None
    """None if the Node has been deleted."""
    consumers: Sequence[Consumer] = ()
    attachments: Sequence[Object] = ()
    unwanted_since: float | None = None
    doubtful_until: float | None = None
    """Until when a request to attach, which got no answer, may still take effect."""

    @property
    def is_managed(self) -> bool:
        return self.node is None or csi_volumes.MANAGED in meta.annotations(self.node)

    @property
    def is_wanted(self) -> bool:
        return bool(self.consumers) and self.node is not None and self.is_managed

    @property
    def is_reported(self) -> bool:
        return self.volume in reported(self.node or {})

    @property
    def is_in_use(self) -> bool:
        return self.volume in in_use(self.node or {})

    @property
    def holds(self) -> bool:
        return bool(self.attachments) or self.is_reported or self.doubtful_until is not None

    @property
    def attachment(self) -> Object | None:
        """The VolumeAttachment that is the controller's. One that a user has named is not."""
        return next(filter(is_generated, self.attachments), None)


@dataclass(slots=True)
class Plan:
    """The next step on each node, the pods to warn, and when to decide again."""

    steps: dict[str, Step] = field(default_factory=dict)
    warnings: list[tuple[Object, str]] = field(default_factory=list)
    deadlines: list[float] = field(default_factory=list)


def reported(node: Object) -> list[str]:
    return [each["name"] for each in (node.get("status") or {}).get("volumesAttached") or ()]


def in_use(node: Object) -> list[str]:
    return (node.get("status") or {}).get("volumesInUse") or []


def is_generated(attachment: Object) -> bool:
    """Whether a VolumeAttachment has the kind of name that this controller and upstream's give."""
    return _GENERATED_NAME.fullmatch(meta.name(attachment)) is not None


def is_exclusive(volumes: Iterable[Object]) -> bool:
    """Whether one of the PersistentVolumes that share a handle allows only a single node."""
    shared = {"ReadWriteMany", "ReadOnlyMany"}
    return any(shared.isdisjoint(each["spec"].get("accessModes") or ()) for each in volumes)


def digest(volume: str) -> str:
    """Return the value of the label VOLUME for a unique name."""
    return hashlib.sha256(volume.encode()).hexdigest()[:40]


def new_attachment(volume: Object, node_name: str, *, exclusive: bool) -> Object:
    """Return the VolumeAttachment of a PersistentVolume to a node."""
    driver, handle = volume["spec"]["csi"]["driver"], volume["spec"]["csi"]["volumeHandle"]
    unique = csi_volumes.unique_name(driver, handle)
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "VolumeAttachment",
        "metadata": {
            "name": csi_volumes.attachment_name(driver, handle, node_name),
            "labels": {VOLUME: digest(unique)},
            "annotations": {VOLUME: unique} | ({EXCLUSIVE: "true"} if exclusive else {}),
        },
        "spec": {
            "attacher": driver,
            "nodeName": node_name,
            "source": {"persistentVolumeName": meta.name(volume)},
        },
    }


def failure(consumer: Consumer, why: str) -> str:
    return f'AttachVolume.Attach failed for volume "{meta.name(consumer.volume)}" : {why}'


def plan(sites: Mapping[str, Site], now: float, *, exclusive: bool) -> Plan:
    """Decide the next steps for a volume, given its sites by node name."""
    result = Plan()
    holders = [name for name, site in sites.items() if site.holds] if exclusive else []
    wanting = [name for name, site in sites.items() if site.is_wanted]
    first = min(holders or wanting, key=lambda name: _rank(name, sites[name]), default=None)
    for name, site in sites.items():
        if site.doubtful_until is not None:
            result.deadlines.append(site.doubtful_until)
        # A deleted Node's pods may still run, so they keep the volume until they are removed.
        if not site.is_managed or (site.node is None and site.consumers):
            continue
        if not site.is_wanted:
            _release(result, name, site, now)
        elif not exclusive or (name == first and len(holders) <= 1):
            _acquire(result, name, site, now)
        elif name != first and not site.is_reported and first is not None:
            # It has an attachment only if another API server let a late request in. That was never
            # reported, so the kubelet has not mounted the volume, whatever it lists as in use.
            if _is_live(site.attachment):
                result.steps[name] = Step.DETACH
            users = [each.pod for each in sites[first].consumers]
            result.warnings += [(one.pod, _multi_attach(one, users)) for one in site.consumers]
    return result


def _rank(name: str, site: Site) -> tuple[bool, bool, str, str]:
    """Order nodes by their right to an exclusive volume: who may have mounted it, then who has
    waited longest.
    """
    created = (meta.metadata(each.pod).get("creationTimestamp", "") for each in site.consumers)
    return not site.is_reported, not site.attachments, min(created, default=""), name


def _is_live(attachment: Object | None) -> bool:
    return attachment is not None and not meta.is_deleting(attachment)


def _acquire(result: Plan, name: str, site: Site, now: float) -> None:
    attachment = site.attachment
    if attachment is None:
        result.steps[name] = Step.ATTACH
        return
    status = attachment.get("status") or {}
    if meta.is_deleting(attachment):
        # While it is in use, the entry keeps the volume for this node until it is attached anew.
        if site.is_reported and not site.is_in_use:
            result.steps[name] = Step.DETACH
        error = (status.get("detachError") or {}).get("message")
        why = f"volume attachment is being deleted: {error}" if error else ""
    elif status.get("attached"):
        if not site.is_reported:
            result.steps[name] = Step.REPORT
        return
    elif not (why := (status.get("attachError") or {}).get("message") or ""):
        created = timestamps.parse_time(attachment["metadata"]["creationTimestamp"])
        if now < created + ATTACH_SECONDS:
            result.deadlines.append(created + ATTACH_SECONDS)
            return
        csi = site.consumers[0].volume["spec"]["csi"]
        why = (
            f"timed out waiting for external-attacher of {csi['driver']} CSI driver to attach "
            f"volume {csi['volumeHandle']}"
        )
    if why:
        result.warnings += [(each.pod, failure(each, why)) for each in site.consumers]


def _release(result: Plan, name: str, site: Site, now: float) -> None:
    if not site.is_reported and not _is_live(site.attachment):
        return
    node = site.node
    if node is not None and site.is_in_use and not _is_out_of_service(node):
        ready = conditions.of(node, "Ready") or {}
        if ready.get("status") == conditions.TRUE:
            return
        since = now if site.unwanted_since is None else site.unwanted_since
        if changed := ready.get("lastTransitionTime"):
            since = max(since, timestamps.parse_time(changed))
        if now < since + UNMOUNT_SECONDS:
            result.deadlines.append(since + UNMOUNT_SECONDS)
            return
    result.steps[name] = Step.DETACH


def _is_out_of_service(node: Object) -> bool:
    taints = (node.get("spec") or {}).get("taints") or ()
    return any(taint["key"] == OUT_OF_SERVICE for taint in taints)


def _multi_attach(consumer: Consumer, users: Sequence[Object]) -> str:
    """Say who has the volume, without revealing the names of pods in other namespaces."""
    namespace = meta.namespace(consumer.pod)
    near = sorted(meta.name(pod) for pod in users if meta.namespace(pod) == namespace)
    parts = [f"pod(s) {', '.join(near)}"] if near else []
    if far := len(users) - len(near):
        parts.append(f"{far} pod(s) in different namespaces")
    why = "exclusively attached to one node and can't be attached to another"
    if parts:
        why = f"used by {' and '.join(parts)}"
    return f'Multi-Attach error for volume "{meta.name(consumer.volume)}" Volume is already {why}'
