"""What a cluster is for: a Deployment behind a Service, whose pods also watch the API."""

import json
from typing import Any

from tests.e2e.echo_pods import ask, echo_pod, service
from tests.machines.lan import Machine
from tests.waiting import eventually, wait_for

PORT = 8080
WATCHES = 3
"""Of each pod; they take the replicas in turn."""
WATCHER = """
import contextlib, json, os, ssl, sys, threading, time, urllib.request
account = "/var/run/secrets/kubernetes.io/serviceaccount"
tls = ssl.create_default_context(cafile=f"{account}/ca.crt")
request = urllib.request.Request(
    "https://{KUBERNETES_SERVICE_HOST}:{KUBERNETES_SERVICE_PORT}".format_map(os.environ)
    + "/api/v1/namespaces/default/configmaps?watch=1&fieldSelector=metadata.name=register",
    headers={"Authorization": "Bearer " + open(f"{account}/token").read()},
)
seen = [0] * int(sys.argv[1])
def watch(number):
    while True:
        with contextlib.suppress(Exception), urllib.request.urlopen(request, context=tls) as events:
            for line in events:
                seen[number] = int(json.loads(line)["object"]["data"]["value"])
        time.sleep(0.5)
for number in range(len(seen)):
    threading.Thread(target=watch, args=(number,), daemon=True).start()
while True:
    print(min(seen), flush=True)
    time.sleep(0.5)
"""
"""Prints the value of the `Register` that all its watches have seen. Like most programs in Python
it has no timeout, and relies on a dead connection being closed."""


def _deployment(replicas: int) -> dict[str, Any]:
    template, selector = echo_pod("web", "", PORT), {"matchLabels": {"name": "web"}}
    spec = template["spec"]
    node = {"fieldRef": {"fieldPath": "spec.nodeName"}}
    spec["containers"][0]["env"] = [{"name": "NAME", "valueFrom": node}]
    command = ["python3", "-Sc", WATCHER, str(WATCHES)]
    spec["containers"].append({"name": "watcher", "image": "python", "command": command})
    spec["terminationGracePeriodSeconds"] = 1
    spec["topologySpreadConstraints"] = [
        {
            "maxSkew": 1,
            "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "DoNotSchedule",
            "nodeTaintsPolicy": "Honor",
            "labelSelector": selector,
        }
    ]
    template = {"metadata": {"labels": selector["matchLabels"]}, "spec": spec}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web"},
        "spec": {"replicas": replicas, "selector": selector, "template": template},
    }


class Workload:
    """One pod on each machine, at first; it answers with the name of its node."""

    def __init__(self, machines: list[Machine]) -> None:
        first, self._replicas = machines[0], len(machines)
        viewer = "--clusterrole view --serviceaccount default:default"
        first(f"podling kubectl create rolebinding viewer {viewer}")
        first.apply(_deployment(self._replicas), service("web", PORT))
        self._address = first("podling kubectl get service web -o jsonpath={.spec.clusterIP}")
        self.runs_on(*machines)

    def runs_on(self, *machines: Machine) -> None:
        """All its pods are Ready, on these machines."""

        def placed() -> bool:
            nodes = list(_ready_pods(machines[0]).values())
            return len(nodes) == self._replicas and set(nodes) == _nodes(machines)

        eventually(placed, 150, lambda: machines[0]("podling kubectl get pods -o wide"))

    def answers_among(self, *machines: Machine) -> None:
        """On each of these machines the Service answers from all of them, and from no other."""

        def answering() -> list[set[str]]:
            return [
                {each.call(ask, self._address, PORT).partition(" ")[0] for _ in range(6)}
                for each in machines
            ]

        eventually(
            lambda: all(found == _nodes(machines) for found in answering()),
            90,
            lambda: f"{_nodes(machines)}, not {answering()}",
        )

    def follows_the_api_on(self, *machines: Machine) -> None:
        """The watches of the pods there see what is written to the register from now on."""
        first = machines[0]
        value = "podling kubectl get configmap register -o jsonpath={.data.value}"
        now = int(wait_for(lambda: _output(first, value), 60, lambda: "the register"))

        def behind() -> list[str]:
            pods = _ready_pods(first)
            logs = {
                node: _output(first, f"podling kubectl logs {name} -c watcher --tail 1")
                for name, node in pods.items()
                if node in _nodes(machines)
            }
            return [node for node in _nodes(machines) if int(logs.get(node) or 0) <= now]

        eventually(lambda: not behind(), 90, lambda: f"the watches on {behind()}")


def _nodes(machines: tuple[Machine, ...]) -> set[str]:
    return {f"node-{each.name}" for each in machines}


def _output(machine: Machine, line: str) -> str:
    """Empty if it fails, as it may while a leader is elected."""
    return machine.run(f"{line} 2>/dev/null").stdout


def _ready_pods(machine: Machine) -> dict[str, str]:
    """The node of each."""
    listed = json.loads(_output(machine, "podling kubectl get pods -o json") or '{"items": []}')
    return {
        one["metadata"]["name"]: one["spec"]["nodeName"]
        for one in listed["items"]
        for condition in one["status"].get("conditions", ())
        if (condition["type"], condition["status"]) == ("Ready", "True")
    }
