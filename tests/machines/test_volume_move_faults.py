"""A move or a drain loses no write and leaves nothing behind, in whichever step a fault hits it."""

import contextlib
import json
import threading

import pytest

from podling.operate.volumes.replication import store
from tests.machines import volume_disks
from tests.machines.database import HAS_PROGRAMS, start_database
from tests.machines.lan import USER, until
from tests.machines.orders import Customer
from tests.machines.placements import CLAIM, history, machine_of, places, settle
from tests.waiting import wait_for

pytestmark = [
    pytest.mark.release,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(not HAS_PROGRAMS, reason="this needs restic and postgresql"),
    pytest.mark.parametrize("lan", [USER], indirect=True),
]

LEADER = "podling kubectl -n kube-system get lease kube-controller-manager -o json"


@contextlib.contextmanager
def power(lan, machine):
    machine.power_off()
    yield
    machine.boot()
    machine("podling up")


@contextlib.contextmanager
def link(lan, machine):
    lan.switch.root(f"ip link set {machine.name} down")
    yield
    lan.switch.root(f"ip link set {machine.name} up")


@contextlib.contextmanager
def space(lan, machine):
    volume_disks.fill(machine)
    yield
    volume_disks.enlarge(machine)


class Trial:
    """One move to the machine without the copy, or one drain, which goes to the copy."""

    def __init__(self, lan, machines, command, step, fault, victim):
        self._lan, self._machines, self._step, self._fault = lan, machines, step, fault
        self._place = places(machines[0])[CLAIM]
        self._owner = machine_of(lan, self._place.owner)
        self._target = machine_of(lan, self._place.record.holder)
        self._line = f"podling kubectl drain {self._place.owner} --timeout 45s"
        if command == "move":
            (self._target,) = set(machines) - {self._owner, self._target}
            self._line = f"podling volume move default/{CLAIM} {self._target.name}"
        leader = json.loads(until(machines[0], LEADER))["spec"]["holderIdentity"]
        leader = next(each for each in machines if each.name in leader)
        self._victim = {"owner": self._owner, "target": self._target, "leader": leader}[victim]
        self.user = next(each for each in machines if each is not self._victim)
        self._repairs, self._has_struck = contextlib.ExitStack(), threading.Event()

    def _strike(self):
        self._repairs.enter_context(self._fault(self._lan, self._victim))
        self._has_struck.set()

    def _react(self, place):
        step = place.record.state if place.owner == self._place.owner else "arrived"
        if step == self._step and not self._has_struck.is_set():
            self._strike()

    def run(self):
        """Strike in the step, and repair the fault only after the command has ended."""
        staged = volume_disks.folder(self._target) / store.FOLDER / self._place.volume
        with history(self.user, self._react) as seen:
            wait_for(lambda: seen, 60, lambda: "the watch")
            with self.user.started(self._line) as command:
                if self._step == "copying":
                    wait_for(lambda: any(staged.glob("files*/*")), 60, lambda: "the first copy")
                    self._strike()
                wait_for(self._has_struck.is_set, 90, lambda: f"{self._step} in {seen}")
                wait_for(lambda: command.poll() is not None, 120, lambda: f"the end: {seen[-1]}")
        self._repairs.close()
        until(self.user, f"podling kubectl uncordon {self._place.owner}")
        if "drain" not in self._line and not command.returncode:
            assert places(self.user)[CLAIM].owner == f"node-{self._target.name}"


TRIALS = {
    "power": [
        ("move", "copying", power, "target"),
        ("drain", "closed", power, "owner"),
        ("move", "complete", power, "leader"),
        ("drain", "arriving", power, "target"),
        ("move", "arriving", power, "owner"),
        ("drain", "arrived", power, "target"),
    ],
    "link": [
        ("move", "copying", link, "owner"),
        ("drain", "complete", link, "owner"),
        ("move", "arriving", link, "target"),
        ("drain", "closed", link, "leader"),
    ],
    "space": [
        ("move", "copying", space, "target"),
        ("drain", "closed", space, "target"),
        ("move", "complete", space, "target"),
        ("drain", "arriving", space, "target"),
    ],
}


@pytest.mark.parametrize("kind", TRIALS)
def test_a_fault_in_a_move_loses_nothing(lan, kind):
    for number in (1, 2, 3) if kind == "space" else ():
        volume_disks.mount(lan[number], lan.user)
    machines = lan.cluster("both", "both", options="--timings local")
    start_database(machines[0])
    with Customer(lan[4], machines).ordering() as customer:
        settle(machines)
        for each in TRIALS[kind]:
            trial = Trial(lan, machines, *each)
            trial.run()
            customer.is_served(lambda: machines[0]("podling status; podling kubectl get pods"))
            settle(machines)
            assert not customer.lost(trial.user), each
