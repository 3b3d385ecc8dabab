"""Asks the machines for the ages of copies and the sizes of volumes, which the records lag behind.

A record is not updated at all while its volume is idle.
"""

import dataclasses
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

import msgspec

from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.machines.roster import Machine
from podling.cluster.network.addresses import AGENT_PORT
from podling.controlplane.controllers.storage.copies.disks import Disk
from podling.diagnosis.local_volumes import Volume

ASK_SECONDS = 5.0


def ask(probe: ApiProbe, machines: Sequence[Machine]) -> dict[str, Disk]:
    """Return the report of each machine that answers, by its node."""

    def look(machine: Machine) -> Disk | None:
        try:
            body = probe.send("POST", machine.address, AGENT_PORT, "/v1/disk", b"null", ASK_SECONDS)
            return msgspec.json.decode(body, type=Disk)
        except ProbeError, msgspec.DecodeError:  # `podling status` reports a silent machine.
            return None

    with ThreadPoolExecutor() as pool:
        answers = zip(machines, pool.map(look, machines), strict=True)
        return {machine.node_name: disk for machine, disk in answers if disk is not None}


def applied(volumes: Iterable[Volume], disks: Mapping[str, Disk], now: float) -> list[Volume]:
    """Return the volumes with the reported moments and sizes in their records.

    `now` is a time before the machines were asked, so that no copy looks newer than it is.
    """

    def updated(volume: Volume) -> Volume:
        if (record := volume.record) is None:
            return volume
        holder, moment = disks.get(record.holder, Disk()), record.moment
        replica, age = holder.copies.get(volume.name), holder.ages.get(volume.name)
        is_ours = replica and replica.identity == record.identity
        if replica and is_ours and replica.version >= record.version and age is not None:
            moment = now - age
        size = disks.get(volume.owner, Disk()).sizes.get(volume.folder, record.size)
        record = msgspec.structs.replace(record, moment=moment, size=size)
        return dataclasses.replace(volume, record=record)

    return list(map(updated, volumes))
