"""metrics.k8s.io: what node agents report, as `kubectl top` and autoscalers read it."""

from typing import Any

import orjson

from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import PODS, Api, pod

METRICS = "/apis/metrics.k8s.io/v1beta1"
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


async def test_what_pods_and_nodes_use(api: Api) -> None:
    await make_node(api, "n")
    uids = {}
    for name in ("a", "b"):
        body = pod(name, nodeName="n")
        body["metadata"]["labels"] = {"app": name}
        uids[name] = (await api.create(PODS, body))["metadata"]["uid"]
    summary = {
        "node": {"nodeName": "n", **stats(0.5, 4096)},
        "pods": [used(name, uid) for name, uid in uids.items()],
        "windowSeconds": 15.0,
    }
    api.node_logs.lines = [orjson.dumps(summary)]

    (node,) = (await api.get(f"{METRICS}/nodes")).json["items"]
    assert (node["usage"], node["window"]) == ({"cpu": "500000000n", "memory": "4Ki"}, "15s")
    found = (await api.get(f"{METRICS}/namespaces/default/pods?labelSelector=app=a")).json
    assert found["kind"] == "PodMetricsList"
    (one,) = found["items"]
    assert one["metadata"]["name"] == "a"
    assert one["containers"] == [{"name": "main", "usage": {"cpu": "250000000n", "memory": "3Ki"}}]
    assert (await api.get(f"{METRICS}/namespaces/default/pods/b")).json["timestamp"] == TIME
    missing = await api.get(f"{METRICS}/namespaces/default/pods/c")
    assert missing.json["message"] == 'pods.metrics.k8s.io "c" not found'


async def test_a_node_that_cannot_be_asked_is_left_out(api: Api) -> None:
    await make_node(api, "n")
    api.node_logs.error = OSError("connection refused")
    assert (await api.get(f"{METRICS}/nodes")).json["items"] == []


async def test_discovery_lists_it(api: Api) -> None:
    listed = (await api.get(METRICS)).json["resources"]
    assert [(each["name"], each["verbs"]) for each in listed] == [
        ("nodes", ["get", "list"]),
        ("pods", ["get", "list"]),
    ]
    assert (await api.get("/openapi/v2")).status == 200
