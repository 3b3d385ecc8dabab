#!/usr/bin/env python3
"""Benchmark scheduling on thousands of hollow nodes: one decision, and pod creation to binding.

    benchmarks/scheduler.py [--nodes 5000] [--pods 3000] [--replicas 1]

Pods are created over HTTPS as fast as the API accepts them, and count when a watch shows them
bound. This runs twice: once while the kubelets start the pods on the same cores, and once with the
kubelets paused, because upstream's scheduler_perf has no kubelets.
"""

import argparse
import asyncio
import time
from random import Random

import http_load
import orjson
import uvloop
from measuring import ProcessorTime, fresh_cluster, memory, patient_client, report

from podling.cluster.identity import tls
from podling.cluster.layout import ADMIN
from podling.cluster.state.cluster_file import HOLLOW_NODES
from podling.controlplane.scheduler.batch import Batch
from podling.controlplane.scheduler.decide import Placement
from podling.controlplane.scheduler.node_info import node_facts
from podling.controlplane.scheduler.plugins.pod_topology_spread import HOSTNAME
from podling.controlplane.scheduler.pod_info import pod_info
from podling.controlplane.scheduler.profiles import Listers, default_profile
from podling.controlplane.scheduler.snapshot import Cluster
from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.testing.cluster import TestCluster

CONNECTIONS = 64
DECISIONS = 500
PATIENCE = 300.0

SELECTOR = {"labelSelector": {"matchLabels": {"app": "web"}}}
APART = {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": HOSTNAME, **SELECTOR}]}
WORKLOADS: dict[str, tuple[int, Object]] = {
    "replicas": (1, {}),
    "of 50 workloads in turn": (50, {}),
    "spread over racks": (1, {"topologySpreadConstraints": [{"topologyKey": "rack", **SELECTOR}]}),
    "one for each node": (1, {"affinity": {"podAntiAffinity": APART}}),
}
"""By case: the number of workloads that take turns, and the spec fields of their pods."""


def pod(name: str, labels: dict[str, str], spec: Object) -> Object:
    resources = {"requests": {"cpu": "100m", "memory": "500Mi"}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "labels": {"app": "web", **labels}},
        "spec": {"containers": [{"name": "web", "image": "web:1", "resources": resources}], **spec},
    }


def decisions(nodes: int, workloads: int, spec: Object) -> float:
    """Return the CPU microseconds per scheduling decision, without an API server."""
    cluster, profile = Cluster(), default_profile(Listers())
    for name in map(str, range(nodes)):
        metadata = {"name": name, "labels": {HOSTNAME: name, "rack": name[-1]}}
        status = {"allocatable": {"cpu": "32", "memory": "256Gi", "pods": "110"}}
        cluster.set_node(node_facts({"metadata": metadata, "status": status}))
    pods = [pod_info(pod(f"p{n}", {"of": str(n % workloads)}, spec)) for n in range(DECISIONS)]
    batch, began = Batch(cluster, Random(1)), time.process_time()
    for each in pods:
        if isinstance(verdict := batch.decide(each, profile), Placement):
            cluster.assume(each, verdict.node_name)
    return (time.process_time() - began) / len(pods) * 1e6


async def throughput(cluster: TestCluster, kubelets: str, count: int) -> None:
    context = tls.client_context(cluster.launcher.layout, ADMIN)
    replicas = cluster.launcher.load().replicas
    endpoints = [http_load.Endpoint(each.address, each.api_port, context) for each in replicas]
    connections = await http_load.connect(endpoints, CONNECTIONS)
    pods = (pod(f"{kubelets}-{number}", {"round": kubelets}, {}) for number in range(count))
    requests = [http_load.Request("POST", kinds.POD.path("default"), orjson.dumps(p)) for p in pods]
    used = ProcessorTime(cluster)
    async with asyncio.timeout(PATIENCE):
        bound = matching(cluster, kubelets, "spec.nodeName!=", count)
        await asyncio.gather(bound, http_load.send_all(connections, requests))
        report(f"created and bound, kubelets {kubelets}", [count / used.wall()], "/s")
        used.report(count, "pod")
        if kubelets == "running":
            await matching(cluster, kubelets, "status.phase=Running", count)
            report("the same until they run", [count / used.wall()], "/s")
    for connection in connections:
        connection.close()


async def matching(cluster: TestCluster, round_: str, fields: str, count: int) -> None:
    """Wait until `count` pods of the round match the field selector `fields`."""
    async with (
        patient_client(cluster) as client,
        client.watch(kinds.POD, label_selector=f"round={round_}", field_selector=fields) as events,
    ):
        async for event in events:
            count -= event.type == "ADDED"
            if not count:
                return
    raise ConnectionError(f"the watch ended with {count} pods to go")


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--nodes", type=int, default=5000)
    parser.add_argument("--pods", type=int, default=3000, help="of each round; 0: only decisions")
    parser.add_argument("--replicas", type=int, default=1)
    options = parser.parse_args()
    for name, workload in WORKLOADS.items():
        report(f"a decision, {name}", [decisions(options.nodes, *workload)], "us")
    if not options.pods:
        return
    began = time.perf_counter()
    # With upstream's timings a node may be paused for 50 s.
    shape = {"hollow_nodes": options.nodes, "timings": "upstream"}
    with fresh_cluster(options.replicas, 0, **shape) as cluster:
        report(f"up with {options.nodes} nodes Ready", [time.perf_counter() - began], "s")
        used = ProcessorTime(cluster)
        report("memory of all processes", [sum(memory(pid)[0] for pid in used.pids.values())], "MB")
        report("at rest", [100 * used.wait_until_idle()], "% of a core")
        uvloop.run(throughput(cluster, "running", options.pods))
        used.wait_until_idle()
        cluster.chaos.pause(HOLLOW_NODES)
        uvloop.run(throughput(cluster, "paused", options.pods))


if __name__ == "__main__":
    main()
