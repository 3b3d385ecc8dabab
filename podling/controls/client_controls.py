"""The controls with which a test disturbs and observes clients.

They are `faults`, `quiet`, `rbac`, `writes` and `writers`.

    components.append(ClientControls(core, Surroundings(clock, rng)))

The code behind each path is imported when it is first used.
"""

import contextlib
import importlib
from functools import cached_property, partial
from typing import TYPE_CHECKING

from podling.aiokit.tasks import TaskSet
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, Body
from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.rest.controls import Control
from podling.controlplane.apiserver.rest.request_handler import Serve
from podling.controlplane.apiserver.storage.interface import FAULTS, FAULTS_END, StorageError
from podling.controls.activity.usage import Usage
from podling.controls.surroundings import Surroundings
from podling.kube.objects import errors

if TYPE_CHECKING:
    from podling.controls.faults.service import FaultService

FAULT_SERVICE = "podling.controls.faults.service"
QUIET = "podling.controls.activity.quiet"
SUGGESTIONS = "podling.controls.activity.suggestions"
TRACES = "podling.controls.traces"
FAULTS_OFF = (
    "API faults are off in a cluster of several machines; to turn them on, run "
    "`podling up --api-faults` on each machine that has a replica"
)


class ClientControls:
    """A component that registers the controls with an API server when it is created."""

    name = "client-controls"

    def __init__(self, core: ApiCore, surroundings: Surroundings) -> None:
        self._core = core
        self._around = surroundings
        self._tasks = TaskSet(self.name, surroundings.on_death)
        self._usage = Usage(surroundings.clock)
        core.access.observer = self._usage.note
        core.handler.controls.handlers.update(
            faults=self._handle_faults, quiet=self._handle_quiet, rbac=self._handle_rbac
        )
        for name in ("writes", "writers"):
            core.handler.controls.on_first_use(name, partial(self._trace, name))
        if surroundings.allows_faults:
            core.handler.interceptor = self._look_for_rules

    async def start(self) -> None:
        """Nothing runs until there is a rule."""

    async def stop(self) -> None:
        await self._tasks.close()

    @cached_property
    def _faults(self) -> "FaultService":
        module = importlib.import_module(FAULT_SERVICE)
        service: FaultService = module.FaultService(self._core, self._around, self._tasks)
        return service

    def _trace(self, name: str) -> Control:
        control: Control = importlib.import_module(f"{TRACES}.{name}").Trace(self._core).handle
        return control

    async def _look_for_rules(
        self, request: ApiRequest, route: Route, body: Body | None, serve: Serve
    ) -> ApiResponse:
        """Intercept requests until the store has told whether rules were set before this start."""
        handler = self._core.handler
        if self._core.cache.loaded.is_set() and not self._core.cache.lost:
            with contextlib.suppress(StorageError):
                if (await self._core.storage.list(FAULTS, FAULTS_END, limit=1)).total:
                    await self._faults.reload()
                elif handler.interceptor == self._look_for_rules:
                    handler.interceptor = None
        if handler.interceptor is None or handler.interceptor == self._look_for_rules:
            return await serve(request, body)
        return await handler.interceptor(request, route, body, serve)

    async def _handle_faults(self, request: ApiRequest, rest: str) -> ApiResponse:
        if not self._around.allows_faults:
            raise errors.ApiError(FAULTS_OFF, code=404, reason=errors.NotFound.REASON)
        return await self._faults.handle(request, rest)

    async def _handle_quiet(self, request: ApiRequest, rest: str) -> ApiResponse:
        module = importlib.import_module(QUIET)
        response: ApiResponse = await module.handle(self._core, self._around, request, rest)
        return response

    async def _handle_rbac(self, request: ApiRequest, rest: str) -> ApiResponse:
        service = importlib.import_module(SUGGESTIONS).Suggestions(
            self._usage, self._core.access.authorizer, self._around
        )
        response: ApiResponse = await service.handle(request, rest)
        return response
