"""The order that gives several claims of a project other volumes, all of them together. Pure.

It is an annotation of one of the new PersistentVolumes, so that one write decides the switch. A
controller then carries it out, whatever becomes of the command and of the API server. It stops the
services, replaces the claims, starts the services, and removes the annotation. The former volumes
are retained like those of any deleted claim.
"""

from typing import Any, Final

import msgspec

from podling.kube.objects import meta, volume_retention, volumes
from podling.kube.objects.meta import Object

FORMAT: Final = 1
_OF_THE_VOLUME: Final = (
    "podling.io/",
    "pv.kubernetes.io/",
    "volume.beta.kubernetes.io/",
    "volume.kubernetes.io/",
)


class Switch(msgspec.Struct, frozen=True, kw_only=True):
    format: int
    namespace_uid: str
    claims: list[dict[str, Any]]
    """The claims to create, each of which names its volume."""
    users: dict[str, int]
    """The former replicas of the Deployments that mount the claims. They are started first."""
    clients: dict[str, int]
    """Those of the other Deployments that are stopped."""
    cron_jobs: list[str]
    """The CronJobs that are suspended meanwhile."""
    switched: float = 0.0
    """The Unix time at which all claims had their new volumes, or 0."""


def of(volume: Object) -> Switch | None:
    try:
        return msgspec.json.decode(meta.annotations(volume)[volume_retention.SWITCH], type=Switch)
    except KeyError, msgspec.DecodeError:
        return None


def patch(switch: Switch | None) -> Object:
    """Return the merge patch that gives a PersistentVolume this record, or none."""
    text = switch and msgspec.json.encode(switch).decode()
    return {"metadata": {"annotations": {volume_retention.SWITCH: text}}}


def successor(claim: Object, volume: Object) -> Object:
    """Return the claim that replaces this one, and has a retained volume and its settings."""
    retention = volume_retention.of(volume)
    notes = {k: v for k, v in meta.annotations(claim).items() if not k.startswith(_OF_THE_VOLUME)}
    metadata = {
        "name": meta.name(claim),
        "namespace": meta.namespace(claim),
        "labels": dict(meta.labels(claim)),
        "annotations": notes | (retention.claim_annotations if retention else {}),
        "ownerReferences": meta.owner_references(claim),
    }
    return {"metadata": metadata, "spec": volumes.claim_spec_for(volume)}
