"""Serves the logs of projects."""

from podling.cluster.layout import Layout
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse
from podling.controlplane.apiserver.rest import controls
from podling.kube.client.client import Client


class LogRoutes:
    def __init__(self, layout: Layout, core: ApiCore, client: Client) -> None:
        self._layout = layout
        self._core = core
        self._client = client

    async def handle(self, request: ApiRequest, project: str, path: list[str]) -> ApiResponse:
        raise controls.not_found(f"there is no {request.method} {request.path}")
