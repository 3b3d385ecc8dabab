"""RBAC, impersonation and the Node authorizer decide as kube-apiserver does.

Each seed replaces the objects of the one before, so a permission that outlasts them shows too.
"""

import asyncio
import contextlib
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

import aiohttp
import pytest

from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import allow
from podling.controlplane.apiserver.authorization.rbac import GROUP
from podling.kube.client import kubeconfig
from podling.kube.client.client import MERGE_PATCH
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.authorization.rbac_objects import binding, role
from tests.twin import sides
from tests.twin.api import permissions
from tests.twin.api.permissions import ACCOUNTS, AUTHENTICATION, NAMESPACES
from tests.waiting import until

pytestmark = [pytest.mark.ci_root, *sides.MARKS]

SEEDS = range(40 if sides.EVERYTHING else 3)
REVIEWS = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
PROXY_BINDINGS = ("podling:node-proxier", "podling:traffic-proxy")
"""Podling's nodes are also its proxies. These bindings would hide the Node authorizer's denials."""
NEWER_NODE_GROUPS = tuple(
    (True, {"userInfo": {"username": "system:node:a", "groups": [*more, "system:authenticated"]}})
    for more in ([], ["system:nodes"])
)
"""A difference of versions: the verb `*` grants the constrained impersonation of 1.36, which gives
a node its group. Podling has that in every version.
"""


class Question(NamedTuple):
    """A request by a service account."""

    topic: str
    url: str
    body: Object | None
    account: tuple[str, str] = ACCOUNTS[0]
    headers: Sequence[tuple[str, str]] = ()


class Server:
    """One side, with a token for each account."""

    def __init__(self, side: sides.Side, session: aiohttp.ClientSession) -> None:
        self._side = side
        self._session = session
        self._tokens: dict[tuple[str, str], str] = {}
        self._paths: list[str] = []

    async def create_accounts(self) -> None:
        for name in NAMESPACES:
            await self._side.create({"kind": "Namespace", "metadata": {"name": name}})
        for namespace, name in ACCOUNTS:
            path = self._side.path("ServiceAccount", namespace)
            await self._side.must("POST", path, {"metadata": {"name": name}})
            issued = await self._side.must("POST", f"{path}/{name}/token", {"spec": {}})
            self._tokens[namespace, name] = issued["status"]["token"]
        asking = allow("create", "*", "subjectaccessreviews roles clusterroles rolebindings")
        await self._side.create(role("ask", asking))
        await self._side.create(binding("ask", "ClusterRole/ask", "Group/system:serviceaccounts"))

    async def replace_objects(self, objects: list[Object]) -> None:
        while self._paths:
            path = self._paths.pop()
            await self._side.must("DELETE", path, {"gracePeriodSeconds": 0})
            if "/persistentvolumes/" in path:
                await self._side.ask("PATCH", path, {"metadata": {"finalizers": None}}, MERGE_PATCH)
        for obj in objects:
            await self._side.create(obj, meta.namespace(obj))
            self._paths.append(self._side.path(obj["kind"], meta.namespace(obj), meta.name(obj)))

    async def allows(self, spec: Object) -> bool:
        return (await self._side.must("POST", REVIEWS, {"spec": spec}))["status"]["allowed"]

    async def decide(self, question: Question) -> tuple[bool, Any]:
        """Return whether it is allowed, and the resulting user or else the status code."""
        headers = [("Authorization", f"Bearer {self._tokens[question.account]}"), *question.headers]
        send = self._session.post if question.body else self._session.get
        async with send(question.url, json=question.body, headers=headers) as response:
            answer = await response.json()
        if question.url == REVIEWS:
            return answer["status"]["allowed"], response.status
        if answer["kind"] == "SelfSubjectReview":
            return True, answer["status"]
        if question.headers:
            return "cannot impersonate" not in answer.get("message", ""), response.status
        return response.ok, response.status


@contextlib.asynccontextmanager
async def server(path: Path) -> AsyncIterator[Server]:
    # The administrator's certificate would count instead of a token, so this client has none.
    config = replace(kubeconfig.load(path), certificate=b"")
    connector = aiohttp.TCPConnector(ssl=config.ssl_context(), limit=8)
    async with (
        aiohttp.ClientSession(config.server, connector=connector) as session,
        sides.connected(path) as side,
    ):
        for name in PROXY_BINDINGS:
            await side.ask("DELETE", side.path("ClusterRoleBinding", name=name))
        made = Server(side, session)
        await made.create_accounts()
        yield made


