"""The life of a real image's database with a standby, while clients on all machines commit."""

import json

import pytest

from tests.machines import volume_list
from tests.machines.database import HAS_PROGRAMS
from tests.machines.failover.clients import Clients
from tests.machines.failover.project import CLAIM, Project, installed_programs
from tests.machines.lan import ROOTLESS, until
from tests.machines.server_images import image_of
from tests.node.images import made_images
from tests.waiting import eventually

pytestmark = [
    pytest.mark.release,
    pytest.mark.timeout(3000),
    pytest.mark.skipif(not HAS_PROGRAMS, reason="this needs restic and postgresql"),
    pytest.mark.parametrize("lan", [ROOTLESS], indirect=True),
]
STANDBY = "-n bank -l podling.io/standby-number"
DIRECTORIES = "ls -d .podling/data/volumes/local.podling.io/*/pvc-*"


class Story:
    def __init__(self, lan):
        self.machines = {each.name: each for each in lan.cluster("both", "both")}
        self.vm1 = vm1 = self.machines["vm1"]
        programs = installed_programs()
        made = image_of("postgres", str(programs / "bin/postgres"))
        made_images.write_layout(vm1.home / "image", {f"postgres:{programs.name}": made})
        vm1("podling image load image")
        self.project, self.clients = Project(vm1), Clients([*self.machines.values()])
        assert "stand-in" not in self.project.deploy()
        self.places = self.project.wait_for_standby()

    def sql(self, text):
        return self.clients.query(self.project.machine, text)

    def causes(self):
        listed = json.loads(until(self.project.machine, "podling volume list -o json"))
        return [it["cause"] for row in listed["volumes"] for it in row["takeovers"]]

    def settle(self):
        """Return the former places, once all is well and nothing is lost."""
        self.clients.wait_for_commits(self.machines.values(), self.project.describe)
        former, self.places = self.places, self.project.wait_for_standby(seconds=240)
        self.clients.check(self.vm1)
        return former

    def redeploy(self, **changes):
        path = self.vm1.home / "bank/compose.yaml"
        compose = json.loads(path.read_text())
        compose["services"]["db"] |= changes
        path.write_text(json.dumps(compose))
        self.vm1("podling deploy bank")

    def the_standby_follows_over_tls_as_its_own_role(self):
        joined = (
            "select usename, ssl, sync_state from pg_stat_replication join pg_stat_ssl using (pid)"
        )
        assert self.sql(joined) == [["podling_standby", True, "sync"]]

    def a_crash_and_a_deploy_cause_no_failover(self):
        self.project.machine.run("podling kubectl -n bank exec deploy/db -- sh -c 'kill -QUIT 1'")
        assert self.settle() == self.places
        self.sql("alter system set work_mem = '7MB'")
        self.redeploy(command="postgres -c max_connections=150")
        until(self.vm1, f"podling kubectl get pods {STANDBY} -o json", "max_connections=150")
        assert (self.settle(), self.causes()) == (self.places, [])

    def a_lost_standby_delays_commits_only_briefly(self):
        lost = self.machines[self.places.standby]
        others = [each for each in self.machines.values() if each is not lost]
        lost.power_off()
        self.clients.wait_for_commits(others, seconds=20)
        lost.boot()
        lost("podling up")
        assert self.settle().primary == self.places.primary

    def a_drain_switches_over_with_all_settings(self):
        self.vm1(f"podling kubectl drain node-{self.places.primary} --timeout 120s")
        former = self.settle()
        assert self.places.primary == former.standby
        assert self.places.standby != former.primary
        assert self.sql("show work_mem") + self.sql("show max_connections") == [["7MB"], ["150"]]
        until(self.machines[former.primary], f"! {DIRECTORIES}")
        self.vm1(f"podling kubectl uncordon node-{former.primary}")

    def down_switches_over(self):
        stopped = self.machines[self.places.primary]
        assert "warning" not in stopped("podling down")
        others = [each for each in self.machines.values() if each is not stopped]
        self.clients.wait_for_commits(others)
        stopped("podling up")
        assert self.settle().standby == self.places.primary
        assert self.causes() == ["switchover"] * 2

    def a_restart_of_all_machines_causes_no_failover(self):
        for each in self.machines.values():
            each.power_off()
        primary = self.machines[self.places.primary]
        first, second = (each for each in self.machines.values() if each is not primary)
        for each in self.machines.values():
            each.boot()
        with first.started("podling up") as starting:
            second("podling up")
            assert starting.wait(200) == 0
        ready = f"podling kubectl get node node-{primary.name} --no-headers"
        until(first, ready, "NotReady")  # That takes far longer than a lease.
        primary("podling up")
        assert self.settle().primary == self.places.primary

    def the_last_machine_serves_alone_on_command(self):
        primary = self.machines[self.places.primary]
        others = [each for each in self.machines.values() if each is not primary]
        for each in others:
            each.power_off()
        until(primary, "podling status; true", "serve-alone")
        primary("podling volume serve-alone --yes")
        self.clients.wait_for_commits([primary], lambda: primary.run("podling status").stdout)
        for each in others:
            each.boot()
            each("podling up")
        assert self.settle().primary == self.places.primary

    def unlogged_rows_outlast_a_move(self):
        self.sql("create unlogged table notes as select 1")
        self.vm1(f"podling volume move {CLAIM} {self.places.standby}")
        assert self.settle().standby == self.places.primary
        assert self.sql("table notes") == [[1]]
        assert "unlogged" in self.vm1("podling status")

    def declining_brings_back_the_copies(self):
        self.redeploy(**{"x-podling": {"standby": False}})
        eventually(lambda: self.sql("show ssl") == [["off"]], 60, self.project.describe)
        assert self.sql("select count(*) from pg_replication_slots") == [[0]]
        self.clients.wait_for_commits(self.machines.values())
        self.clients.check(self.vm1)
        volume_list.wait_for_new_copies(self.vm1)
        until(self.machines[self.places.standby], f"! {DIRECTORIES}")

    def deleting_the_volumes_deletes_the_standby(self):
        self.redeploy(**{"x-podling": {"standby": True}})
        standby = self.machines[self.project.wait_for_standby().standby]
        self.vm1("podling deploy bank --down --volumes")
        until(standby, f"! {DIRECTORIES}")


def test_a_database_keeps_every_commit_through_its_life(lan):
    story = Story(lan)
    with story.clients.committing():
        story.the_standby_follows_over_tls_as_its_own_role()
        story.a_crash_and_a_deploy_cause_no_failover()
        story.a_lost_standby_delays_commits_only_briefly()
        story.a_drain_switches_over_with_all_settings()
        story.down_switches_over()
        story.a_restart_of_all_machines_causes_no_failover()
        story.the_last_machine_serves_alone_on_command()
        story.unlogged_rows_outlast_a_move()
        story.declining_brings_back_the_copies()
    story.deleting_the_volumes_deletes_the_standby()
