"""Nodes, and the usage that their kubelets report."""

from typing import Any

from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api

TIME = "2026-01-02T03:04:05Z"


def stats(cores: float, memory: int) -> Object:
    return {
        "cpu": {"time": TIME, "usageNanoCores": round(cores * 10**9), "usageCoreNanoSeconds": 1},
        "memory": {"time": TIME, "workingSetBytes": memory},
    }


def used(name: str, uid: str) -> Object:
    containers = [{"name": "main", **stats(0.25, 2049)}]
    reference = {"name": name, "namespace": "default", "uid": uid}
    return {"podRef": reference, "containers": containers, **stats(0.25, 2049)}


async def make_node(api: Api, name: str) -> None:
    status: Any = {
        "addresses": [{"type": "InternalIP", "address": "127.0.0.9"}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
    }
    body = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": status}
    await api.create("/api/v1/nodes", body)
