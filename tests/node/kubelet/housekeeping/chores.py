"""What the periodic chores of a kubelet work on."""

import asyncio

import pytest

from podling.node.inprocess_channel import channel_to
from podling.node.kubelet.cri.runtime_cache import RuntimeCache, Snapshot
from podling.node.kubelet.cri.runtime_client import RuntimeClient
from tests.node.kubelet.builders import UID, sandbox
from tests.node.kubelet.virtual_node import Wire, clock


def runtime_with(*containers) -> tuple[Wire, RuntimeClient, RuntimeCache]:
    wire = Wire()
    cache = RuntimeCache()
    cache.apply(Snapshot(UID, "default", "web", sandbox(), containers, 1))
    return wire, RuntimeClient(channel_to(wire), clock), cache


async def run_for(seconds: float, chore) -> None:
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(seconds):
            await chore
