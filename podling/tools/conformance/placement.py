"""Helpers for scheduling tests: nodes, a test-only extended resource, and (un)schedulable pods."""

import contextlib
import uuid
from collections.abc import Iterator

from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.workloads import condition, container, is_ready, pod


def nodes(kube: Client) -> list[str]:
    """Return the names of the nodes that are ready, schedulable and untainted."""
    return [
        node["metadata"]["name"]
        for node in kube.get("/api/v1/nodes")["items"]
        if is_ready(node)
        and not node["spec"].get("unschedulable")
        and not node["spec"].get("taints")
    ]


@contextlib.contextmanager
def resource(kube: Client, amount: int, *names: str) -> Iterator[str]:
    """Add `amount` of a uniquely named extended resource to each node, and yield its name.

    No other test competes for it.
    """
    name = f"example.com/{uuid.uuid4().hex[:8]}"

    def provide(amount: str | None) -> None:
        for node in names:
            status = {"status": {"capacity": {name: amount}, "allocatable": {name: amount}}}
            kube.patch(f"/api/v1/nodes/{node}/status", status)

    provide(str(amount))
    try:
        yield name
    finally:
        provide(None)


def taking(resources: Json, **spec: object) -> Json:
    """Return a pod spec with `resources` as requests and limits: `taking({"cpu": "1"})`."""
    return pod(container(resources={"requests": resources, "limits": resources}), **spec)


def on(node: str) -> Json:
    """Return pod spec fields with a node affinity that requires `node`."""
    field = {"key": "metadata.name", "operator": "In", "values": [node]}
    required = {"nodeSelectorTerms": [{"matchFields": [field]}]}
    return {
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}
    }


def place(kube: Client, namespace: str, name: str, spec: Json) -> str:
    """Creates a pod and waits until it is ready; returns its node."""
    path = f"/api/v1/namespaces/{namespace}/pods"
    kube.create(path, {"metadata": {"name": name}, "spec": spec})
    eventually(lambda: is_ready(kube.get(f"{path}/{name}")), f"{name} is ready", within=60)
    node: str = kube.get(f"{path}/{name}")["spec"]["nodeName"]
    return node


def no_place(kube: Client, namespace: str, name: str, spec: Json) -> None:
    """Creates a pod and waits until the scheduler says that it fits nowhere."""
    path = f"/api/v1/namespaces/{namespace}/pods"
    kube.create(path, {"metadata": {"name": name}, "spec": spec})
    eventually(
        lambda: (
            condition(kube.get(f"{path}/{name}"), "PodScheduled").get("reason") == "Unschedulable"
        ),
        f"{name} is unschedulable",
    )
    assert "nodeName" not in kube.get(f"{path}/{name}")["spec"]
