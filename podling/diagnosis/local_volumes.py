"""Podling's own volumes as users know them: by their claims and machines."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Self

from podling.kube.objects import meta, own_volumes, volume_placement, volume_retention, volumes
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_placement import Placement, Request, State


@dataclass(frozen=True, slots=True)
class Volume:
    name: str
    """That of its PersistentVolume."""
    claim: str
    """NAMESPACE/NAME, or "" if it has none."""
    folder: str
    owner: str
    """Its node, or "" for a shared volume."""
    record: Placement | None
    deleted_claim: str = ""
    """The claim that it had, as NAMESPACE/NAME, if that was deleted."""
    set_aside_until: float | None = None
    """When a project's deleted volume is erased, in Unix time."""

    @classmethod
    def of(cls, volume: Object) -> Self | None:
        """Return None for another driver's volume, and for one that is about to be deleted."""
        spec = volume["spec"]
        if volume_retention.is_due(volume):
            return None
        try:
            folder = own_volumes.folder(spec["csi"])
        except KeyError, ValueError:
            return None
        reference = spec.get("claimRef")
        claim = volumes.claim_key(reference) if reference else ""
        owner, record = volume_placement.owner(volume), volume_placement.of(volume)
        if not volume_retention.is_released(volume):
            return cls(meta.name(volume), claim, folder, owner, record)
        retention = volume_retention.of(volume) if volume_retention.is_retained(volume) else None
        until = retention.until if retention else None
        return cls(meta.name(volume), "", folder, owner, record, claim, until)

    def __str__(self) -> str:
        """Return the name that commands take."""
        return self.claim or self.name

    @property
    def holder(self) -> str:
        return self.record.holder if self.record else ""

    @property
    def state(self) -> State | None:
        return self.record.state if self.record else None

    @property
    def request(self) -> Request:
        return self.record.request if self.record else Request.NONE

    @property
    def target(self) -> str:
        return self.record.target if self.record else ""

    def copy_age(self, now: float) -> float | None:
        """Return the most seconds of writes that its copy lacks, or None if it has no copy."""
        if self.record is None or not self.holder:
            return None
        return 0.0 if self.state is State.COMPLETE else max(now - self.record.moment, 0.0)


def among(persistent_volumes: Iterable[Object], claims: Iterable[Object] = ()) -> list[Volume]:
    """Return Podling's own volumes, without those of the ephemeral ones among `claims`."""
    ephemeral = {meta.key(each) for each in claims if volume_placement.is_ephemeral(each)}
    found = filter(None, map(Volume.of, persistent_volumes))
    return sorted((each for each in found if each.claim not in ephemeral), key=str)


def machine_of(node: str) -> str:
    """Return the name of a node's machine, in a cluster of several."""
    return node.removeprefix("node-")


def groups(found: Sequence[Volume]) -> list[list[Volume]]:
    """Return the sets of volumes that are used together. One request covers a whole set."""
    by_name = {each.name: each for each in found}
    sets = {each.name: {each.name} for each in found}
    for volume in found:
        for other in volume.record.together if volume.record else ():
            is_beside = other in by_name and by_name[other].owner == volume.owner
            if is_beside and sets[other] is not sets[volume.name]:
                joined = sets[other] | sets[volume.name]
                sets |= dict.fromkeys(joined, joined)
    grouped: dict[int, list[Volume]] = {}
    for volume in found:
        grouped.setdefault(id(sets[volume.name]), []).append(volume)
    return list(grouped.values())
