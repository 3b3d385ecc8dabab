#!/usr/bin/env python3
"""Benchmark the CPU time of tracking `managedFields`, which every write of every object pays.

    benchmarks/managed_fields.py [--rounds 200] [--calls 25]

The pod is as large as a typical Deployment's pod and has the usual entries: a controller created
it, the scheduler bound it, and a kubelet wrote its status.
"""

import argparse
import copy
import time
from collections.abc import Callable
from typing import Any

import orjson
from measuring import Goal, report

from podling.kube import schema_table
from podling.kube.patches import managed_fields
from podling.kube.patches.granular import Schema

POD = Schema("io.k8s.api.core.v1.Pod", schema_table.find)
CONDITIONS = (
    "PodReadyToStartContainers",
    "Initialized",
    "Ready",
    "ContainersReady",
    "PodScheduled",
)
NOW, LATER = "2026-01-01T00:00:00Z", "2026-01-01T00:00:01Z"


def pod() -> dict[str, Any]:
    """Return a pod as a ReplicaSet creates it, including defaults."""
    mount = {"name": "token", "mountPath": "/var/run/secrets/token", "readOnly": True}
    container = {
        "name": "web",
        "image": "registry.example.com/shop/web:1.27.3",
        "command": ["web", "--listen=:8080", "--log-level=info"],
        "ports": [{"name": "http", "containerPort": 8080, "protocol": "TCP"}],
        "env": [{"name": f"SETTING_{index}", "value": str(index)} for index in range(4)],
        "resources": {"requests": {"cpu": "100m", "memory": "64Mi"}},
        "volumeMounts": [mount],
        "terminationMessagePath": "/dev/termination-log",
        "terminationMessagePolicy": "File",
        "imagePullPolicy": "IfNotPresent",
    }
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-5d4f", "uid": "1-2-3"}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": "web-5d4f-x7k2p",
            "namespace": "shop",
            "labels": {"app": "web", "pod-template-hash": "5d4f"},
            "ownerReferences": [{**owner, "controller": True, "blockOwnerDeletion": True}],
        },
        "spec": {
            "containers": [container],
            "restartPolicy": "Always",
            "terminationGracePeriodSeconds": 30,
            "dnsPolicy": "ClusterFirst",
            "serviceAccountName": "default",
            "securityContext": {},
            "schedulerName": "default-scheduler",
            "tolerations": [{"key": "node.kubernetes.io/not-ready", "operator": "Exists"}],
            "volumes": [{"name": "token", "emptyDir": {}}],
            "enableServiceLinks": True,
        },
        "status": {"phase": "Pending", "qosClass": "Burstable"},
    }


def with_status(obj: dict[str, Any], ready: bool, at: str) -> dict[str, Any]:
    """Return a copy of the pod with a new status, as a kubelet would write it."""
    obj = orjson.loads(orjson.dumps(obj))
    state = {"running": {"startedAt": NOW}} if ready else {"waiting": {"reason": "Starting"}}
    obj["status"] = {
        "phase": "Running" if ready else "Pending",
        "qosClass": "Burstable",
        "hostIP": "10.0.0.1",
        "podIP": "10.1.0.7",
        "podIPs": [{"ip": "10.1.0.7"}],
        "startTime": NOW,
        "conditions": [
            {"type": name, "status": str(ready), "lastTransitionTime": at} for name in CONDITIONS
        ],
        "containerStatuses": [{"name": "web", "ready": ready, "restartCount": 0, "state": state}],
    }
    return obj


def measure(what: str, call: Callable[[], Any], options: argparse.Namespace, goal: float) -> None:
    times = []
    for _ in range(options.rounds):
        began = time.process_time()
        for _ in range(options.calls):
            call()
        times.append((time.process_time() - began) / options.calls * 1e6)
    report(what, times, "us", Goal(goal, "us"))


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=200)
    parser.add_argument("--calls", type=int, default=25)
    options = parser.parse_args()
    update, apply = managed_fields.update, managed_fields.apply
    new = pod()
    created = update(None, new, POD, "controllers", NOW)
    live = created
    for ready in (False, True):
        live = update(live, with_status(live, ready, NOW), POD, "kubelet", NOW, "status")
    waiting = with_status(live, False, LATER)
    same = orjson.loads(orjson.dumps(live))
    labelled = copy.deepcopy(live)
    labelled["metadata"]["labels"]["tier"] = "front"
    applied = apply(None, new, POD, "helm", NOW)
    print(f"the pod: {len(orjson.dumps(live))} bytes with its managedFields")
    measure(
        "status written",
        lambda: update(live, waiting, POD, "kubelet", NOW, "status"),
        options,
        60,
    )
    measure(
        "nothing changed", lambda: update(live, same, POD, "kubelet", NOW, "status"), options, 20
    )
    measure("a label added", lambda: update(live, labelled, POD, "kubectl", NOW), options, 60)
    measure("created", lambda: update(None, new, POD, "controllers", NOW), options, 100)
    measure("applied again", lambda: apply(applied, new, POD, "helm", LATER), options, 1000)


if __name__ == "__main__":
    main()
