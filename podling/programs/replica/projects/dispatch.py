"""Hands each request about a project to the routes of its topic."""

import functools
import re
from typing import Final, Protocol

from podling.cluster.layout import Layout
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.frontends.inprocess_transport import InProcessTransport
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse
from podling.controlplane.apiserver.users import AUTHENTICATED, MASTERS, User
from podling.kube.client.client import Client
from podling.kube.objects import errors
from podling.kube.objects.project_code import BACKUP, LOGS, STATUS

_USER: Final = User("system:podling:projects", (MASTERS, AUTHENTICATED))
"""The privileged identity with which the API server reads and changes objects on behalf of a
project's restricted account.
"""
_NAMESPACE: Final = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


class Routes(Protocol):
    async def handle(self, request: ApiRequest, project: str, path: list[str]) -> ApiResponse:
        """Answer a request whose path continues with `path` after the project's name."""


class ProjectRoutes:
    def __init__(self, layout: Layout, core: ApiCore) -> None:
        self._layout = layout
        self._core = core
        self._client = Client(InProcessTransport(core.handler.handle, _USER), user_agent=_USER.name)
        self._routes = functools.cache(self._load)

    async def handle(self, request: ApiRequest, path: str) -> ApiResponse:
        project, *rest = path.split("/")
        if not _NAMESPACE.fullmatch(project):
            raise errors.BadRequest("the path must name a namespace")
        topic = rest[0] if rest and rest[0] in (LOGS, STATUS, BACKUP) else ""
        return await self._routes(topic).handle(request, project, rest)

    def _load(self, topic: str) -> Routes:
        if topic == LOGS:
            from podling.programs.replica.projects.logs import LogRoutes

            return LogRoutes(self._layout, self._core, self._client)
        if topic == STATUS:
            from podling.programs.replica.projects.status import StatusRoutes

            return StatusRoutes(self._layout, self._core, self._client)
        if topic == BACKUP:
            from podling.programs.replica.projects.backups import BackupRoutes

            return BackupRoutes(self._layout, self._core, self._client)
        from podling.operate.uploads.routes import UploadRoutes

        return UploadRoutes(self._layout, self._core, self._client)
