"""Serves `/podling/v1/projects/`, whose requests the API server has already authorized."""

import asyncio
import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from typing import Final

import msgspec

from podling.admin.uploads.depot import Depot
from podling.admin.uploads.staging import NotWanted
from podling.aiokit.system import os_errors
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.project_api import Offer
from podling.controlplane.apiserver.admission.listers import Existing
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, Sink
from podling.controlplane.apiserver.rest import controls
from podling.kube import kinds
from podling.kube.objects import acme, errors
from podling.node.images.descriptors import Descriptor

OFFERS_AT_ONCE: Final = 4
_NAMESPACE: Final = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


class ProjectRoutes:
    def __init__(self, layout: Layout, core: ApiCore) -> None:
        self._layout = layout
        self._core = core
        self._offers = asyncio.Semaphore(OFFERS_AT_ONCE)

    async def handle(self, request: ApiRequest, path: str) -> ApiResponse:
        project, *rest = path.split("/")
        if not _NAMESPACE.fullmatch(project):
            raise errors.BadRequest("the path must name a namespace")
        everything = self._core.access.authorizer.authorize(controls.everything(request.user))
        depot = Depot(self._layout, project, self._core.clock, sees_all=everything.allowed)
        match request.method, rest:
            case "GET", []:
                return await self._about(depot, request.user.name)
            case "GET", ["image"]:
                return await _answer(partial(depot.image, request.query.get("name", "")))
            case "POST", ["images"]:
                offer = controls.decode(request, Offer)
                return ApiResponse(200, stream=partial(self._receive, partial(depot.offer, offer)))
            case "PUT", ["blobs", digest]:
                size, offset = (_number(request, each) for each in ("size", "offset"))
                blob = Descriptor("", digest, size)
                return await _answer(partial(depot.write, blob, offset, request.body))
        raise controls.not_found(f"there is no {request.method} {request.path}")

    async def _about(self, depot: Depot, username: str) -> ApiResponse:
        core = self._core
        stored = Existing(core.cache, core.storage, core.catalogue.of(kinds.CONFIG_MAP))
        has_acme = await stored.find(acme.SETTINGS, acme.NAMESPACE) is not None
        return await _answer(lambda: replace(depot.about(), has_acme=has_acme, username=username))

    async def _receive(self, work: Callable[[], object], sink: Sink) -> None:
        """Unpacking may outlast any timeout. While a response streams, clients probe the server."""
        sink.write(b" ")
        await self._offers.acquire()
        running = _in_thread(work)  # It goes on if the client leaves, and keeps its place.
        running.add_done_callback(lambda _: self._offers.release())
        sink.write(msgspec.json.encode(await asyncio.shield(running)))


async def _answer(work: Callable[[], object]) -> ApiResponse:
    try:
        return ApiResponse(200, msgspec.json.encode(await _in_thread(work)))
    except NotWanted:
        text = "no offer has asked for these bytes; offer the image again"
        raise errors.ApiError(text, code=errors.Conflict.CODE, reason="Conflict") from None
    except ValueError as error:
        raise errors.BadRequest(str(error)) from None
    except (OSError, LauncherError) as error:
        raise errors.ApiError(os_errors.describe(error), code=507) from None


def _in_thread[T](work: Callable[[], T]) -> asyncio.Future[T]:
    """No thread stays idle, since a fork of an in-memory cluster would wait for it in vain."""
    pool = ThreadPoolExecutor(1)
    running = asyncio.get_running_loop().run_in_executor(pool, work)
    pool.shutdown(wait=False)
    return running


def _number(request: ApiRequest, name: str) -> int:
    if not re.fullmatch("[0-9]{1,15}", text := request.query.get(name, "")):
        raise errors.BadRequest(f"{name} must be a number of bytes")
    return int(text)
