"""Serves the requests of `operate.project_backups.messages`."""

import asyncio
import contextlib
import re
from collections.abc import AsyncGenerator, AsyncIterator
from functools import partial
from typing import Final

import msgspec

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.system import os_errors
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, Sink
from podling.controlplane.apiserver.rest import controls
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import errors, meta
from podling.operate.project_backups.machines import Machines
from podling.operate.project_backups.messages import Exchange, Fill, Filled, Header, Problem
from podling.operate.project_backups.service import ProjectBackups
from podling.operate.project_backups.switches import Switches
from podling.operate.volumes import records, restore_uploads

AT_ONCE: Final = 4
"""How many projects can be saved or unpacked at a time through one API server."""
ENDING_SECONDS: Final = 2.0
STALL_SECONDS: Final = 600.0
"""A backup whose client reads nothing for so long is given up."""
BINARY: Final = "application/octet-stream"


class BackupRoutes:
    def __init__(self, layout: Layout, core: ApiCore, client: Client) -> None:
        self._layout = layout
        self._core = core
        self._client = client
        self._busy: dict[str, asyncio.Future[None]] = {}
        self._sweep: asyncio.TimerHandle | None = None

    async def handle(self, request: ApiRequest, project: str, path: list[str]) -> ApiResponse:
        try:
            namespace = await self._client.get(kinds.NAMESPACE, project)
        except errors.NotFound:
            raise errors.BadRequest(f"nothing is deployed as {project}") from None
        backups = ProjectBackups(self._layout, self._client, namespace, self._core.clock)
        answer: object
        match request.method, path[1:]:
            case "GET", []:
                stream = partial(self._send, project, await backups.save())
                return ApiResponse(200, content_type=BINARY, stream=stream)
            case "POST", ["volumes"]:
                fill = controls.decode(request, Fill)
                return ApiResponse(200, stream=partial(self._fill, project, backups, fill))
            case "POST", ["saved"]:
                await backups.note_saved(controls.decode(request, Header))
                answer = {}
            case "POST", ["places"]:
                answer = await backups.places(controls.decode(request, set[str]))
            case "PUT" | "DELETE", ["uploads", *digest]:
                answer = await self._upload(request, meta.uid(namespace), "/".join(digest))
            case "POST", ["switch"]:
                await Switches(self._client, namespace).order(controls.decode(request, Exchange))
                answer = {}
            case "GET", ["switch"]:
                answer = await Switches(self._client, namespace).is_under_way()
            case _:
                raise controls.not_found(f"there is no {request.method} {request.path}")
        return ApiResponse(200, msgspec.json.encode(answer))

    async def _upload(self, request: ApiRequest, namespace_uid: str, digest: str) -> int:
        nodes, offset = (
            {*request.query.get("nodes", "").split(",")},
            request.query.get("offset", "0"),
        )
        if not re.fullmatch("[0-9]{1,15}", offset):
            raise errors.BadRequest("offset must be a number of bytes")
        try:
            machines = Machines(self._layout, namespace_uid)
            if request.method == "DELETE":
                await machines.remove_upload(nodes)
                return 0
            self._sweep_later()
            return await machines.write(nodes, digest, int(offset), request.body)
        except ValueError as error:
            raise errors.BadRequest(str(error)) from None
        except (OSError, LauncherError) as error:
            raise errors.ApiError(os_errors.describe(error), code=507) from None

    def _sweep_later(self) -> None:
        """A single machine has no agent that would remove an abandoned upload."""
        if self._sweep:
            self._sweep.cancel()
        sweep = partial(restore_uploads.remove, self._layout)
        later = asyncio.get_running_loop().call_later
        self._sweep = later(restore_uploads.KEPT_SECONDS + 60, lambda: in_own_thread(sweep))

    async def _send(self, project: str, frames: AsyncGenerator[bytes], sink: Sink) -> None:
        try:
            async with self._slot(project), contextlib.aclosing(frames):
                async for piece in frames:
                    sink.write(piece)
                    await asyncio.wait_for(sink.drain(), STALL_SECONDS)
        except TimeoutError:
            sink.abort()
        except OSError as error:
            sink.write(records.encode(Problem(os_errors.describe(error))))

    async def _fill(self, project: str, backups: ProjectBackups, fill: Fill, sink: Sink) -> None:
        """Once a response has begun, its client only checks that the server is alive."""
        sink.write(b" ")
        try:
            async with self._slot(project):
                filled = Filled(await backups.fill(fill))
        except errors.ApiError as error:
            filled = Filled(problem=error.message)
        except (OSError, ValueError, LauncherError) as error:
            filled = Filled(problem=os_errors.describe(error))
        sink.write(msgspec.json.encode(filled))

    @contextlib.asynccontextmanager
    async def _slot(self, project: str) -> AsyncIterator[None]:
        if earlier := self._busy.get(project):  # Its process may be ending just now.
            await asyncio.wait([earlier], timeout=ENDING_SECONDS)
        if project in self._busy:
            raise OSError(f"another backup or restore of {project} is running")
        if len(self._busy) >= AT_ONCE:
            raise OSError(f"{AT_ONCE} other backups or restores are running; try again later")
        self._busy[project] = asyncio.get_running_loop().create_future()
        try:
            yield
        finally:
            self._busy.pop(project).set_result(None)
