"""What lists and watches share, which read the watch cache without the REST handler."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import orjson

from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.frontends.grpc import rest_calls
from podling.controlplane.apiserver.heavy_work import weigh
from podling.controlplane.apiserver.request import routes
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.rest import serving
from podling.controlplane.apiserver.watch_cache.watchers import Caller
from podling.controlplane.clusterpb import cluster_pb2
from podling.kube.objects import errors

CONVERTED_TOGETHER = 100
"""The most objects in one call of a conversion webhook."""

Selecting = cluster_pb2.ListRequest | cluster_pb2.WatchRequest


def query_of(requested: Selecting) -> list[tuple[str, str]]:
    """Return the parameters of the REST request that a call stands for."""
    query = {
        "labelSelector": requested.label_selector,
        "fieldSelector": requested.field_selector,
        "resourceVersion": requested.resource_version,
    }
    if isinstance(requested, cluster_pb2.WatchRequest):
        query["watch"] = "true"
    else:
        query["continue"] = requested.continue_token
        query["limit"] = str(requested.limit) if requested.limit > 0 else ""
    return [(name, value) for name, value in query.items() if value]


@asynccontextmanager
async def authorized(
    core: ApiCore, resource: Resource, requested: Selecting
) -> AsyncIterator[Caller]:
    """Authorize and audit a list or watch. Raises ApiError, also for an unsupported verb."""
    path = resource.kind.path(requested.namespace)
    request = rest_calls.request("GET", path, query_of(requested))
    route = routes.parse(request.method, request.path, request.query)
    with core.handler.audited(request, route):
        request = await core.handler.authorize(request, route)
        serving.require(resource, route)
        _check_version(requested.resource_version)
        yield Caller(await core.handler.intercepted(request, route), route, resource)


async def converted(core: ApiCore, resource: Resource, values: list[bytes]) -> list[bytes]:
    """Return stored objects in the API version that the call has asked for."""
    if not resource.converts:
        return values
    found: list[bytes] = []
    turn = core.heavy.turn()
    for start in range(0, len(values), CONVERTED_TOGETHER):
        if start:
            await turn.step()
        some = values[start : start + CONVERTED_TOGETHER]
        weight = weigh(b"".join(some), waits=resource.waits)
        found += await core.heavy.run(weight, _convert, resource, some)
    return found


def _convert(resource: Resource, values: list[bytes]) -> list[bytes]:
    objects = resource.all_from_stored([orjson.loads(value) for value in values])
    return [orjson.dumps(each) for each in objects]


def _check_version(version: str) -> None:
    if version and not (version.isascii() and version.isdigit()):
        raise errors.BadRequest(f"resource_version must be a number, not {version!r}")
