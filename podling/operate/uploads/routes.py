"""Serves the requests of `cluster.project_api`, which the API server has already authorized."""

import asyncio
import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Final

import msgspec

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.system import os_errors
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.project_api import Offer
from podling.controlplane.apiserver.admission.listers import Existing
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, Sink
from podling.controlplane.apiserver.rest import controls
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import acme, errors
from podling.node.images.descriptors import Descriptor
from podling.node.images.shared_store import SharedStore
from podling.operate.images import collection, settling
from podling.operate.images.catalogue import CatalogueError
from podling.operate.uploads import quota
from podling.operate.uploads.retained_volumes import RetainedVolumes
from podling.operate.uploads.staging import NotWanted
from podling.operate.uploads.upload_service import UploadService

OFFERS_AT_ONCE: Final = 4


class UploadRoutes:
    def __init__(self, layout: Layout, core: ApiCore, client: Client) -> None:
        self._layout = layout
        self._core = core
        self._client = client
        self._offers = asyncio.Semaphore(OFFERS_AT_ONCE)

    async def handle(self, request: ApiRequest, project: str, path: list[str]) -> ApiResponse:
        everything = self._core.access.authorizer.authorize(controls.everything(request.user))
        if path[:1] == ["volumes"]:
            volumes = RetainedVolumes(self._client, project, sees_all=everything.allowed)
            return await _about_volumes(volumes, request, path[1:])
        service = UploadService(
            self._layout, project, self._core.clock, sees_all=everything.allowed
        )
        match request.method, path:
            case "GET", []:
                return await self._about(service, request.user.name)
            case "GET", ["image"]:
                return await _answer(partial(service.image, request.query.get("name", "")))
            case "POST", ["images"]:
                offer = controls.decode(request, Offer)
                work = partial(service.offer, offer, await self._quota(project))
                return ApiResponse(200, stream=partial(self._receive, work))
            case "DELETE", ["images"]:
                await self._remove_unused(project)
                return await _answer(service.drop_unfinished)
            case "PUT", ["blobs", digest]:
                size, offset = (_number(request, each) for each in ("size", "offset"))
                blob = Descriptor("", digest, size)
                return await _answer(partial(service.write, blob, offset, request.body))
        raise controls.not_found(f"there is no {request.method} {request.path}")

    async def _about(self, service: UploadService, username: str) -> ApiResponse:
        core = self._core
        stored = Existing(core.cache, core.storage, core.catalogue.of(kinds.CONFIG_MAP))
        has_acme = await stored.find(acme.SETTINGS, acme.NAMESPACE) is not None
        return await _answer(lambda: replace(service.about(), has_acme=has_acme, username=username))

    async def _quota(self, project: str) -> str:
        try:
            return quota.of(await self._client.get(kinds.NAMESPACE, project))
        except errors.NotFound:  # A first deploy creates it after the upload.
            return quota.DEFAULT

    async def _remove_unused(self, project: str) -> None:
        store = SharedStore(self._layout.image_store)
        client, clock = self._client, system_wall_clock
        # On several machines, each agent keeps its store in step with the catalogue.
        is_alone = not self._layout.roster.exists()
        try:
            if is_alone:
                await settling.settle(store, client, clock, "", may_write=True)
            await collection.remove_unused(client, project)
            if is_alone:
                await settling.settle(store, client, clock, "", may_write=True)
        except (CatalogueError, OSError) as error:
            raise errors.InternalError(os_errors.describe(error)) from None

    async def _receive(self, work: Callable[[], object], sink: Sink) -> None:
        """Run `work`, which checks and stores an uploaded image, in a thread, and stream its result
        as the response's body.

        Unpacking can take longer than a request's timeout. Once a response has begun, the client
        only checks that the server is alive.
        """
        sink.write(b" ")
        await self._offers.acquire()
        running = in_own_thread(work)  # It keeps running, and its slot, if the client disconnects.
        running.add_done_callback(lambda _: self._offers.release())
        sink.write(msgspec.json.encode(await asyncio.shield(running)))


async def _about_volumes(
    volumes: RetainedVolumes, request: ApiRequest, path: list[str]
) -> ApiResponse:
    match request.method, path:
        case "GET", []:
            return ApiResponse(200, msgspec.json.encode(await volumes.listed()))
        case "POST", [name, "undelete"]:
            await volumes.undelete(name)
        case "POST", [name, "discard"]:
            await volumes.discard(name)
        case _:
            raise controls.not_found(f"there is no {request.method} {request.path}")
    return ApiResponse(200, b"{}")


async def _answer(work: Callable[[], object]) -> ApiResponse:
    try:
        return ApiResponse(200, msgspec.json.encode(await in_own_thread(work)))
    except NotWanted:
        text = "the server does not expect this part of a blob; start the image's upload again"
        raise errors.ApiError(text, code=errors.Conflict.CODE, reason="Conflict") from None
    except ValueError as error:
        raise errors.BadRequest(str(error)) from None
    except (OSError, LauncherError) as error:
        raise errors.ApiError(os_errors.describe(error), code=507) from None


def _number(request: ApiRequest, name: str) -> int:
    if not re.fullmatch("[0-9]{1,15}", text := request.query.get(name, "")):
        raise errors.BadRequest(f"{name} must be a number of bytes")
    return int(text)
