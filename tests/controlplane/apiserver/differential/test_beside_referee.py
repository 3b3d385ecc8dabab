"""Seeded random sequences of writes give the same responses and watch events on kube-apiserver.

`--new-examples` chooses other seeds. What this finds belongs in a test that needs no referee.
"""

import os
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from random import Random

import aiohttp
import pytest

from tests import referee
from tests.controlplane.apiserver.api import Api
from tests.controlplane.apiserver.custom_resources import widgets
from tests.controlplane.apiserver.custom_resources.webhook import running_webhook
from tests.controlplane.apiserver.differential.built_in_steps import KINDS, BuiltInSteps
from tests.controlplane.apiserver.differential.custom_steps import CustomSteps
from tests.controlplane.apiserver.differential.pair import Pair

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not referee.PROGRAMS, reason=f"${referee.VARIABLE} is not set"),
]

FLAGS = (
    "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition",
    "--default-not-ready-toleration-seconds=5",
    "--default-unreachable-toleration-seconds=5",
)


@pytest.fixture(scope="module")
def real(tmp_path_factory: pytest.TempPathFactory) -> Iterator[referee.Referee]:
    with referee.running_referee(tmp_path_factory.mktemp("referee"), *FLAGS) as running:
        yield running


@pytest.fixture
async def pair(real: referee.Referee, api: Api) -> AsyncIterator[Pair]:
    connector = aiohttp.TCPConnector(ssl=real.context)
    async with aiohttp.ClientSession(f"https://{real.host}:{real.port}", connector=connector) as s:
        both = Pair(s, api)
        yield both
        await both.unwatch()


@pytest.fixture
def first_seed(request: pytest.FixtureRequest) -> int:
    return int.from_bytes(os.urandom(3)) if request.config.getoption("--new-examples") else 0


@pytest.mark.parametrize("strategy", ["Webhook", "None"])
async def test_custom_resources_in_several_versions(
    pair: Pair, tmp_path: Path, first_seed: int, strategy: str
) -> None:
    async with running_webhook(tmp_path, convert=widgets.convert) as webhook:
        for seed in range(first_seed, first_seed + 8):
            pair.history = [f"seed {seed}"]
            config = webhook.client_config if strategy == "Webhook" else None
            kind = widgets.Widgets(config, f"{strategy.lower()}{seed}s")
            await CustomSteps(pair, kind, "a", Random(seed)).run(60)


async def test_the_lives_of_built_in_objects(pair: Pair, first_seed: int) -> None:
    for seed, kind in enumerate(KINDS * 2, first_seed):
        pair.history = [f"seed {seed}"]
        await BuiltInSteps(pair, kind, f"life{seed}", Random(seed)).run(20)
