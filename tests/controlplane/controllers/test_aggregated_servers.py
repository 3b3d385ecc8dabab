"""Controllers and aggregated API servers: metrics adapters, and servers that are down."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from random import Random
from typing import Any

import pytest

from podling.kube import kinds
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import conditions, meta
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.aggregation.extension import GROUP, ROOT, Extension, until_reason
from tests.controlplane.apiserver.api import running_api
from tests.controlplane.controllers.autoscaling.objects import FAST, autoscaler, deployment
from tests.controlplane.controllers.world import API, World, controlling
from tests.waiting import until

CUSTOM, EXTERNAL = "custom.metrics.k8s.io", "external.metrics.k8s.io"
METRIC = {"name": "load", "selector": {"matchLabels": {"verb": "get"}}}
DESCRIBED = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}


@asynccontextmanager
async def beside(extension: Extension) -> AsyncIterator[World]:
    config = replace(API, front_proxy=extension.identity)
    async with (
        extension.serving(),
        running_api(config=config) as api,
        controlling(api.core, FAST) as world,
    ):
        await extension.expose(world.client)
        yield world


async def scaled_by(world: World, kind: str, target: Object, **source: Any) -> None:
    spec = autoscaler("web")["spec"] | {"maxReplicas": 10}
    spec["metrics"] = [{"type": kind, kind.lower(): {"metric": METRIC, "target": target, **source}}]
    await world.make(kinds.HORIZONTAL_POD_AUTOSCALER, {"metadata": {"name": "web"}, "spec": spec})


async def first_rescale(world: World) -> str:
    events = sorted(await world.list(kinds.EVENT), key=lambda one: int(meta.resource_version(one)))
    return next((one["message"] for one in events if one["reason"] == "SuccessfulRescale"), "")


@pytest.mark.parametrize(
    ("kind", "path", "target", "values", "expected"),
    [
        (
            "Pods",
            f"{CUSTOM}/v1beta2/namespaces/default/pods/*",
            "averageValue",
            ["2500m"],
            "3; reason: pods metric load",
        ),
        pytest.param(
            "Object",
            f"{CUSTOM}/v1beta1/namespaces/default/deployments.apps/web",
            "value",
            ["4"],
            "4; reason: Deployment metric load",
            marks=pytest.mark.release,
        ),
        (
            "External",
            f"{EXTERNAL}/v1beta1/namespaces/default",
            "averageValue",
            ["1", "500m"],
            "2; reason: external metric load(verb=get)",
        ),
    ],
)
async def test_an_autoscaler_follows_the_metrics_of_an_adapter(
    tmp_path: Path, kind: str, path: str, target: str, values: list[str], expected: str
) -> None:
    extension = Extension(tmp_path)
    async with beside(extension) as world:
        await extension.register(world.client, *path.split("/")[:2])
        world.run_pods()
        await world.make(kinds.DEPLOYMENT, deployment())
        await world.until_counts("web", readyReplicas=1)
        (pod,) = await world.list(kinds.POD)
        items = [{"describedObject": {"name": meta.name(pod)}, "value": each} for each in values]
        extension.answers[f"/apis/{path}/load"] = {"items": items}
        source = {"describedObject": DESCRIBED} if kind == "Object" else {}
        type_ = target[0].upper() + target[1:]
        await scaled_by(world, kind, {"type": type_, target: "1"}, **source)
        assert await until(lambda: first_rescale(world)) == f"New size: {expected} above target"
        assert "verb=get" in extension.last(f"/apis/{path}/load").query.values()


@pytest.mark.ci_root
async def test_an_autoscaler_scales_to_zero_and_back(tmp_path: Path) -> None:
    extension, path = Extension(tmp_path), f"/apis/{EXTERNAL}/v1beta1/namespaces/default/load"
    async with beside(extension) as world:
        await extension.register(world.client, EXTERNAL, "v1beta1")
        await world.make(kinds.DEPLOYMENT, deployment())
        await scaled_by(world, "External", {"type": "AverageValue", "averageValue": "1"})
        await world.patch(kinds.HORIZONTAL_POD_AUTOSCALER, "web", {"spec": {"minReplicas": 0}})
        for load in (1, 0, 2):
            extension.answers[path] = {"items": [{"value": str(load)}]}
            await world.until_counts("web", replicas=load)


@pytest.mark.parametrize("answer", [[], {"items": [1]}, {"items": [{"metadata": 1}]}])
async def test_an_informer_survives_a_server_that_lists_garbage(
    tmp_path: Path, answer: Any, caplog: pytest.LogCaptureFixture
) -> None:
    async def has_failed() -> bool:
        return bool(deaths) or "flunders" in caplog.text

    extension, deaths = Extension(tmp_path), []
    extension.answers[f"{ROOT}/flunders"] = answer
    async with beside(extension) as world:
        await extension.register(world.client)
        informers = InformerFactory(
            world.client, Random(1), on_death=lambda *why: deaths.append(why)
        )
        informers.informer(kinds.Kind(GROUP, "v1", "Flunder", "flunders", namespaced=True))
        await informers.start()
        await until(has_failed)
        await informers.stop()
    assert not deaths


async def test_a_namespace_is_emptied_but_stays_while_a_server_is_down(tmp_path: Path) -> None:
    async def failure() -> str:
        namespace = await world.get(kinds.NAMESPACE, "team")
        found = conditions.of(namespace, "NamespaceDeletionDiscoveryFailure") or {}
        return found["message"] if found.get("status") == "True" else ""

    extension = Extension(tmp_path)
    async with beside(extension) as world:
        absent = extension.api_service(service={"name": "absent", "namespace": "default"})
        await world.make(kinds.API_SERVICE, absent)
        await until_reason(world.client, "ServiceNotFound")
        await world.make(kinds.NAMESPACE, {"metadata": {"name": "team"}})
        await world.make(kinds.SECRET, {"metadata": {"name": "a"}}, namespace="team")
        await world.client.delete(kinds.NAMESPACE, "team")
        assert f"{GROUP}/v1: stale GroupVersion discovery" in await until(failure)
        assert await world.gone(kinds.SECRET, "a", "team")
        await world.client.delete(kinds.API_SERVICE, f"v1.{GROUP}")
        await world.patch(kinds.NAMESPACE, "team", {"metadata": {"labels": {"look": "again"}}})
        await until(lambda: world.gone(kinds.NAMESPACE, "team"))
