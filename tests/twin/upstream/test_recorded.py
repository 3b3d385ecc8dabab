"""Podling answers the cases of upstream's tests as kube-apiserver has answered them."""

import asyncio
import re
from contextlib import nullcontext
from dataclasses import replace
from functools import cache
from urllib.parse import urlencode

import msgspec
import pytest

from podling.aiokit.system.ids import random_uuid
from podling.controlplane.apiserver.frontends.inprocess_transport import InProcessTransport
from podling.controlplane.apiserver.storage.interface import TooLarge
from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.kube.kinds import EVENT
from podling.kube.versions import Version
from podling.tools.simulate.api_server import ADMIN, STANDALONE, MemoryApiServer
from tests.controlplane.apiserver.admission.dynamic.hooks import running_hooks
from tests.lean_api import LeanApiServer
from tests.twin.sides import unequal
from tests.twin.upstream import notation, outcomes
from tests.twin.upstream.excuses import is_excused
from tests.twin.upstream.player import Player

LIKE_THE_REAL_ONE = replace(
    STANDALONE,
    service_range="127.9.0.0/18",
    kubernetes=Version(34),
    storage_classes=False,
    disabled_plugins=frozenset({"ServiceAccount", "TaintNodesByCondition"}),
)
QUICK_STEPS = 16
"""The most steps of a title, with all its variants, that the first tier plays."""
COSTLY = re.compile(r"^(mutate|validate|policy|pick) |convert:|<<|x-kubernetes-validations")
"""Matches the steps that need TLS, CEL, a whole OpenAPI document or a large body."""


def marks(cases):
    steps = [step for case in cases for step in case.steps]
    is_slow = len(steps) > QUICK_STEPS or any(map(COSTLY.search, steps))
    return [pytest.mark.ci] if is_slow else []


TITLES = [
    pytest.param(topic, cases, id=f"{topic}: {title}", marks=marks(cases))
    for topic in notation.TOPICS
    for title, cases in notation.read(topic).items()
]
recorded = cache(outcomes.load)


class LimitedStorage(MemoryStorage):
    """Has the size limit of etcd and of Podling's store."""

    async def put_all(self, puts, guard=None):
        if sum(len(put.value) for put in puts) > 1536 * 1024:
            raise TooLarge("etcdserver: request is too large")
        return await super().put_all(puts, guard)


class OwnServer:
    poll_seconds = 0

    def __init__(self, steps):
        self._now = 1_800_000_000.0
        needs_roles = any("Impersonate-User" in step for step in steps)
        server = MemoryApiServer if needs_roles else LeanApiServer
        config = LIKE_THE_REAL_ONE
        if any("mutations:" in step for step in steps):
            # The recorded version has these policies as a beta, which Podling does not serve.
            config = replace(config, kubernetes=Version(36))
        self.api = server(lambda: self._now, random_uuid, config, storage=LimitedStorage())
        self.transport = InProcessTransport(self._handle, ADMIN)
        self.kinds = {"events": EVENT}
        for resource in self.api.core.catalogue:
            self.kinds.setdefault(resource.kind.plural, resource.kind)

    async def _handle(self, request):
        """A caller without an address would get the newest version."""
        as_by_http = {"source": "127.0.0.1", "raw_query": urlencode(request.query)}
        request = msgspec.structs.replace(request, **as_by_http)
        return await self.api.core.handler.handle(request)

    async def pass_a_second(self, reconfigured):
        self._now += 1
        # The server's own controllers need no time, only turns of the loop.
        for _ in range(100 if reconfigured else 5):
            await asyncio.sleep(0)


@pytest.mark.parametrize(("topic", "cases"), TITLES)
async def test_the_answers_are_those_of_kubernetes(topic, cases, tmp_path_factory):
    steps = [step for case in cases for step in case.steps]
    server = OwnServer(steps)
    has_webhooks = any(re.match("mutate|validate|define .*convert:", step) for step in steps)
    webhooks = running_hooks(tmp_path_factory.mktemp("hooks")) if has_webhooks else nullcontext()
    report = []
    async with webhooks as hooks, server.api:
        for case in cases:
            ours = await Player(server, hooks, case).play()
            assert case.id in recorded(topic), "run python -m tests.twin.upstream.record"
            if lines := list(differences(case, recorded(topic)[case.id], ours)):
                report += [f"== {case.title}: {case.variant}", *lines]
        await server.transport.close()
    if report:
        pytest.fail("\n".join(["STEP -> PATH: KUBERNETES / PODLING", *report]), pytrace=False)


def differences(case, real_outcomes, our_outcomes):
    for step, real, ours in zip(case.steps, real_outcomes, our_outcomes, strict=True):
        if real["code"] == ours["code"]:
            lines = [f"{path}: {one!r} / {other!r}" for path, one, other in unequal(real, ours)]
        else:
            lines = [f"code: {verdict(real)} / {verdict(ours)}"]
        for line in lines:
            if not is_excused(f"{step} -> {line}"):
                yield f"{step[:90]} -> {line}"


def verdict(outcome):
    return f"{outcome['code']} {outcome['body'] if outcome['code'] >= 400 else 'accepted'}"
