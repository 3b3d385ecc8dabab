"""A database is moved, loses its machine and is restored, while a customer keeps ordering.

Each step checks what docs/reference/storage.md or docs/guide/machines.md promises for it.
"""

import contextlib
import re
import time
from collections.abc import Iterator
from datetime import datetime

from tests.machines import volume_list
from tests.machines.database import OWNERS, start_database
from tests.machines.failover.clients import Clients
from tests.machines.failover.project import Project
from tests.machines.lan import Lan, Machine, join_line, until
from tests.machines.orders import Customer

CLAIM = "default/data-db-0"
RESTIC = "-r repository -p secret"
DUMP = f"restic dump {RESTIC} --path /podling.tar latest podling.tar >saved"


@contextlib.contextmanager
def prepared(lan: Lan) -> Iterator[Story]:
    """Start the database on vm3. vm2 stays cordoned, so that a drain leads to vm1."""
    vm1, vm2, _ = machines = lan.cluster("both", "both")
    start_database(vm1, vm1, vm2)
    vm1("podling kubectl uncordon node-vm1")
    with Customer(lan[4], machines).ordering() as customer:
        volume_list.wait_for_new_copies(vm1)
        yield Story(machines, customer)


class Story:
    def __init__(self, machines: list[Machine], customer: Customer) -> None:
        self.vm1, self.vm2, self.vm3 = machines
        self.customer = customer
        self.project = Project(self.vm1)
        self.clients = Clients(machines)
        self.given_up: set[int] = set()
        """The acknowledged orders that a recovery or a restore was allowed to lose."""
        self.before_backup: set[int] = set()
        self.last_before_end_of_backup = 0
        self.owners = ""
        """The owner and mode of one of the database's files."""

    def a_drain_takes_the_volume_along_and_loses_nothing(self) -> None:
        self.vm1("podling kubectl drain node-vm3 --timeout 180s")
        assert volume_list.row(self.vm1, CLAIM)["machine"] == "vm1"
        self._check_that_no_more_is_lost()
        self.vm1("podling kubectl uncordon node-vm2 node-vm3")

    def a_move_loses_nothing(self) -> None:
        self.vm1(f"podling volume move {CLAIM} vm2")
        assert volume_list.row(self.vm1, CLAIM)["machine"] == "vm2"
        self._check_that_no_more_is_lost()
        until(self.vm1, "! ls .podling/data/volumes/local.podling.io/*/pvc-*")

    def a_backup_is_made_on_another_machine(self) -> None:
        self.vm1(f"echo swordfish >secret; restic init {RESTIC}")
        self.before_backup = self.customer.acknowledged_before(time.time())
        self.vm1("podling backup --restic repository --passphrase-file secret --every 6h")
        self.last_before_end_of_backup = self.customer.last_sent
        self.owners = self.vm2(OWNERS)
        self._check_that_no_more_is_lost()

    def a_deployed_database_on_the_same_machine_gets_a_standby(self) -> None:
        self.vm1("podling kubectl cordon node-vm1 node-vm3")
        self.project.deploy()
        self.vm1("podling kubectl uncordon node-vm1 node-vm3")
        assert self.project.wait_for_standby().primary == "vm2"

    def that_database_fails_over_by_itself_when_the_power_is_cut(self) -> None:
        with self.clients.committing():
            volume_list.wait_for_new_copies(self.vm1)
            self.customer.is_served()
            self.vm2.power_off()
            self.clients.wait_for_commits([self.vm1, self.vm3], self.project.describe)
        self.clients.check(self.vm1)
        assert "failed over from vm2" in until(self.vm1, "podling status", "failed over")
        self.vm1("podling deploy bank --down --volumes")

    def the_other_volume_waits_for_its_machine(self) -> None:
        # The lost machine may have led the store, and the others then elect a new leader.
        until(self.vm1, "podling kubectl annotate --overwrite namespace default lost=vm2")

        assert "machine remove" in self.vm1.refuses(f"podling volume recover {CLAIM} --yes")
        assert f"podling volume recover {CLAIM}" in self.vm1("podling machine remove vm2")
        assert volume_list.row(self.vm1, CLAIM)["machine"] == "vm2"

    def a_recovery_loses_no_more_than_it_says(self) -> None:
        before_recovery = self.customer.acknowledged_before(time.time())
        said = self.vm1(f"podling volume recover {CLAIM} --yes")
        (moment,) = re.findall(r"\d{4}-\d\d-\d\dT[\d:.]+Z", said)
        in_copy = self.customer.acknowledged_before(datetime.fromisoformat(moment).timestamp())
        assert in_copy > self.before_backup

        self.customer.is_served(lambda: _describe(self.vm1))
        lost = self.customer.lost(self.vm1)
        assert lost <= before_recovery - in_copy
        # The copy shows one moment, so it has no order that came after a lost one.
        assert all(each > max(before_recovery - lost) for each in lost)
        self.given_up = lost

    def the_machine_joins_again_and_its_old_files_are_set_aside(self) -> None:
        self.vm2.boot()
        self.vm2("podling down --purge --keep-volumes")
        self.vm2(join_line(self.vm1("podling token create")))
        until(self.vm2, "podling unshare find .podling/data/volumes/set-aside", "pg_control")
        assert volume_list.row(self.vm1, CLAIM)["machine"] != "vm2"
        self._check_that_no_more_is_lost()

    def the_backup_replaces_the_volume(self) -> None:
        name = volume_list.row(self.vm1, CLAIM)["machine"]
        owner = {"vm1": self.vm1, "vm3": self.vm3}[name]
        self._fetch_backup(owner)
        self.vm1("podling kubectl scale statefulset/db --replicas 0")
        self.vm1("podling kubectl wait --for delete pod/db-0 --timeout 180s")
        before_restore = self.customer.last_sent

        owner(f"podling volume restore {CLAIM} --from saved")

        self.vm1("podling kubectl scale statefulset/db --replicas 1")
        self._check_that_the_backup_is_back(self.vm1, before_restore)

    def the_backup_restores_the_cluster_after_the_loss_of_all_machines(self) -> None:
        self._fetch_backup(self.vm2)
        self.vm1.power_off()
        self.vm3.power_off()
        self.vm2("podling down --purge")
        before_restore = self.customer.last_sent

        self.vm2(f"podling up --restore saved --advertise {self.vm2.address}")

        self._check_that_the_backup_is_back(self.vm2, before_restore)
        assert self.vm2(OWNERS) == self.owners != ""
        password = self.vm2("podling kubectl exec db-0 -- printenv POSTGRES_PASSWORD")
        assert password == "swordfish\n"

    def _fetch_backup(self, machine: Machine) -> None:
        self.vm1(DUMP)
        if machine is not self.vm1:
            (self.vm1.home / "saved").rename(machine.home / "saved")

    def _check_that_no_more_is_lost(self) -> None:
        self.customer.is_served(lambda: _describe(self.vm1))
        assert self.customer.lost(self.vm1) == self.given_up

    def _check_that_the_backup_is_back(self, machine: Machine, before_restore: int) -> None:
        """It has every order from before it began, and none from after it ended."""
        self.customer.is_served(lambda: _describe(machine))
        acknowledged = self.customer.acknowledged_before(time.time())
        stored = self.customer.stored(machine)
        assert self.before_backup <= stored
        assert not {n for n in stored if self.last_before_end_of_backup < n < before_restore}
        assert {n for n in acknowledged if n > before_restore} <= stored


def _describe(machine: Machine) -> str:
    return machine.run("podling status; podling volume list; podling kubectl get pods").stdout
