"""A cluster of the last release is upgraded as docs/guide/machines.md says, under load.

Its first machine began one release earlier, and was upgraded live from there. A shim outlives
upgrades, so the pods of that machine still run under the oldest shim that this version supports.
"""

import re
import sys

from podling.launcher.outdated import OLDEST_SHIM
from podling.version import PREVIOUS_RELEASE
from tests.machines import volume_list
from tests.machines.database import stateful_set
from tests.machines.installations import THIS_VERSION, install
from tests.machines.lan import Lan, Machine, join_line, until
from tests.machines.stories import shop
from tests.machines.stories.customers import SITE, STORE, Customers, request
from tests.waiting import eventually

OLD_PAGE = "for sale\n"
NEW_PAGE = "half price\n"
DIARY = {
    "name": "diary",
    "image": "python",
    "command": ["sh", "-c", "while date >>/data/diary; do sleep 1; done"],
    "volumeMounts": [{"name": "data", "mountPath": "/data"}],
}
CONTAINERS = "podling kubectl get pods -A -o jsonpath={..containerID}"


class Story:
    def __init__(self, lan: Lan) -> None:
        self.vm1, self.vm2, self.vm3 = self.machines = [lan[1], lan[2], lan[3]]
        # They order from the store directly. While the last release's node process stops, it cuts
        # a request that calls a further Service, as an order through the site does.
        self.customers = Customers(self.machines, STORE)

    def the_first_machine_keeps_a_pod_from_the_release_before_the_last(self) -> None:
        install(self.vm1, OLDEST_SHIM)
        self.vm1(f"podling up --advertise {self.vm1.address}")
        self._start_pod_on_vm1("veteran")
        install(self.vm1, PREVIOUS_RELEASE)
        self.vm1("podling upgrade")

    def the_last_release_runs_a_project_on_three_machines(self) -> None:
        """The orders are on vm1 and the diary on vm2, and each machine holds the other's copy."""
        shop.create_folder(self.vm1, OLD_PAGE)
        self.vm1("podling deploy shop")
        self._join(self.vm2)

        self.vm1("podling kubectl cordon node-vm1")
        self.vm1.apply(stateful_set("diary", DIARY))
        self.vm1("podling kubectl rollout status statefulset/diary --timeout 180s")
        self.vm1("podling kubectl uncordon node-vm1")
        # The story need not wait long for a copy, and a busy test machine needs a longer pause.
        settings = "podling.io/copy-interval=5s podling.io/max-pause=20s"
        self.vm1(f"podling kubectl annotate pvc --all --all-namespaces {settings}")
        volume_list.wait_for_new_copies(self.vm1)

        self._join(self.vm3)
        self.vm1("podling deploy shop --scale web=3")
        for each in self.machines:
            self._wait_for_page(each, OLD_PAGE)

    def the_machines_are_upgraded_in_the_order_of_the_plan(self) -> None:
        containers = self.vm1(CONTAINERS)
        # This version makes the plan, but is installed only when it is a machine's turn.
        plan = self.vm1(f"{sys.executable} -m podling upgrade --plan")
        order = re.findall(r"(?m)^\d\. (vm\d)", plan)
        assert sorted(order) == ["vm1", "vm2", "vm3"]

        versions = dict.fromkeys(order, PREVIOUS_RELEASE)
        senders_and_holders = set()
        for machine in sorted(self.machines, key=lambda each: order.index(each.name)):
            install(machine, THIS_VERSION)
            self._upgrade(machine)
            versions[machine.name] = THIS_VERSION
            self.customers.check_all_are_served()
            volume_list.wait_for_new_copies(self.vm1)
            for row in volume_list.rows(self.vm1):
                senders_and_holders.add((versions[row["machine"]], versions[row["copy_machine"]]))

        assert (PREVIOUS_RELEASE, THIS_VERSION) in senders_and_holders
        assert (THIS_VERSION, PREVIOUS_RELEASE) in senders_and_holders
        assert "every machine runs" in self.vm1("podling upgrade --plan")
        assert self.vm1(CONTAINERS) == containers
        self.vm1.wait_until_well()

    def no_request_has_failed_and_no_order_is_lost(self) -> None:
        self.customers.check_all_orders_are_stored()

    def the_oldest_shim_still_starts_enters_and_stops_pods(self) -> None:
        _, version, _ = self.vm1.layout.version("node-vm1-shim").read_text().split()
        assert version == OLDEST_SHIM
        self._start_pod_on_vm1("newcomer")
        for pod in ("veteran", "newcomer"):
            assert self.vm2(f"podling kubectl logs {pod}") == "started\n"
            assert self.vm2(f"echo hello | podling kubectl exec -i {pod} -- cat") == "hello\n"
            assert self.vm2.run(f"podling kubectl exec {pod} -- sh -c 'exit 7'").returncode == 7
        assert len(self.vm1("pgrep -xf 'sleep 1d'").split()) == 2

        self.vm2("podling kubectl delete pod veteran newcomer --grace-period 2 --timeout 180s")

        assert self.vm1.run("pgrep -xf 'sleep 1d'").stdout == ""

    def the_project_takes_an_edit_and_goes_back_to_its_old_release(self) -> None:
        shop.write(self.vm1, "web/index.html", NEW_PAGE)
        self.vm1("podling deploy shop")
        self._wait_for_page(self.vm2, NEW_PAGE)
        self.vm1("podling project rollback shop")
        self._wait_for_page(self.vm2, OLD_PAGE)

    def the_volume_moves_to_the_machine_of_its_copy(self) -> None:
        target = volume_list.row(self.vm1, shop.CLAIM)["copy_machine"]
        self.vm1(f"podling volume move {shop.CLAIM} {target}")
        assert volume_list.row(self.vm1, shop.CLAIM)["machine"] == target
        eventually(lambda: bool(request(self.vm1, SITE, "/orders")), 120, lambda: "the store")

    def _join(self, machine: Machine) -> None:
        install(machine, PREVIOUS_RELEASE)
        machine(join_line(self.vm1("podling token create")))

    def _upgrade(self, machine: Machine) -> None:
        """The command refuses to begin until the replica that was restarted last has caught up."""

        def has_run() -> bool:
            done = machine.run("podling upgrade", 600)
            was_refused = done.returncode != 0 and "restarting" not in done.stdout
            assert was_refused or done.returncode == 0, done.stdout
            return not was_refused

        eventually(has_run, 120, lambda: machine.run("podling upgrade --plan").stdout)

    def _start_pod_on_vm1(self, name: str) -> None:
        on_vm1 = """--overrides '{"spec": {"nodeName": "node-vm1"}}'"""
        command = "sh -c 'echo started; exec sleep 1d'"
        self.vm1(f"podling kubectl run {name} --image python {on_vm1} --command -- {command}")
        self.vm1(f"podling kubectl wait --for condition=Ready pod/{name} --timeout 180s")
        until(self.vm1, f"podling kubectl logs {name}", "started")

    def _wait_for_page(self, machine: Machine, page: str) -> None:
        eventually(lambda: request(machine, SITE, "/") == page, 120, lambda: f"the page {page!r}")
