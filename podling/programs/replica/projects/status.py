"""Serves the status of projects, as `deploy.status.report` describes it."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import Final

import msgspec

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse
from podling.controlplane.apiserver.rest import controls
from podling.deploy.model import ProjectError
from podling.deploy.status.gathering import Gathering
from podling.deploy.status.report import RELEASES
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects import errors

AT_ONCE: Final = 4
"""The most requests about one project on which a replica works."""
SECONDS: Final = 25.0
"""This is less than a client waits."""


class StatusRoutes:
    def __init__(self, layout: Layout, core: ApiCore, client: Client) -> None:
        self._layout = layout
        self._core = core
        self._client = client
        self._running: Counter[str] = Counter()

    async def handle(self, request: ApiRequest, project: str, path: list[str]) -> ApiResponse:
        if request.method != "GET" or path[1:] not in ([], [RELEASES]):
            raise controls.not_found(f"there is no {request.method} {request.path}")
        if self._running[project] >= AT_ONCE:
            raise errors.TooManyRequests(
                f"{AT_ONCE} requests for the status of {project} are under way; try again"
            )
        gathering = Gathering(self._layout, self._client, self._core.clock, project)
        self._running += Counter([project])
        try:
            return await _answer(gathering.standing if path[1:] else gathering.report)
        finally:
            self._running -= Counter([project])


async def _answer(work: Callable[[], Awaitable[object]]) -> ApiResponse:
    try:
        async with asyncio.timeout(SECONDS):
            return ApiResponse(200, msgspec.json.encode(await work()))
    except TimeoutError, TransportError:
        text = "nothing was checked, because the cluster is too slow or has no quorum"
        raise errors.ServiceUnavailable(text) from None
    except (ProjectError, LauncherError) as error:
        raise errors.InternalError(str(error)) from None
