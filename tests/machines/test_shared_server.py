"""An ordinary user's cluster on a server with other programs, and with a limit on processes."""

import json
import shlex

import pytest

from tests.machines.lan import until
from tests.places.peer_objects import PEER, listed, pod, service
from tests.places.servers import Servers
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.ci_root]

LONE_USER = 1240
"""The limit counts all processes of a user, so no other test may have this one."""
FORKER = """
import os, signal, sys, time
for _ in range(int(sys.argv[1])):
    try:
        if os.fork() == 0:
            signal.pause()
    except BlockingIOError:
        print("full")
        time.sleep(0.5)
print("full")
signal.pause()
"""


def answers(machine, kind_and_name, ports):
    """Return the answers that the pod `caller` gets over TCP and UDP."""
    path = "{.status.podIP}{.spec.clusterIP}"
    address = until(machine, f"podling kubectl get {kind_and_name} -o jsonpath={path}", ".")
    line = shlex.join([*PEER, "call", "3", listed(ports), address])
    return json.loads(until(machine, f"podling kubectl exec caller -- {line}"))


def expect(machine, kind_and_name, ports, answer):
    eventually(
        lambda: set(answers(machine, kind_and_name, ports).values()) == {answer},
        90,
        lambda: answers(machine, kind_and_name, ports),
    )


def assert_a_moved_port_and_its_substitute_are_apart(machine):
    ports = 9092, 19092
    machine.apply(pod("both", "node-1", ports), service("both", "both", ports))
    machine.apply(pod("db", "node-1", ports[:1]), pod("caller", "node-1", [7000]))
    for called in ("pod/both", "service/both"):
        expect(machine, called, ports, "both")
    expect(machine, "pod/db", ports, "db")
    allowed = [{"port": 19000, "endPort": 19100, "protocol": each} for each in ("TCP", "UDP")]
    policy = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy"}
    spec = {"podSelector": {}, "ingress": [{"ports": allowed}]}
    machine.apply(policy | {"metadata": {"name": "high"}, "spec": spec})
    expect(machine, "pod/db", ports, "nobody")
    expect(machine, "pod/both", ports[1:], "both")


@pytest.mark.release
@pytest.mark.parametrize("lan", [LONE_USER], indirect=True)
def test_pods_get_the_ports_that_they_need_but_not_the_last_processes(lan):
    machine = lan[1]
    machine.profile += "; prlimit --pid $$ --nproc=250"
    with Servers(ports=[9092]).beside(machine.pid):
        machine("podling up --replicas 1 --nodes 1 --timings upstream")
        assert_a_moved_port_and_its_substitute_are_apart(machine)
    for name, most in (("a", 60), ("b", 1000)):
        machine.apply(pod(name, "node-1", command=["python", "-uc", FORKER, str(most)]))
        until(machine, f"podling kubectl logs {name}", "full")
    machine("podling kubectl delete pod a")
    machine("podling down")
