"""The handler types for kinds that store no objects, such as reviews and metrics.

A kind with a handler is served, and listed in discovery and OpenAPI, without further wiring.
"""

from collections.abc import Awaitable, Callable

from podling.controlplane.apiserver.registry import write_steps
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.request.messages import ApiResponse
from podling.controlplane.apiserver.rest.objects import ObjectRequest, RestObjects
from podling.kube.objects.meta import Object

#: Handles every verb of the kind. Raises ApiError or StorageError.
Handler = Callable[[ObjectRequest], Awaitable[ApiResponse]]

#: Maps a posted object to the response object. Raises ApiError or StorageError.
Answer = Callable[[ObjectRequest, Object, Call], Awaitable[Object]]


def creation(objects: RestObjects, answer: Answer) -> Handler:
    """The handler of a kind that can only be created, such as a SubjectAccessReview."""

    async def handle(request: ObjectRequest) -> ApiResponse:
        call = objects.call(request, "CreateOptions")
        kind = {"kind": request.kind.kind, "apiVersion": request.kind.api_version}
        posted = {**kind, "metadata": {}} | await objects.body(request, call) | kind
        posted = write_steps.manage(request.hub, posted, None, call, "")
        if request.resource.is_emulated:  # This drops the fields whose gates are off.
            request.hub.strategy.prepare_create(posted, call.context())
        return await objects.written(request, await answer(request, posted, call), call, status=201)

    return handle
