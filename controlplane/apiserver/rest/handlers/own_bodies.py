"""Reads the body of a subresource that has a kind of its own, such as Scale or Binding."""

from functools import partial

from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.request.structure import accept
from podling.controlplane.apiserver.rest.objects import ObjectRequest, RestObjects
from podling.kube import schema, schema_table
from podling.kube.kinds import Kind
from podling.kube.objects import errors, meta, timestamps
from podling.kube.objects.meta import Object
from podling.kube.patches import managed_fields
from podling.kube.patches.granular import Schema


async def own_body(objects: RestObjects, request: ObjectRequest, call: Call) -> Object:
    """Decode and check the request body, which must be of the subresource's own kind."""
    subresource = request.resource.subresources[request.route.subresource]
    decoded = await objects.decoded(request, call)
    given = decoded.obj.get("kind") or subresource.kind
    if given != subresource.kind:
        raise errors.BadRequest(f"the body must be a {subresource.kind}, not a {given}")
    type_name = schema.type_named(subresource.api_version, subresource.kind)
    assert type_name is not None, subresource
    found = accept(
        Kind(subresource.group, subresource.version, given, request.kind.plural, namespaced=True),
        partial(schema.check, type_name),
        decoded.obj,
        validation=call.options.field_validation,
        source=decoded.source,
    )
    call.warn(found)
    return decoded.obj


def with_manager(kind: Kind, body: Object, call: Call, subresource: str) -> Object:
    """Return a body that is never stored as webhooks see it, where its sender owns its fields."""
    typed = body | {"apiVersion": kind.api_version}
    fields = Schema(schema.type_of(kind), schema_table.find)
    now = timestamps.format_time(call.now)
    return managed_fields.update(None, typed, fields, call.manager, now, subresource)


def check_names(request: ObjectRequest, body: Object) -> None:
    """Raise errors.BadRequest if the body's name or namespace differs from the URL's."""
    for what, given, expected in (
        ("name", meta.name(body), request.name),
        ("namespace", meta.namespace(body), request.namespace),
    ):
        if given and given != expected:
            raise errors.BadRequest(
                f"the {what} of the object ({given}) does not match the {what} on the URL "
                f"({expected})"
            )
