"""The collaborators that the drivers of all databases on one machine share."""

from dataclasses import dataclass

from podling.aiokit.system.ids import IdSource, random_uuid
from podling.aiokit.timing.clock import WallClock
from podling.operate.databases.machine import LocalMachine, Peers
from podling.operate.leases.interfaces import Grants, HeldLeases


@dataclass(frozen=True, slots=True)
class Surroundings:
    node: str
    machine: LocalMachine
    peers: Peers
    leases: HeldLeases
    grants: Grants
    clock: WallClock
    new_id: IdSource = random_uuid
    """Returns a text that nobody can guess."""