def markers(name: str) -> tuple[list[Object], list[Object]]:
    """Return a last object of each kind, and the reviews that pass once a server knows them."""
    claim = {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": name}}]}
    objects = [
        role(name, allow("get", "core", "wide")),
        role(name, allow("get", "core", "local"), namespace="east"),
        binding(name, f"ClusterRole/{name}", f"User/system:node:{name}"),
        binding(name, f"Role/{name}", f"User/system:node:{name}", namespace="east"),
        permissions.bound_pod("east", name, name, claim),
        permissions.volume(name, {"namespace": "east", "name": name}, {}),
        *permissions.attachment_and_slice(name, name),
    ]
    granted = [
        ("", "wide", ""),
        ("", "local", "east"),
        ("", "persistentvolumes", ""),
        ("storage.k8s.io", "volumeattachments", ""),
        ("resource.k8s.io", "resourceslices", ""),
    ]
    who = permissions.kubelet(name)
    return objects, [who | permissions.attributes("get", *each, name) for each in granted]


def questions(rng: Random) -> Iterator[Question]:
    for spec in permissions.node_reviews(rng):
        yield Question("Node", REVIEWS, {"spec": spec})
    for _ in range(500):
        yield Question("RBAC", REVIEWS, {"spec": permissions.user_review(rng)})
    requests = [(f"/api/v1/namespaces/{each}/secrets", None) for each in NAMESPACES]
    requests += [(f"/apis/{AUTHENTICATION}/v1/selfsubjectreviews", {"metadata": {}})] * 2
    for _ in range(300):
        headers = permissions.impersonation_headers(rng)
        yield Question("impersonation", *rng.choice(requests), rng.choice(ACCOUNTS), headers)
    for _ in range(50):
        namespace = rng.choice(NAMESPACES)
        granted = f"{rng.choice(('Role', 'ClusterRole'))}/{rng.choice(permissions.NAMES)}"
        for obj in (
            role("new", permissions.path_rule(rng)),
            role("new", permissions.resource_rule(rng, most=1), namespace=namespace),
            binding("new", granted, "User/a", namespace=namespace),
        ):
            scope = f"namespaces/{namespace}/" if meta.namespace(obj) else ""
            url = f"/apis/{GROUP}/v1/{scope}{obj['kind'].lower()}s?dryRun=All"
            yield Question("escalation", url, obj, rng.choice(ACCOUNTS))


async def decisions(side: Server, seed: int) -> list[tuple[Question, tuple[bool, Any]]]:
    rng = Random(seed)
    last, reviews = markers(f"last-{seed}")
    objects = [*permissions.roles_and_bindings(rng), *permissions.objects_of_nodes(rng), *last]
    await side.replace_objects(objects)
    for spec in reviews:
        await until(partial(side.allows, spec), f"{spec} is allowed", seconds=60, pause=0.05)
    asked = list(questions(rng))
    return list(zip(asked, await asyncio.gather(*map(side.decide, asked)), strict=True))


@pytest.mark.release
async def test_decisions_agree_with_kube_apiserver() -> None:
    counts: Counter[tuple[str, bool]] = Counter()
    differences = []
    with sides.real_cluster(False) as first, sides.podling_cluster(False) as second:
        async with server(first) as real, server(second) as ours:
            for seed in SEEDS:
                both = await asyncio.gather(decisions(real, seed), decisions(ours, seed))
                for (question, expected), (_, actual) in zip(*both, strict=True):
                    counts[question.topic, expected[0]] += 1
                    if actual != expected and (expected, actual) != NEWER_NODE_GROUPS:
                        differences.append(f"seed {seed}: {question}: {actual}, not {expected}")
    print(f"{counts.total()} decisions, by topic and by whether they allow: {dict(counts)}")
    assert not differences, "\n".join([f"{len(differences)} differ:", *differences[:10]])
    assert min(counts[topic, allowed] for topic, _ in counts for allowed in (True, False)) >= 80
