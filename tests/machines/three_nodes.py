"""Three nodes with pods of `caller`, on one machine or on three, and the faults of node 2."""

import json
from pathlib import Path

from tests import manifests
from tests.machines import caller
from tests.machines.lan import ROOTLESS, Lan
from tests.machines.pod_traffic import deploy, python
from tests.waiting import eventually

PROGRAM = Path(caller.__file__).read_text()
CONTAINER = {
    "name": "c",
    "image": "python",
    "command": ["python3", "-Sc", PROGRAM],
    "env": [{"name": "NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
    "readinessProbe": {
        "tcpSocket": {"port": caller.PORT},
        "periodSeconds": 1,
        "timeoutSeconds": 30,
    },
}
PODS = {"one": 1, "old": 1, "new": 1, "two": 2, "neighbor": 2, "three": 3}
"""The number of each pod's node. These pods are never evicted."""


class OneMachine:
    nodes = ("node-1", "node-2", "node-3")

    def __init__(self, lan: Lan, network: str) -> None:
        self._prefix = "podling unshare " if lan.user == ROOTLESS else ""
        self.machines = self._start(lan, f"--network {network} --ingress-ports 8080,8443")
        self.first = self.machines[0]
        self.addresses = deploy(self.first, *map(self._pod, PODS))

    def _start(self, lan, options):
        lan[1](f"podling up --replicas 1 --nodes 3 {options}")
        return [lan[1]] * 3

    def _pod(self, name):
        return manifests.pod(
            name,
            CONTAINER,
            metadata={"labels": {"name": name}},
            nodeName=self.nodes[PODS[name] - 1],
            tolerations=[{"operator": "Exists"}],
        )

    def get(self, what, path):
        return self.first(f"podling kubectl get {what} -o 'jsonpath={{{path}}}'")

    def ask(self, pod, *order):
        """Run a function of `caller` in a pod, also behind a cut, or outside pods if it is None."""
        if pod is not None:
            order = ("tell", self.addresses[pod], *order)
        machine = self.machines[PODS.get(pod, 1) - 1]
        return json.loads(machine(self._prefix + python(PROGRAM, json.dumps(order))))

    def wait_for(self, expected, pod, host, port=caller.PORT):
        def seen():
            return self.ask(pod, "call", host, 3, port)

        eventually(lambda: seen() == [expected], 90, lambda: f"{pod} to get {expected}: {seen()}")

    def cut(self):
        self.first("podling chaos cut node-2")

    def cut_from_third(self):
        self.first("podling chaos cut node-2 node-3")

    def pause(self):
        self.machines[1](f"podling chaos pause {self.nodes[1]}")

    def kill(self):
        self.machines[1](f"podling chaos kill {self.nodes[1]}")

    def _heal(self):
        self.first.run("podling chaos heal node-2")

    def heal(self):
        self._heal()
        self.first("podling kubectl wait --for=condition=Ready nodes --all --timeout=90s")
        for pod in ("two", "neighbor"):
            self.wait_for(pod, "three", self.addresses[pod])


class ThreeMachines(OneMachine):
    nodes = ("node-vm1", "node-vm2", "node-vm3")

    def _start(self, lan, options):
        return lan.cluster("node", "node", options=f"{options} --timings local")

    def cut(self):
        self.machines[1]("podling chaos cut vm1 vm3")

    def cut_from_third(self):
        self.machines[1]("podling chaos cut vm3")

    def _heal(self):
        self.machines[1]("podling chaos heal; podling chaos resume node-vm2; podling up")
