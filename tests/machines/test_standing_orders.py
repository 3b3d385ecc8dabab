"""Volumes with a standing order start from their copies, and never run on two machines."""

import json

import pytest

from tests.machines import volume_list
from tests.machines.database import HAS_PROGRAMS, PSQL, start_database
from tests.machines.lan import ROOTLESS, USER, until
from tests.waiting import eventually

pytestmark = [
    pytest.mark.timeout(1200),
    pytest.mark.release,
    pytest.mark.skipif(not HAS_PROGRAMS, reason="this needs restic and postgresql"),
]

CLAIM = "default/data-db-0"
COUNT = f"{PSQL} 'select count(*) from orders'"
SERVER = "pgrep -f 'postgres: [c]heckpointer'"
FENCE = "pgrep -f '[l]eases.fence.process'"


class Site:
    def __init__(self, lan):
        self.machines = lan.cluster("both", "both", options="--timings local")
        self.first = self.machines[0]
        start_database(self.first, self.first)
        self.first("podling kubectl uncordon node-vm1")
        volume_list.wait_for_new_copies(self.first)
        self.first("podling kubectl annotate pvc data-db-0 podling.io/recover-after=14s")
        self.wait_for_lease()

    def wait_for_lease(self):
        def has_lease():
            (volume,) = json.loads(self.first("podling kubectl get pv -o json"))["items"]
            lease = json.loads(volume["metadata"]["annotations"].get("podling.io/lease", "{}"))
            return lease.get("term") and not lease.get("is_revoked")

        eventually(has_lease, 90, lambda: self.first("podling kubectl get pv -o yaml"))

    def machine(self, column="machine"):
        name = volume_list.row(self.first, CLAIM)[column]
        return next(each for each in self.machines if each.name == name)


@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_a_machine_that_is_cut_off_stops_serving_and_its_copy_takes_over(lan):
    site = Site(lan)
    first, owner, holder = site.first, site.machine(), site.machine("copy_machine")
    server = owner(SERVER)
    for each in owner, holder:
        each("podling upgrade")
    site.wait_for_lease()
    assert (site.machine(), owner(SERVER)) == (owner, server)
    holder = site.machine("copy_machine")

    lan.switch.root(f"ip link set {owner.name} down")
    until(owner, f"! {SERVER}")
    assert "podling volume serve-alone" in owner("podling status")
    until(first, COUNT, "1000")
    assert site.machine() is holder

    lan.switch.root(f"ip link set {owner.name} up")
    until(owner, "podling unshare find .podling/data/volumes/set-aside", "pg_control")
    assert owner.run(SERVER).returncode == 1
    site.wait_for_lease()
    holder("podling down")
    assert holder.run(FENCE).returncode == 1
    assert 'podling.io/lease: \'{"format":1,"renewals"' in first("podling kubectl get pv -o yaml")


@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
def test_the_last_machine_serves_alone_and_keeps_the_volume_when_the_others_return(lan):
    site = Site(lan)
    owner = site.machine()
    others = [each for each in site.machines if each is not owner]
    for each in others:
        each.power_off()
    until(owner, f"! {SERVER}")
    assert "--yes" in owner.refuses("podling volume serve-alone")

    assert "alone" in owner("podling volume serve-alone --yes")
    server = until(owner, SERVER)
    for each in others:
        each.boot()
    with others[0].started("podling up") as starting:
        others[1]("podling up")
        starting.wait()

    until(owner, FENCE)
    site.wait_for_lease()
    assert (site.machine(), owner(SERVER)) == (owner, server)
