"""A StatefulSet's pod is replaced when its processes are dead, and not before."""

import pytest

from tests.machines.lan import USER, Lan, Machine, until

pytestmark = pytest.mark.ci_root


KUBECTL = "podling kubectl"
# It needs more time to stop than a pod gets that is no longer in the API.
SCRIPT = """trap 'sleep 3; echo stop >>/data/log; exit' TERM
echo start >>/data/log; sleep 9999 & wait"""


def start_database(machine: Machine, **spec: object) -> None:
    container = {
        "name": "db",
        "image": "busybox",
        "command": ["sh", "-c", SCRIPT],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    volume = {"name": "data", "hostPath": {"path": "/mnt/data", "type": "DirectoryOrCreate"}}
    impatient = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 0}
    template = {
        "metadata": {"labels": {"app": "db"}},
        "spec": {
            "containers": [container],
            "volumes": [volume],
            "tolerations": [impatient],
            **spec,
        },
    }
    named = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}}
    selector = {"matchLabels": {"app": "db"}}
    machine.apply(named | {"spec": {"selector": selector, "template": template}})
    until(machine, f"{KUBECTL} get pod db-0", "1/1")


def field(machine: Machine, path: str) -> str:
    return machine(f"{KUBECTL} get pod db-0 -o jsonpath={{{path}}}")


def wait_until_held(machine: Machine, uid: str) -> None:
    events = f"{KUBECTL} get events --field-selector involvedObject.uid={uid}"
    until(machine, events, "WaitingForNode")
    assert field(machine, ".metadata.uid") == uid


@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_neither_a_cut_nor_a_dead_node_process_is_proof(lan: Lan) -> None:
    machine = lan[1]
    machine("podling up --replicas 1 --nodes 2")
    start_database(machine)
    uid = field(machine, ".metadata.uid")
    machine(f"podling chaos cut {field(machine, '.spec.nodeName')}")
    wait_until_held(machine, uid)
    machine("podling chaos heal")
    until(machine, "cat data/log", "start\nstop\nstart\n")

    uid, node = field(machine, ".metadata.uid"), field(machine, ".spec.nodeName")
    (pid,) = (each["pid"] for each in machine.status()["nodes"] if each["name"] == node)
    machine(f"kill -KILL {pid}")
    wait_until_held(machine, uid)
    machine(f"podling chaos kill {node}")
    until(machine, "cat data/log", "start\nstop\nstart\nstart\n")


@pytest.mark.release
def test_the_agent_of_another_machine_gives_the_proof(lan: Lan) -> None:
    first, second = lan.cluster("node", options="--timings local")
    (node,) = second.status()["nodes"]
    start_database(first, nodeSelector={"kubernetes.io/hostname": node["name"]})
    uid = field(first, ".metadata.uid")
    second(f"podling chaos pause {node['name']}")
    wait_until_held(first, uid)
    second(f"podling chaos kill {node['name']}")
    until(first, f"{KUBECTL} get pod db-0", "Pending")
