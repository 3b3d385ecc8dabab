"""metrics.k8s.io: what node agents report, as `kubectl top` and autoscalers read it."""

import asyncio
from dataclasses import replace

import orjson
import pytest

from podling.controlplane.apiserver.rest.handlers.own_usage import OwnUsage, Sample
from podling.controlplane.apiserver.server_leases.component_pods import ReplicaComponents
from tests.controlplane.apiserver.api import CONFIG, NOW, PATIENCE, PODS, Api, running_api
from tests.controlplane.apiserver.rest.handlers.node_usage import TIME, make_node, stats, used
from tests.manifests import pod

METRICS = "/apis/metrics.k8s.io/v1beta1"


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


@pytest.mark.parametrize(
    "lines",
    [
        [b"[1]"],
        [b'{"node": {}, "pods": [{}]}'],
        [b'{"node": 1, "pods": 1}'],
        [orjson.dumps({"node": stats(1, 1), "pods": [], "windowSeconds": 1}), b" " * (9 << 20)],
    ],
    ids=["no object", "fields missing", "wrong types", "too long"],
)
async def test_a_report_that_cannot_be_read_is_left_out(api: Api, lines: list[bytes]) -> None:
    await make_node(api, "n")
    await api.create(PODS, pod("a", nodeName="n"))
    api.node_logs.lines = lines
    for resource in ("nodes", "pods"):
        assert (await api.get(f"{METRICS}/{resource}")).json["items"] == []


async def test_a_node_reports_only_on_its_own_pods(api: Api) -> None:
    """Autoscalers act on what is reported."""
    await make_node(api, "n")
    own = await api.create(PODS, pod("own", nodeName="n"))
    foreign = await api.create(PODS, pod("foreign", nodeName="other"))
    pods = [used("", each["metadata"]["uid"]) for each in (own, foreign)]
    api.node_logs.lines = [orjson.dumps({"pods": pods, "windowSeconds": 15.0})]
    found = (await api.get(f"{METRICS}/pods")).json["items"]
    assert [each["metadata"]["name"] for each in found] == ["own"]


@pytest.mark.ci
async def test_the_server_reports_on_the_pod_that_stands_for_it():
    components = ReplicaComponents("replica-1", CONFIG.advertised, "podling:0", NOW)
    path = f"{METRICS}/namespaces/kube-system/pods"
    async with running_api(config=replace(CONFIG, components=components)) as api:
        async with asyncio.timeout(PATIENCE):
            while True:
                if found := (await api.get(path)).json["items"]:
                    break
                await asyncio.sleep(0.005)
        assert (await api.get(f"{METRICS}/namespaces/default/pods")).json["items"] == []
    (one,) = found
    assert one["metadata"]["name"] == "kube-apiserver-replica-1"
    (container,) = one["containers"]
    assert container["name"] == "kube-apiserver"
    assert int(container["usage"]["memory"].removesuffix("Ki")) > 1024


def test_the_own_cpu_rate_is_a_mean_that_frequent_requests_do_not_shorten():
    samples = iter([Sample(0, 0, 1), Sample(20, 10, 1), Sample(25, 10, 1), Sample(40, 12, 1)])
    own = OwnUsage("replica-1", lambda: NOW, lambda: next(samples))
    summaries = [own.summary({"metadata": {"uid": "1"}}) for _ in range(3)]
    rates = [(one["windowSeconds"], one["pods"][0]["cpu"]["usageNanoCores"]) for one in summaries]
    assert rates == [(20, 500_000_000), (25, 400_000_000), (20, 100_000_000)]


@pytest.mark.ci
async def test_discovery_lists_it(api: Api) -> None:
    listed = (await api.get(METRICS)).json["resources"]
    assert [(each["name"], each["verbs"]) for each in listed] == [
        ("nodes", ["get", "list"]),
        ("pods", ["get", "list"]),
    ]
    assert (await api.get("/openapi/v2")).status == 200
