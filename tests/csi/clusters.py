"""A cluster for CSI drivers, on a machine made of namespaces.

Its mounts end with the machine, and its /var/lib, where drivers keep data, is a test's directory.
"""

import json
import shlex
import sys
from contextlib import closing

import pytest

from tests import abilities
from tests.csi import manifests
from tests.csi.storage import Storage
from tests.machines.lan import HOME, Lan
from tests.waiting import eventually

CLUSTER = f"{HOME}/.podling"
KUBECTL = f"kubectl --kubeconfig {CLUSTER}/kubeconfig"
SECONDS = 90


class Cluster:
    def __init__(self, machine):
        self.machine = machine
        self.var_lib = machine.home / "var-lib"
        self.var_lib.mkdir()
        self.storage = Storage(machine.home / "storage")
        """The storage system of the tests' driver."""
        self._mount_var_lib()

    def _mount_var_lib(self):
        self.machine.root(f"mount --bind {HOME}/var-lib /var/lib")

    def up(self, nodes=2, options=""):
        self.machine(f"podling up --replicas 1 --nodes {nodes} {options}")

    def cut_power_and_boot(self):
        self.machine.power_off()
        self.machine.boot()
        self._mount_var_lib()
        self.machine("podling up")

    def kill_node_processes(self):
        """Kill the kubelets and start them again, while their containers go on."""
        pids = [str(node["pid"]) for node in self.machine.status()["nodes"]]
        self.machine(f"kill -KILL {' '.join(pids)}")
        self.until(lambda: not any(n["pid"] for n in self.machine.status()["nodes"]), "they end")
        self.machine("podling up")

    def start_attacher(self):
        """Start the tests' attacher, which ends with the machine."""
        self.machine(
            f"cd {manifests.REPOSITORY}; {sys.executable} -m tests.csi.attacher {CLUSTER} "
            f"{manifests.DRIVER} {manifests.STORAGE} >> {HOME}/attacher.log 2>&1 &"
        )

    def map_image(self, name, program):
        self.machine(shlex.join(["podling", "image", "map", name, "--", str(program)]))

    def kubectl(self, line):
        return self.machine(f"{KUBECTL} {line}", SECONDS + 10)

    def apply(self, *objects):
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        (self.machine.home / "objects.json").write_text(text)
        self.kubectl("apply -f objects.json")

    def apply_files(self, *paths):
        self.kubectl("apply --server-side " + shlex.join(f"--filename={path}" for path in paths))

    def patch(self, what, patch):
        kind = "json" if isinstance(patch, list) else "merge"
        self.kubectl(f"patch {what} --type {kind} --patch {shlex.quote(json.dumps(patch))}")

    def get(self, what):
        found = json.loads(self.kubectl(f"get {what} -o json"))
        return found.get("items", found)

    def until(self, condition, what):
        eventually(condition, SECONDS, lambda: f"{what}\n{self._describe()}")

    def wait(self, what, state):
        done = self.machine.run(f"{KUBECTL} wait {what} --timeout {SECONDS}s --for {state}")
        assert done.returncode == 0, f"{what}: {state}\n{done.stdout}{self._describe()}"

    def wait_for_field(self, what, path, value):
        self.wait(what, shlex.quote(f"jsonpath={{{path}}}={value}"))

    def wait_for_start(self, pod, count):
        """Wait until a counter finds that it is the `count`th to start on its volume."""

        def counted():
            return self.machine.run(f"{KUBECTL} logs {pod}").stdout.split() == [str(count)]

        self.until(counted, f"start {count} of {pod}")

    def wait_for_event(self, name, text):
        def said():
            events = self.get(f"events --field-selector involvedObject.name={name}")
            return any(text in event["message"] for event in events)

        self.until(said, f"an Event about {name} with {text!r}")

    def wait_for_drivers(self, count):
        def registered():
            return sum(bool(node["spec"].get("drivers")) for node in self.get("csinodes")) == count

        self.until(registered, f"drivers register on {count} nodes")

    def node_of(self, pod):
        return self.get(f"pod {pod}")["spec"]["nodeName"]

    def leftovers(self):
        """Return all that the API and the nodes still have of CSI volumes."""
        found = [each["metadata"]["name"] for each in self.get("pv,volumeattachments")]
        for node in self.get("nodes"):
            found += node["status"].get("volumesInUse", [])
            found += node["status"].get("volumesAttached", [])
        marks = ("kubernetes.io~csi/", "kubernetes.io/csi/")
        mounts = self.machine("cat /proc/self/mountinfo").splitlines()
        found += [line for line in mounts if any(mark in line for mark in marks)]
        for pattern in ("pods/*/volumes/*~csi/*", "plugins/kubernetes.io/csi/*/*/*"):
            found += self.machine.layout.root.glob(f"data/*/kubelet/{pattern}")
        return found

    def wait_until_nothing_is_left(self):
        eventually(
            lambda: not self.leftovers(), SECONDS, lambda: f"{self.leftovers()}\n{self._describe()}"
        )

    def _describe(self):
        script = f"{KUBECTL} get pods,pvc,pv,volumeattachments -A; {KUBECTL} events | tail -40"
        return self.machine.run(script).stdout


@pytest.fixture
def cluster(tmp_path, request):
    """A cluster that is not up yet; root's, or that of the user given as indirect parameter."""
    abilities.require(abilities.MACHINES)
    with closing(Lan(tmp_path, getattr(request, "param", 0))) as lan:
        yield Cluster(lan[1])
