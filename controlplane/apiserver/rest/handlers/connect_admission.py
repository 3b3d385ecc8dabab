"""Passes exec, attach, portforward and proxy requests through admission, as CONNECT."""

from dataclasses import replace

from podling.controlplane.apiserver.admission.attributes import CONNECT
from podling.controlplane.apiserver.registry.registry import Registry
from podling.controlplane.apiserver.request import warning_headers
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse
from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.resources.record import Resource
from podling.kube.objects.meta import Object


async def admit(
    registry: Registry,
    http: ApiRequest,
    route: Route,
    resource: Resource,
    fields: Object,
) -> list[str]:
    """Run the admission chain and return its warnings. Raises ApiError.

    `fields` are those of the options object, such as a PodExecOptions; empty ones are left out.
    They are updated if a webhook or policy changes them.
    """
    part, call = resource.subresources[route.subresource], registry.call(http.user)
    options = {"apiVersion": part.api_version, "kind": part.kind}
    given = {name: value for name, value in fields.items() if value}
    names = route.namespace, route.name
    admission = call.admission(CONNECT, resource.kind, *names, options | given, None, part.name)
    await registry.admit(admission)
    if admission.is_mutated and admission.obj is not None:
        fields.update({name: admission.obj.get(name) for name in fields})
    return call.warnings


def with_warnings(response: ApiResponse, warnings: list[str]) -> ApiResponse:
    if not warnings:
        return response
    return replace(response, headers={**response.headers, **warning_headers.encode(warnings)})
