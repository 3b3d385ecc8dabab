"""Describes Podling's own volumes for commands and messages, by their claims and machines."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final, Self

from podling.kube.objects import (
    database_roles,
    meta,
    own_volumes,
    standing_orders,
    volume_retention,
    volume_state,
    volumes,
)
from podling.kube.objects.database_roles import Roles
from podling.kube.objects.meta import Object
from podling.kube.objects.standing_orders import Order
from podling.kube.objects.volume_state import Request, State, VolumeRecord

LAST_BACKUP: Final = "podling.io/last-backup"
LAST_PROJECT_BACKUP: Final = "podling.io/last-project-backup"


@dataclass(frozen=True, slots=True)
class Volume:
    name: str
    """The name of the PersistentVolume."""
    claim: str
    """The volume's claim as NAMESPACE/NAME, or "" if it has none."""
    folder: str
    owner: str
    """The node that has the volume, or "" for a shared volume."""
    record: VolumeRecord | None
    deleted_claim: str = ""
    """The volume's former claim as NAMESPACE/NAME, if that was deleted."""
    set_aside_until: float | None = None
    """The Unix time at which the volume will be erased, if its claim in a project was deleted, or
    else None.
    """
    roles: Roles | None = None
    """Where the volume's PostgreSQL has its standby, if its claim asks for one."""
    order: Order | None = None
    is_leased: bool = False
    """Whether the holder of its copy may take it over, on that order."""
    last_backup: str = ""
    last_project_backup: str = ""
    """The times of the last backups of the cluster and of the project that included it."""

    @classmethod
    def of(cls, volume: Object) -> Self | None:
        """Describe a PersistentVolume. Return None if it is another driver's, or due
        for deletion.
        """
        spec = volume["spec"]
        if volume_retention.is_due(volume):
            return None
        try:
            folder = own_volumes.folder(spec["csi"])
        except KeyError, ValueError:
            return None
        reference = spec.get("claimRef")
        claim = volumes.claim_key(reference) if reference else ""
        owner, record = volume_state.owner(volume), volume_state.of(volume)
        if not volume_retention.is_released(volume):
            return cls(
                meta.name(volume),
                claim,
                folder,
                owner,
                record,
                roles=database_roles.of(volume),
                order=standing_orders.of(volume),
                is_leased=standing_orders.has_lease(volume),
                last_backup=meta.annotations(volume).get(LAST_BACKUP, ""),
                last_project_backup=meta.annotations(volume).get(LAST_PROJECT_BACKUP, ""),
            )
        retention = volume_retention.of(volume) if volume_retention.is_retained(volume) else None
        until = retention.until if retention else None
        return cls(meta.name(volume), "", folder, owner, record, claim, until)

    def __str__(self) -> str:
        """Return the name by which the user gives this volume to `podling volume`."""
        return self.claim or self.name

    @property
    def holder(self) -> str:
        return self.record.holder if self.record else ""

    @property
    def standby(self) -> str:
        """The node with a standby that is a whole database, or ""."""
        return self.roles.standby.node if self.roles and self.roles.standby else ""

    @property
    def current_standby(self) -> str:
        """The node with a standby that has every synchronous commit, or ""."""
        return self.standby if self.roles and self.roles.current else ""

    @property
    def recovers_from_standby(self) -> bool:
        """Whether a recovery promotes the standby, because there is no newer copy."""
        roles, record = self.roles, self.record
        return bool(roles and record and database_roles.recovers_from_standby(roles, record))

    @property
    def spare(self) -> str:
        """What a recovery would start from, such as `copy on vm2`, or "" if there is nothing."""
        if self.recovers_from_standby:
            return f"standby on {machine_of(self.standby)}"
        return f"copy on {machine_of(self.holder)}" if self.holder else ""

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
        """Return the age in seconds of the volume's copy. It is 0 if the copy is known to have all
        writes, and None if there is no copy.

        This is only an upper bound, unless the record has the moment that the holder reports.
        """
        if self.record is None or not self.holder:
            return None
        return 0.0 if self.state is State.COMPLETE else max(now - self.record.moment, 0.0)


def among(persistent_volumes: Iterable[Object], claims: Iterable[Object] = ()) -> list[Volume]:
    """Return a `Volume` for each PersistentVolume that Podling has provisioned, except for those
    whose claim in `claims` is ephemeral.
    """
    ephemeral = {meta.key(each) for each in claims if volume_state.is_ephemeral(each)}
    found = filter(None, map(Volume.of, persistent_volumes))
    return sorted((each for each in found if each.claim not in ephemeral), key=str)


def machine_of(node: str) -> str:
    """Return the name of the machine that runs a node, in a cluster of several machines."""
    return node.removeprefix("node-")


def groups(found: Sequence[Volume]) -> list[list[Volume]]:
    """Split volumes into the groups that share pods on one node, and so are moved together."""
    by_name = {each.name: each for each in found}
    sets = {each.name: {each.name} for each in found}
    for volume in found:
        if volume.record is None:
            continue
        for other in volume.record.together:
            is_beside = other in by_name and by_name[other].owner == volume.owner
            if is_beside and sets[other] is not sets[volume.name]:
                joined = sets[other] | sets[volume.name]
                sets |= dict.fromkeys(joined, joined)
    grouped: dict[int, list[Volume]] = {}
    for volume in found:
        grouped.setdefault(id(sets[volume.name]), []).append(volume)
    return list(grouped.values())
