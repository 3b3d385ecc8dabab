"""A scheduler on an in-memory API server, and waits for its decisions."""

import itertools
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from random import Random

from podling.controlplane.scheduler.configuration.loading import SchedulerConfig
from podling.controlplane.scheduler.pending import PendingConfig
from podling.controlplane.scheduler.scheduler import Scheduler
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import HttpRequest, HttpResponse
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import conditions
from podling.kube.objects.meta import Object
from podling.tools.simulate.api_server import MemoryApiServer
from tests.waiting import until

CONFIG = SchedulerConfig(pending=PendingConfig(backoff_first=0.02, backoff_cap=0.05))


class Server(MemoryApiServer):
    """One whose bindings can be made to fail, before or after they were carried out."""

    def __init__(self) -> None:
        numbers = itertools.count()
        super().__init__(lambda: 1000.0, lambda: f"id-{next(numbers):05}")
        self.before: list[Exception] = []
        self.after: list[Exception] = []
        self.bindings = 0

    async def request(self, request: HttpRequest, *, timeout: float) -> HttpResponse:
        if not request.path.endswith("/binding"):
            return await super().request(request, timeout=timeout)
        self.bindings += 1
        if self.before:
            raise self.before.pop()
        answer = await super().request(request, timeout=timeout)
        if self.after:
            raise self.after.pop()
        return answer


@asynccontextmanager
async def scheduling_with(
    client: Client, config: SchedulerConfig = CONFIG
) -> AsyncIterator[InformerFactory]:
    rng = Random(1)
    informers = InformerFactory(client, rng)
    events = EventRecorder(client, "default-scheduler", lambda: 1000.0)
    scheduler = Scheduler(config, client, informers, events, rng=rng, wall_clock=lambda: 1000.0)
    components = (informers, events, scheduler)
    for component in components:
        await component.start()
    try:
        yield informers
    finally:
        for component in reversed(components):
            await component.stop()


async def make(client: Client, *objects: Object) -> None:
    for obj in objects:
        kind = kinds.find_kind(obj["apiVersion"], obj["kind"])
        assert kind is not None
        await client.create(kind, obj)


async def until_pods(client: Client, holds: Callable[[dict[str, Object]], bool], what: str) -> None:
    """Wait until `holds` is true of the pods by name."""
    pods: dict[str, Object] = {}

    async def look() -> bool:
        nonlocal pods
        found = await client.list(kinds.POD, "default")
        pods = {each["metadata"]["name"]: each for each in found.items}
        return holds(pods)

    await until(look, what, lambda: f"pods: {pods}")


async def bound(client: Client, **wanted: str) -> None:
    """Wait until the named pods are on the named nodes; an empty name stands for any node."""

    def holds(pods: dict[str, Object]) -> bool:
        return all(
            (on := pods[name]["spec"].get("nodeName")) and where in ("", on)
            for name, where in wanted.items()
        )

    await until_pods(client, holds, f"pods on nodes as in {wanted}")


async def refused(client: Client, name: str, message: str) -> None:
    def holds(pods: dict[str, Object]) -> bool:
        found = conditions.find(pods[name]["status"].get("conditions"), "PodScheduled") or {}
        said = str(found.get("message")).partition(" preemption: ")[0]
        return (found.get("status"), said) == ("False", message)

    await until_pods(client, holds, f"{name}: {message}")


async def reported(client: Client, reason: str) -> list[str]:
    """The messages of the Events with that reason, once there are any."""

    async def messages() -> list[str]:
        found = await client.list(kinds.EVENT, field_selector=f"reason={reason}")
        return [event["message"] for event in found.items]

    return await until(messages, f"an Event {reason}")
