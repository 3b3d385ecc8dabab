"""The record that keeps a project's volume for a week after its claim was deleted. Pure.

It is an annotation of the PersistentVolume, which stays where it is, with its copies and backups.
The reclaim policy is left alone, so that it remains the administrator's choice.

    in use --the claim is deleted--> set aside --a week, or a command--> discarded
       ^____________undeleted____________|

Only a discarded volume is erased, and it cannot be undeleted. Each change is an update of the
PersistentVolume at a known resourceVersion, so the two never both succeed.
"""

from typing import Final

import msgspec

from podling.kube.objects import meta, project_labels, volumes
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import STANDBY_STATUS

ANNOTATION: Final = "podling.io/retention"
SWITCH: Final = "podling.io/switch"
"""The annotation with a `volume_switch`."""
FORMAT: Final = 1
SECONDS: Final = 7 * 24 * 3600


class Retention(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    format: int
    namespace_uid: str = ""
    """The users of a later project of the same name must not get the volume."""
    claim_annotations: dict[str, str] = {}
    """Podling's annotations of the claim, which it gets back when it is undeleted."""
    until: float | None = None
    """When the volume is discarded, in Unix time. It is None while the volume is in use."""
    is_discarded: bool = False


def of(volume: Object) -> Retention | None:
    """Return a PersistentVolume's record. An unreadable one still keeps the volume for a week."""
    if (text := meta.annotations(volume).get(ANNOTATION)) is None:
        return None
    try:
        return msgspec.json.decode(text, type=Retention)
    except msgspec.DecodeError:
        return Retention(format=FORMAT)


def recorded(volume: Object, retention: Retention) -> Object:
    annotations = {**meta.annotations(volume), ANNOTATION: msgspec.json.encode(retention).decode()}
    return {**volume, "metadata": {**meta.metadata(volume), "annotations": annotations}}


def is_released(volume: Object) -> bool:
    return (volume.get("status") or {}).get("phase") in ("Released", "Failed")


def is_retained(volume: Object) -> bool:
    """Return whether the volume outlasts its claim because of its record, and only for a week."""
    return _is_deleted_by_policy(volume) and is_undeletable(volume)


def is_due(volume: Object) -> bool:
    """Return whether the volume's data is to be erased now."""
    return is_released(volume) and _is_deleted_by_policy(volume) and not is_retained(volume)


def while_claimed(volume: Object, claim: Object, namespace: Object) -> Retention | None:
    """Return the record that a volume needs while this claim is bound to it."""
    current = of(volume)
    if current and current.is_discarded:
        return current
    if current is None and not project_labels.is_own(claim, meta.namespace(claim)):
        return None
    return new(claim, namespace)


def new(claim: Object, namespace: Object) -> Retention:
    # That status changes often, and would then hold up the updates of a database's roles.
    annotations = (each for each in meta.annotations(claim).items() if each[0] != STANDBY_STATUS)
    return Retention(
        format=FORMAT,
        namespace_uid=meta.uid(namespace),
        claim_annotations={key: each for key, each in annotations if key.startswith("podling.io/")},
    )


def is_undeletable(volume: Object) -> bool:
    retention = of(volume)
    return retention is not None and not retention.is_discarded


def undeleted(volume: Object, claim: Object) -> Object:
    """Return a retained volume as that of a new claim."""
    in_use = msgspec.structs.replace(of(volume) or Retention(format=FORMAT), until=None)
    return recorded(volumes.bound_to(volume, claim), in_use)


def after_release(volume: Object, now: float) -> Retention | None:
    """Return the record that a volume needs once its claim is gone."""
    current = of(volume)
    if current is None or not (is_released(volume) and is_retained(volume)):
        return current
    if current.until is None:
        return msgspec.structs.replace(current, until=now + SECONDS)
    return msgspec.structs.replace(current, is_discarded=now >= current.until)


def _is_deleted_by_policy(volume: Object) -> bool:
    return bool(volume["spec"].get("persistentVolumeReclaimPolicy") == "Delete")
