#!/usr/bin/env python3
"""Measure the CPU time of a write with admission policies and with a webhook.

    KUBERNETES_PROGRAMS=DIRECTORY benchmarks/admission.py [--rounds 3] [--writes 600]

Each write creates a Deployment with two containers, on a one-replica cluster and on a real
kube-apiserver with etcd, both from DIRECTORY. The servers take turns in every round. The times
include the stores, but neither idle time nor the webhook, which runs in this process. Without the
variable, only Podling is measured.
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
from api import CLIENTS, Target, ours, rested, timed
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
CASES = {"plain": "neither", "policies": f"{2 * len(RULES)} policies", "webhook": "one webhook"}
"""The description of each case, by the namespace to which it is limited."""


def creation(namespace: str, name: str) -> Request:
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


def configuration(webhooks: hooks.Hooks) -> Iterator[Request]:
    def within(namespace: str) -> dict[str, Any]:
        return {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}}}

    for name in CASES:
        yield post("/api/v1/namespaces", {"metadata": {"name": name}})
    created = hooks.rule("deployments", operations="CREATE", group="apps", version="v1")
    variables = [{"name": "containers", "expression": CONTAINERS}]
    for number, rule in enumerate(RULES * 2):
        spec = {"validations": hooks.checks(rule), "variables": variables}
        policy = hooks.policy(created, name=f"policy-{number}", **spec)
        policy["spec"]["matchConstraints"] |= within("policies")
        yield from (post(*each) for each in hooks.bound(policy))
    webhook = webhooks.webhook(hooks.ALLOWED, created, **within("webhook"))
    body = {"metadata": {"name": "webhook"}, "webhooks": [webhook]}
    yield post(f"{hooks.GROUP}/validatingwebhookconfigurations", body)


async def measure(target: Target, namespace: str, number: int, writes: int) -> float:
    """Return the CPU seconds of one write."""
    connections = await http_load.connect(target.endpoints, CLIENTS)
    requests = [creation(namespace, f"round-{number}-{each}") for each in range(writes)]
    result = await timed(target, writes, http_load.send_all(connections, requests))
    for each in connections:
        each.close()
    return result.cpu


async def run(targets: Sequence[Target], folder: Path, options: argparse.Namespace) -> None:
    times: dict[str, list[list[float]]] = {case: [[] for _ in targets] for case in CASES}
    async with hooks.running_hooks(folder) as webhooks:
        for target in targets:
            connections = await http_load.connect(target.endpoints, 1)
            await http_load.send_all(connections, list(configuration(webhooks)))
        await asyncio.sleep(2)  # kube-apiserver compiles new policies once a second.
        targets = [await rested(target) for target in targets]
        for number in range(options.rounds + 1):
            for case, lists in times.items():
                for target, found in zip(targets, lists, strict=True):
                    found.append(await measure(target, case, number, options.writes))
                    assert len(webhooks.seen) == options.writes * (case == "webhook")
                    webhooks.seen.clear()
                    webhooks.http.clear()
    for case, lists in times.items():
        warm = [found[1:] for found in lists]
        line = f"{CASES[case]:<14}"
        for target, found in zip(targets, warm, strict=True):
            line += f"{target.name} {statistics.median(found) * 1e6:6.0f} us   "
        if len(warm) > 1:
            ratio = statistics.median(a / b for a, b in zip(*warm, strict=True))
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
        own = ours(stack.enter_context(fresh_cluster(1, nodes=0, controllers="-deployment,*")))[0]
        targets = [Target("Podling", own.endpoints, own.pids, "", "")]
        if referee.PROGRAMS:
            (folder / "referee").mkdir()
            real = stack.enter_context(referee.running_referee(folder / "referee"))
            endpoint = Endpoint(real.host, real.port, real.context)
            targets.append(Target("kube-apiserver", [endpoint], real.pids, "", ""))
        uvloop.run(run(targets, folder, options))


if __name__ == "__main__":
    main()
