"""A state machine with a watch stream, and no replica."""

import asyncio

import pytest

from podling.controlplane.store import requests as rq
from podling.controlplane.store.machine import commands
from podling.controlplane.store.machine.state_machine import StoreStateMachine
from podling.controlplane.store.pacing import Pacer
from podling.controlplane.store.watch_streams import (
    WatchStream,
)

PATIENCE = 30.0
"""Seconds until something that never comes is a failure."""


class World:
    """A state machine and one stream on it."""

    def __init__(self, progress_interval: float = 600.0, max_response_bytes: int = 10**6) -> None:
        self.machine = StoreStateMachine(lambda: 0.0, max_pending_bytes=1000)
        self.closed = 0
        self.pacer = Pacer()
        self.stream = WatchStream(
            self.machine,
            progress_interval=progress_interval,
            max_response_bytes=max_response_bytes,
            on_close=self._count_close,
            pacer=self.pacer,
        )

    def _count_close(self, stream: WatchStream) -> None:
        self.closed += 1

    def put(self, *keys: bytes, value: bytes = b"1") -> None:
        puts = [rq.PutRequest(key, value) for key in keys]
        self.machine.apply(1, 1, commands.encode(rq.TxnRequest((), puts)))

    def compact(self, revision: int) -> None:
        self.machine.apply(1, 1, commands.encode(rq.CompactionRequest(revision)))

    async def next(self) -> rq.WatchResponse:
        async with asyncio.timeout(PATIENCE):
            return await self.stream.next()

    async def nothing(self) -> None:
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.02):
                await self.stream.next()
