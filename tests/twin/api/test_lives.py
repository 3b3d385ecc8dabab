"""Seeded random sequences of writes give the same responses and watch events on kube-apiserver.

`--new-examples` chooses other seeds. What this finds belongs in a test that needs no referee.
"""

import os
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from random import Random

import pytest

from podling.kube import kinds
from tests.controlplane.apiserver.custom_resources import widgets
from tests.controlplane.apiserver.custom_resources.webhook import running_webhook
from tests.controlplane.apiserver.smallest import smallest
from tests.twin import sides
from tests.twin.api.built_in_steps import KINDS, BuiltInSteps
from tests.twin.api.custom_steps import CustomSteps
from tests.twin.api.pair import Pair
from tests.twin.api.responses import APPLY

pytestmark = [pytest.mark.ci_root, *sides.MARKS]


@pytest.fixture(scope="module")
def kubeconfigs() -> Iterator[tuple[Path, Path]]:
    with (
        sides.real_cluster(controllers=False) as real,
        sides.podling_cluster(controllers=False) as ours,
    ):
        yield real, ours


@pytest.fixture
async def pair(kubeconfigs: tuple[Path, Path]) -> AsyncIterator[Pair]:
    async with sides.connected(kubeconfigs[0]) as real, sides.connected(kubeconfigs[1]) as ours:
        await sides.unset_default_classes(ours)
        both = Pair((real, ours))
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
        for seed in range(first_seed, first_seed + (8 if sides.EVERYTHING else 1)):
            pair.history = [f"seed {seed}"]
            config = webhook.client_config if strategy == "Webhook" else None
            kind = widgets.Widgets(config, f"{strategy.lower()}{seed}s")
            await CustomSteps(pair, kind, "a", Random(seed)).run(60)


async def test_the_lives_of_built_in_objects(pair: Pair, first_seed: int) -> None:
    for seed, kind in enumerate(KINDS * 2 if sides.EVERYTHING else KINDS[::4], first_seed):
        pair.history = [f"seed {seed}"]
        await BuiltInSteps(pair, kind, f"life{seed}", Random(seed)).run(20)


@pytest.mark.parametrize("second", ["a", "b"], ids=["same manager", "other manager"])
async def test_an_autoscaler_is_applied_in_both_versions(pair: Pair, second: str) -> None:
    body = smallest(kinds.HORIZONTAL_POD_AUTOSCALER, f"by-{second}")
    url = f"namespaces/default/horizontalpodautoscalers/by-{second}?fieldManager="
    first = body | {"apiVersion": "autoscaling/v1"}
    first["spec"] = body["spec"] | {"targetCPUUtilizationPercentage": 50}
    await pair.send("PATCH", f"/apis/autoscaling/v1/{url}a", first, APPLY)
    await pair.send("PATCH", f"/apis/autoscaling/v2/{url}{second}", body, APPLY)


async def test_an_apply_needs_a_name_only_to_create(pair: Pair) -> None:
    url = kinds.CONFIG_MAP.path("default", "applied") + "?fieldManager=a"
    for metadata in ({}, {"name": "applied"}, {}, {"name": ""}):
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": "b"}}
        await pair.send("PATCH", url, body, APPLY)
