"""Builds claims, and waits for Events about them."""

from typing import Any

from podling.kube import kinds
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.world import World


def a_claim(name: str = "data", size: str = "1Gi", **spec: Any) -> Object:
    resources = {"requests": {"storage": size}}
    wanted = {"accessModes": ["ReadWriteOnce"], "resources": resources, **spec}
    return {"metadata": {"name": name, "namespace": "default"}, "spec": wanted}


async def said(world: World, name: str, reason: str) -> str:
    """The message of the Event about an object."""
    messages: list[str] = []

    async def holds() -> bool:
        messages[:] = [
            event["message"]
            for event in await world.list(kinds.EVENT)
            if event["involvedObject"]["name"] == name and event["reason"] == reason
        ]
        return bool(messages)

    await world.until(f"an Event {reason} about {name}", holds)
    return messages[0]
