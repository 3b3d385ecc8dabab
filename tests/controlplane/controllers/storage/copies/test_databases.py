"""The controller stands back for the agents, and removes a standby only once it has a successor."""

import pytest

from podling.controlplane.controllers.storage.copies import databases
from podling.controlplane.controllers.storage.copies.disks import Disk, Owned, Replica
from podling.controlplane.controllers.storage.copies.groups import Group, Host, Volume
from podling.kube.objects import database_roles, volume_retention
from podling.kube.objects.database_roles import Phase, Roles, Stage, Standby, StandbyMark
from podling.kube.objects.volume_retention import Retention
from podling.kube.objects.volume_state import Directory, Mark, Request, Version
from tests.controlplane.controllers.storage.copies.fates import fate
from tests.kube.objects.placed import VERSION, placed, record

CURRENT, BEHIND = Standby("node-c", 2, Stage.CURRENT), Standby("node-c", 2, Stage.FOLLOWING)
WANTING = {"metadata": {"annotations": {database_roles.WANTED: "true"}}}
READY = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}


def database(of=None, **roles):
    return database_roles.recorded(placed(of or record()), Roles(format=1, identity="id", **roles))


def test_a_volume_gets_roles_if_its_claim_asks_or_its_old_ones_are_void():
    assert databases.enrolled(placed(record()), {}, has_replica=True) is None
    assert databases.enrolled(placed(record()), WANTING, has_replica=True) == database()
    assert databases.enrolled(database(standby=CURRENT), {}, has_replica=True) is None
    restored = databases.enrolled(database(record(identity="new")), {}, has_replica=True)
    assert database_roles.of(restored) == Roles(format=1, identity="new")
    on_worker = databases.enrolled(database(), WANTING, has_replica=False)
    assert database_roles.of(on_worker).obstacle == databases.NO_REPLICA


@pytest.mark.parametrize(
    ("request_", "roles", "owner", "expected"),
    [
        (Request.NONE, {"standby": CURRENT}, READY, False),
        (Request.NONE, {"standby": CURRENT, "phase": Phase.PROMOTING}, None, True),
        (Request.MOVE, {"standby": CURRENT}, READY, True),
        (Request.MOVE, {"standby": BEHIND}, {}, False),
        (Request.MOVE, {}, READY, False),
        (Request.FINAL_SYNC, {"standby": BEHIND}, READY, False),
        (Request.RECOVER, {"standby": BEHIND}, None, True),
        (Request.RECOVER, {"standby": BEHIND}, READY, False),
        (Request.RECOVER, {"standby": Standby("node-gone", 2, Stage.FOLLOWING)}, None, False),
    ],
)
def test_moves_and_recoveries_are_left_to_agents_that_can_act(request_, roles, owner, expected):
    asked = record(request=request_)
    group = Group("node-a", (Volume("v", "", asked),), (), owner is not None, {"node-c": Host()})
    assert databases.is_left_to_agents(database(asked, **roles), group, owner or {}) is expected


OLD = StandbyMark(7, "id", 1).mark
DELETED = {
    "spec": database()["spec"] | {"persistentVolumeReclaimPolicy": "Delete"},
    "status": {"phase": "Released"},
}


@pytest.mark.parametrize(
    ("mark", "volume", "expected"),
    [
        (OLD, database(standby=Standby("node-b", 1), successor=BEHIND), "stays"),
        (OLD, database(successor=BEHIND), "stays"),
        (OLD, database(standby=CURRENT), "deleted"),
        (OLD, database(standby=CURRENT, doubted=1), "set aside"),
        (OLD, placed(record()), "stays"),
        (OLD, placed(record(holder="node-c")), "deleted"),
        (OLD, placed(record(is_copied=False)), "deleted"),
        (OLD, placed(record(identity="restored")), "set aside"),
        (OLD, database() | {"status": {"phase": "Released"}}, "deleted"),
        (OLD, volume_retention.recorded(database() | DELETED, Retention(format=1)), "stays"),
        (OLD, None, "deleted"),
        (StandbyMark(6, "id", 1).mark, None, "set aside"),
        (Mark("id", Version(1, 9)), database(standby=Standby("node-b", 3)), "stays"),
        (Mark("id", Version(1, 9)), database(standby=CURRENT), "set aside"),
    ],
)
def test_a_standbys_directory_stays_until_it_has_a_successor(mark, volume, expected):
    disk = Disk(owned={"local.podling.io/node-b/v": Owned(Directory(mark))})
    assert fate(disk, volume) == expected


@pytest.mark.parametrize(("standby", "expected"), [(CURRENT, "deleted"), (BEHIND, "stays")])
def test_the_last_copy_stays_until_a_standby_is_current(standby, expected):
    disk = Disk(copies={"v": Replica(7, "id", VERSION)})
    assert fate(disk, database(record(is_copied=False), standby=standby)) == expected
