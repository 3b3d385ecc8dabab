"""A database's rows outlive a drain, a shutdown and the loss of its machine."""

import pytest

from tests.machines import volume_list
from tests.machines.database import HAS_PROGRAMS, PSQL, start_database
from tests.machines.lan import ROOTLESS, USER, join_line, until
from tests.waiting import eventually

pytestmark = [
    pytest.mark.timeout(900),
    pytest.mark.skipif(not HAS_PROGRAMS, reason="this needs restic and postgresql"),
]

CLAIM = "default/data-db-0"


class Shop:
    """PostgreSQL on three machines, none of which is the first one."""

    def __init__(self, lan, *roles):
        self.first, *self.others = lan.cluster(*roles, options="--timings local")
        start_database(self.first, self.first)
        self.orders = 1000
        volume_list.wait_for_new_copies(self.first)

    def row(self):
        return volume_list.row(self.first, CLAIM)

    def machine(self, column="machine"):
        name = self.row()[column]
        return next(each for each in (self.first, *self.others) if each.name == name)

    def order(self):
        self.first(f"{PSQL} 'insert into orders values (0)'")
        self.orders += 1

    def has_all_orders(self):
        until(self.first, f"{PSQL} 'select count(*) from orders'", str(self.orders))


@pytest.mark.release
@pytest.mark.parametrize("lan", [USER, 0], indirect=True)
def test_a_database_outlives_a_drain_and_then_the_loss_of_its_machine(lan):
    shop = Shop(lan, "node", "node")
    first, drained = shop.first, shop.machine()
    shop.order()

    first(f"podling kubectl drain node-{drained.name} --timeout 120s")
    drained.power_off()

    shop.has_all_orders()
    lost = shop.machine()
    first("podling kubectl uncordon node-vm1")
    eventually(lambda: shop.row()["copy_machine"] == first.name, 90, shop.row)
    lost.power_off()
    assert "machine remove" in first.refuses(f"podling volume recover {CLAIM} --yes")
    assert f"podling volume recover {CLAIM}" in first(f"podling machine remove {lost.name}")
    assert "loses up to" in first(f"podling volume recover {CLAIM} --yes")
    shop.has_all_orders()

    lost.boot()
    lost("podling down --purge --keep-volumes")
    lost(join_line(first("podling token create --nodes-only")))
    until(lost, "podling unshare find .podling/data/volumes/set-aside", "pg_control")
    until(first, "podling status", "set-aside")
    assert shop.machine() is first


@pytest.mark.release
@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
def test_moves_shutdowns_and_removals_lose_nothing(lan):
    shop = Shop(lan, "both", "both")
    first, origin = shop.first, shop.machine()
    (other,) = (each for each in shop.others if each is not origin)
    shop.order()
    assert f"to node-{other.name}" in first(f"podling volume move {CLAIM} {other.name}")
    shop.has_all_orders()
    until(origin, "! ls .podling/data/volumes/local.podling.io/*/pvc-*")

    volume_list.wait_for_new_copies(first)
    assert "warning" not in other("podling down")
    assert shop.row()["is_copy_complete"]
    other("podling up")
    shop.has_all_orders()

    shop.order()
    other("podling down")
    assert "has lost nothing" in first(f"podling machine remove {other.name}")
    shop.has_all_orders()

    first("podling kubectl uncordon node-vm1")
    if shop.machine() is first:
        first(f"podling volume move {CLAIM} {origin.name}")
        shop.has_all_orders()
    shop.order()
    assert "moved" in first(f"podling machine remove {origin.name}")
    origin.power_off()
    shop.has_all_orders()


@pytest.mark.release
@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_a_machine_with_a_new_disk_does_not_replace_the_copy(lan):
    shop = Shop(lan, "node", "node")
    first, owner = shop.first, shop.machine()
    first("podling kubectl uncordon node-vm1")
    owner("podling down; rm -rf .podling/data/volumes/local.podling.io/*/pvc-*/*; podling up")

    until(first, "podling status", f"podling volume recover {CLAIM}")

    first(f"podling volume recover {CLAIM} --yes")
    shop.has_all_orders()


@pytest.mark.release
@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_the_second_of_two_machines_restores_a_backup_and_recovers_the_newer_copy(lan):
    first, second = lan.cluster("node", options="--timings local")
    start_database(first, second)
    first("podling kubectl uncordon node-vm2 && podling backup saved")
    (second.home / "saved").hardlink_to(first.home / "saved")
    first(f"{PSQL} 'insert into orders values (0)'")
    first("podling down")
    first.power_off()

    second("podling down --purge --keep-volumes")
    second(f"podling up --advertise {second.address} --restore saved")

    until(second, "podling status", f"podling volume recover {CLAIM}")
    assert "loses up to" in second(f"podling volume recover {CLAIM} --yes")
    until(second, f"{PSQL} 'select count(*) from orders'", "1001")
