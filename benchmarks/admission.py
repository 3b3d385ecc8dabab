#!/usr/bin/env python3
"""Measure the CPU time of a write with admission policies and with a webhook.

    KUBERNETES_PROGRAMS=DIRECTORY benchmarks/admission.py [--rounds 3] [--writes 600]

Each write creates a 1 KB ConfigMap or a Deployment with two containers, on a one-replica cluster
and on a real kube-apiserver with etcd from DIRECTORY. The servers take turns in every round. The
times include the stores, but neither idle time nor the webhook, which runs in this process. Without
the variable, only Podling is measured.
"""

import argparse
import asyncio
import contextlib
import statistics
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).parents[1]))

import http_load
import orjson
import uvloop
from api import CLIENTS, DATA, Target, ours, rested, timed
from http_load import Endpoint, Request
from measuring import fresh_cluster

from tests import referee
from tests.controlplane.apiserver.admission.dynamic import hooks

GOAL = 0.5
"""The most CPU time that a write may take, relative to kube-apiserver."""
CONTAINERS = "object.spec.template.spec.containers"
RULES = (
    "object.spec.replicas <= 100",
    "has(object.metadata.labels) && 'team' in object.metadata.labels",
    "object.metadata.name.matches('^[a-z][-a-z0-9]*$')",
    "!request.userInfo.username.startsWith('system:anonymous')",
    "!object.spec.template.spec.?hostNetwork.orValue(false)",
    "variables.containers.all(c, !c.image.endsWith(':latest'))",
    "variables.containers.all(c, c.image.startsWith('registry.example.com/'))",
    "variables.containers.all(c, !c.?securityContext.privileged.orValue(false))",
    "variables.containers.all(c, has(c.resources.limits) && has(c.resources.limits.memory))",
    "variables.containers.all(c, !has(c.env) || c.env.all(e, !e.name.contains('PASSWORD')))",
)
"""What clusters commonly require. Each rule is the expression of two policies."""
CASES = {
    "plain": ("neither", ("configmaps", "deployments")),
    "policies": (f"{2 * len(RULES)} policies", ("deployments",)),
    "webhook": ("one webhook", ("configmaps", "deployments")),
}
"""The description of each case and the resources that it creates, by its namespace."""


def creation(resource: str, namespace: str, name: str) -> Request:
    if resource == "configmaps":
        metadata = {"name": name, "labels": {"team": "web"}}
        return post(
            f"/api/v1/namespaces/{namespace}/configmaps", {"metadata": metadata, "data": DATA}
        )
    container = {
        "image": "registry.example.com/app:1",
        "env": [{"name": f"SETTING_{number}", "value": "on"} for number in range(5)],
        "resources": {"limits": {"memory": "64Mi"}},
    }
    obj = hooks.deployment(name, replicas=0)
    obj["metadata"]["labels"] = {"team": "web"}
    obj["spec"]["template"]["spec"]["containers"] = [{"name": each, **container} for each in "ab"]
    return post(f"/apis/apps/v1/namespaces/{namespace}/deployments", obj)


def post(path: str, obj: Any) -> Request:
    return Request("POST", path, orjson.dumps(obj))


def configuration(case: str, webhooks: hooks.Hooks) -> Iterator[tuple[str, Any]]:
    """Yield the collections and bodies of the policies or webhooks of a case."""
    created = hooks.rule("deployments", operations="CREATE", group="apps", version="v1")
    name = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["kube-system"]}
    selector = {"namespaceSelector": {"matchExpressions": [name]}}
    if case == "policies":
        variables = [{"name": "containers", "expression": CONTAINERS}]
        for number, rule in enumerate(RULES * 2):
            spec = {"validations": hooks.checks(rule), "variables": variables}
            policy = hooks.policy(created, name=f"policy-{number}", **spec)
            yield from hooks.bound(policy, matchResources=selector)
    if case == "webhook":
        webhook = webhooks.webhook(hooks.ALLOWED, created, hooks.rule("configmaps"), **selector)
        body = {"metadata": {"name": "webhook"}, "webhooks": [webhook]}
        yield f"{hooks.GROUP}/validatingwebhookconfigurations", body


async def send(targets: Sequence[Target], requests: Sequence[Request]) -> None:
    for target in targets:
        (connection,) = await http_load.connect(target.endpoints, 1)
        await http_load.send_all([connection], requests)
        connection.close()


async def measure(target: Target, resource: str, namespace: str, number: int, writes: int) -> float:
    """Return the CPU seconds of one write."""
    connections = await http_load.connect(target.endpoints, CLIENTS)
    requests = [creation(resource, namespace, f"round-{number}-{each}") for each in range(writes)]
    result = await timed(target, writes, http_load.send_all(connections, requests))
    for each in connections:
        each.close()
    return result.cpu


async def run(targets: Sequence[Target], folder: Path, options: argparse.Namespace) -> None:
    async with hooks.running_hooks(folder) as webhooks:
        for case in CASES:
            objects = list(configuration(case, webhooks))
            namespace = post("/api/v1/namespaces", {"metadata": {"name": case}})
            await send(targets, [namespace, *(post(*each) for each in objects)])
            await asyncio.sleep(2)  # kube-apiserver compiles new policies once a second.
            targets = [await rested(target) for target in targets]
            for resource in CASES[case][1]:
                times: list[list[float]] = [[] for _ in targets]
                for number in range(options.rounds + 1):
                    for target, found in zip(targets, times, strict=True):
                        found.append(await measure(target, resource, case, number, options.writes))
                        assert len(webhooks.seen) >= options.writes * (case == "webhook")
                        webhooks.seen.clear()
                # The first round warms the servers.
                show(case, resource, targets, [found[1:] for found in times])
            await send(targets, [Request("DELETE", path) for path in dict(objects)])


def show(case: str, resource: str, targets: Sequence[Target], times: list[list[float]]) -> None:
    line = f"{CASES[case][0]:<13}{resource:<13}"
    for target, found in zip(targets, times, strict=True):
        line += f"{target.name} {statistics.median(found) * 1e6:6.0f} us   "
    if len(times) > 1:
        ratio = statistics.median(a / b for a, b in zip(*times, strict=True))
        line += f"ratio {ratio:.2f}" + f" (goal {GOAL:g})" * (case != "plain")
    print(line)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--writes", type=int, default=600, help="for each case in each round")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        # The real server has no controllers either.
        own = ours(stack.enter_context(fresh_cluster(1, nodes=0, controllers="")))[0]
        targets = [Target("Podling", own.endpoints, own.pids, "", "")]
        if referee.PROGRAMS:
            (folder / "referee").mkdir()
            real = stack.enter_context(referee.running_referee(folder / "referee"))
            endpoint = Endpoint(real.host, real.port, real.context)
            targets.append(Target("kube-apiserver", [endpoint], real.pids, "", ""))
        uvloop.run(run(targets, folder, options))


if __name__ == "__main__":
    main()
