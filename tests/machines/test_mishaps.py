"""Three machines under steady writes and requests go through mishaps, and recover from each.

`MISHAP_SEEDS=5-24` chooses other seeds. An odd one runs without root.
"""

import contextlib
import json
import os
import shutil
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from random import Random

import pytest

from tests.e2e.echo_pods import ask, echo_pod, service
from tests.machines import mishaps
from tests.machines.lan import USER, Lan
from tests.machines.register import Register
from tests.waiting import eventually

pytestmark = [pytest.mark.release, pytest.mark.timeout(1800)]
needs_compiler = pytest.mark.skipif(not shutil.which("cc"), reason="clock steps need a C compiler")

FIRST, LAST = map(int, os.environ.get("MISHAP_SEEDS", "0-1").split("-"))
HEALING_SECONDS = 90
PORT = 8080
POLICY = {
    "apiVersion": "networking.k8s.io/v1",
    "kind": "NetworkPolicy",
    "metadata": {"name": "only-pods"},
    "spec": {"podSelector": {}, "ingress": [{"from": [{"podSelector": {}}]}]},
}


@contextlib.contextmanager
def three_machines(folder, user, *, own_clocks):
    with contextlib.ExitStack() as disks, contextlib.closing(Lan(folder, user)) as lan:
        for machine in (lan[1], lan[2], lan[3]):
            machine.power_off()
            options = f"{mishaps.DISK},uid={user},gid={user},mode=755"
            subprocess.check_call(["mount", "-t", "tmpfs", "-o", options, "disk", machine.home])
            disks.callback(subprocess.check_call, ["umount", "--lazy", machine.home])
            logs = machine.layout.root / "logs"
            disks.callback(subprocess.call, ["cp", "-r", logs, folder / f"{machine.name}-logs"])
            machine.boot()
            if own_clocks:
                mishaps.give_own_clock(machine)
        yield lan.cluster("both", "both")


def deploy(machine):
    """Run a pod on each machine, which answers with its node's name. Returns their Service."""
    spec = echo_pod("web", "", PORT)["spec"] | {"terminationGracePeriodSeconds": 1}
    node = {"fieldRef": {"fieldPath": "spec.nodeName"}}
    spec["containers"][0]["env"] = [{"name": "NAME", "valueFrom": node}]
    template = {"metadata": {"labels": {"name": "web"}}, "spec": spec}
    daemons = {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": "web"},
        "spec": {"selector": {"matchLabels": {"name": "web"}}, "template": template},
    }
    machine.apply(daemons, service("web", PORT), POLICY)
    return json.loads(machine("podling kubectl get service web -o json"))["spec"]["clusterIP"]


def wait_until_all_works(machines, address):
    """Wait until each machine reaches each pod, and the Service."""
    expected = {f"node-{each.name}" for each in machines}
    addresses = "podling kubectl get pods -o jsonpath={..podIP} --request-timeout=5s 2>/dev/null"
    seen = {}

    def works():
        pods = machines[0].run(addresses).stdout.split()
        for each in machines:
            seen[each.name] = [each.call(ask, one, PORT).split(" ")[0] for one in (address, *pods)]
            served, *direct = seen[each.name]
            if served not in expected or set(direct) != expected:
                return False
        return True

    eventually(works, HEALING_SECONDS, lambda: f"{seen}\n{machines[0]('podling status')}")


@contextlib.contextmanager
def steady_requests(machines, address):
    """Call the Service from each machine. Yields a wait for ten new answers in a row on each."""
    in_a_row = {}
    done = threading.Event()

    def call(machine):
        while not done.wait(0.2):
            with contextlib.suppress(OSError):  # The machine is switched off.
                is_served = machine.call(ask, address, PORT).startswith("node-")
                in_a_row[machine.name] = in_a_row.get(machine.name, 0) + 1 if is_served else 0

    def wait_until_served():
        in_a_row.clear()
        eventually(
            lambda: all(in_a_row.get(each.name, 0) >= 10 for each in machines),
            HEALING_SECONDS,
            lambda: f"answers in a row: {in_a_row}",
        )

    with ThreadPoolExecutor(len(machines)) as pool:
        for machine in machines:
            pool.submit(call, machine)
        try:
            yield wait_until_served
        finally:
            done.set()


def endure(machines, address, rng, chosen):
    wait_until_all_works(machines, address)
    register = Register(machines, pause=0.3)
    with register.under_load(), steady_requests(machines, address) as wait_until_served:
        for mishap in chosen:
            # The register's clients have the first machine's certificate.
            victim = rng.choice(machines[1:] if mishap is mishaps.replacement else machines)
            observer = rng.choice([each for each in machines if each is not victim])
            print(f"{mishap.__name__} on {victim.name}")  # noqa: T201
            mishap(rng, victim, observer)
            began = time.monotonic()
            wait_until_all_works(machines, address)
            wait_until_served()
            print(f"  traffic is back after {time.monotonic() - began:.0f} s")  # noqa: T201
            register.is_written_from(*machines)
            observer.wait_until_well()


def go_through(folder, user, rng, chosen, *, restore_after=None):
    with three_machines(folder, user, own_clocks=mishaps.clock_step in chosen) as machines:
        address = deploy(machines[0])
        endure(machines, address, rng, chosen[:restore_after])
        if restore_after:
            mishaps.restore(rng.sample(machines, len(machines)))
            machines[0].wait_until_well()
            machines[0]("podling kubectl delete configmap register")
            endure(machines, address, rng, chosen[restore_after:])


def test_a_recreated_interface_heals_and_obstacles_are_named(tmp_path):
    obstacles = [mishaps.blocked_forwarding, mishaps.taken_port, mishaps.vpn_route]
    go_through(tmp_path, 0, Random(0), [*obstacles, mishaps.recreated_interface])


@needs_compiler
def test_a_clock_that_jumps_ahead_and_back_heals(tmp_path):
    go_through(tmp_path, 0, Random(0), [mishaps.clock_step] * 2)


@needs_compiler
@pytest.mark.parametrize("seed", range(FIRST, LAST + 1))
def test_ten_random_mishaps(tmp_path, seed):
    rng = Random(seed)
    chosen = rng.sample(mishaps.ALL, 9)
    go_through(tmp_path, USER if seed % 2 else 0, rng, chosen, restore_after=rng.randint(1, 9))
