"""A restore that is killed or finds a full disk harms nothing, and can be repeated."""

import pytest

from tests.machines import volume_disks
from tests.machines.database import HAS_PROGRAMS, PSQL, start_database
from tests.machines.lan import USER, join_line, until
from tests.machines.placements import CLAIM, settle
from tests.waiting import wait_for

pytestmark = [
    pytest.mark.release,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not HAS_PROGRAMS, reason="this needs restic and postgresql"),
    pytest.mark.parametrize("lan", [USER], indirect=True),
]

RESTORE = f"podling volume restore default/{CLAIM} --from saved"
SAVED, LATER = 1000, 1001


def backed_up(lan, *holders):
    """Return three machines with the database on vm2, which has one order more than its backup."""
    first, _, third = machines = lan.cluster("both", "both", options="--timings local")
    start_database(first, first, third)
    first("podling kubectl uncordon node-vm1 node-vm3")
    settle(machines)
    first("podling backup saved")
    for each in holders:
        (each.home / "saved").hardlink_to(first.home / "saved")
    first(f"{PSQL} 'insert into orders values (0)'")
    settle(machines)
    return machines


def has_orders(machine, count):
    until(machine, f"{PSQL} 'select count(*) from orders'", str(count))


def stop_database(machine):
    machine("podling kubectl scale statefulset/db --replicas 0")
    machine("podling kubectl wait --for delete pod/db-0 --timeout 90s")


def unfinished(machine):
    return list(volume_disks.folder(machine).rglob(".restoring-*"))


def kill_midway(machine, line):
    with machine.started(line) as command:
        wait_for(lambda: unfinished(machine) or command.poll() is not None, 90, lambda: line)
        assert command.poll() is None, command.stdout.read()


def scratch(machine):
    return list((machine.layout.root / "run").glob("*/snapshot"))


def test_the_restore_of_a_volume(lan):
    volume_disks.mount(lan[2], lan.user)
    first, owner, _ = machines = backed_up(lan, lan[2])
    stop_database(first)

    kill_midway(owner, RESTORE)
    volume_disks.fill(owner, leaving=270 << 10)
    assert "too full" in owner.refuses(RESTORE)
    volume_disks.enlarge(owner)
    first("podling kubectl scale statefulset/db --replicas 1")
    has_orders(first, LATER)

    stop_database(first)
    former = owner(RESTORE).partition("former data is in ")[2].strip()
    first("podling kubectl scale statefulset/db --replicas 1")
    has_orders(first, SAVED)
    left = unfinished(owner) + scratch(owner)
    owner(f"find {former} -name pg_control | grep .")
    owner("rm -rf .podling/data/volumes/*/*/.replaced*")
    settle(machines)
    first(f"podling volume move default/{CLAIM} vm3")
    has_orders(first, SAVED)
    assert not left


def test_the_restore_of_three_machines_on_one(lan):
    for each in backed_up(lan, single := lan[4]):
        each.power_off()
    up = "podling up --restore saved --replicas 1 --nodes 1"
    volume_disks.mount(single, lan.user)

    volume_disks.fill(single, leaving=270 << 10)
    assert "too full" in single.refuses(up)
    volume_disks.enlarge(single)
    kill_midway(single, up)
    single(up)

    has_orders(single, SAVED)
    assert not unfinished(single)
    single.wait_until_well()
    assert not scratch(single)


def restore_on(first, others):
    said = first(f"podling up --advertise {first.address} --restore saved")
    for each in others:
        each(join_line(said))
    return said


def test_machines_rejoin_a_restored_cluster(lan):
    first, owner, third = machines = backed_up(lan, lan[2])
    for each in machines:
        each("podling down --purge --keep-volumes")
    assert "wait for their machines" in restore_on(first, [third, owner])
    has_orders(first, LATER)
    settle(machines)

    for each in machines:
        each("podling down --purge" + ("" if each is owner else " --keep-volumes"))
    kill_midway(owner, f"podling up --advertise {owner.address} --restore saved")
    assert "restored these volumes" in restore_on(owner, [first, third])
    has_orders(first, SAVED)
    settle(machines)
    aside = "data/volumes/set-aside/*/**/pg_control"
    wait_for(lambda: any(any(each.layout.root.glob(aside)) for each in machines), 90, lambda: aside)
