"""A primary on node-a whose standby on node-b is current, as both halves of the machine see it."""

import dataclasses

from msgspec.structs import replace

from podling.kube.objects.database_roles import Roles, Stage, Standby
from podling.operate.databases.plan.observations import Control, Files, Server, Stream
from tests.kube.objects.placed import record

CURRENT = Standby("node-b", 1, Stage.CURRENT, 500)
BEHIND = replace(CURRENT, stage=Stage.FOLLOWING)
NAME = CURRENT.name
ROLES = Roles(
    format=1,
    identity="id",
    system="77",
    timeline=2,
    position=90,
    standby=CURRENT,
    numbers=1,
    replaces_copies=True,
)
RECORD = record(is_copied=False)
FILES = Files(".", Control("77", False, 80), NAME, is_prepared=True, is_serving=True)
PRIMARY = Server("77", 2, 100, 0, False, False, NAME, {NAME: Stream(100, 95, True)}, {NAME: True})
STANDBY = Server("77", 2, 100, 95, is_standby=True, is_receiving=True)


def changed(view, **changes):
    """Return a view with other fields. A dictionary changes the fields of a part."""
    for name, value in changes.items():
        part = getattr(view, name)
        if isinstance(value, dict) and not isinstance(part, dict):
            changes[name] = replace(part, **value)
    return dataclasses.replace(view, **changes)
