"""The standard gRPC health service. It reports SERVING exactly when `/readyz` passes."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Collection
from typing import Any

import grpc
from grpc_health.v1 import health_pb2, health_pb2_grpc

from podling.controlplane.apiserver.readiness import Readiness

WATCH_PERIOD = 1.0
"""Seconds between two checks for a client that watches the status."""

_Response = health_pb2.HealthCheckResponse


class HealthService(health_pb2_grpc.HealthServicer):  # type: ignore[misc] # it has no types
    """The gRPC health service. It checks readiness on demand, so it costs nothing when idle."""

    def __init__(self, readiness: Readiness, services: Collection[str]) -> None:
        self._readiness = readiness
        self._services = {"", *services}
        self._stopping = asyncio.Event()

    def shut_down(self) -> None:
        """Report NOT_SERVING from now on, and end all watches with that status."""
        self._stopping.set()

    async def Check(self, request: Any, context: Any) -> Any:
        if request.service not in self._services:
            await context.abort(grpc.StatusCode.NOT_FOUND, f"unknown service {request.service!r}")
        return _Response(status=await self._status(request.service))

    async def List(self, request: Any, context: Any) -> Any:
        status = _Response(status=await self._status(""))
        return health_pb2.HealthListResponse(statuses=dict.fromkeys(self._services, status))

    async def Watch(self, request: Any, context: Any) -> AsyncIterator[Any]:
        sent = None
        while True:
            is_last = self._stopping.is_set()
            if (status := await self._status(request.service)) != sent:
                sent = status
                yield _Response(status=status)
            if is_last:
                return
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(WATCH_PERIOD):
                    await self._stopping.wait()

    async def _status(self, service: str) -> Any:
        if service not in self._services:
            return _Response.SERVICE_UNKNOWN
        if self._stopping.is_set() or any((await self._readiness.check()).values()):
            return _Response.NOT_SERVING
        return _Response.SERVING
