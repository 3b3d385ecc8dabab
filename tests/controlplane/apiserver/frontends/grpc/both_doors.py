"""Makes one call over REST or over gRPC, in process, and returns comparable results."""

from typing import NamedTuple

import orjson

from podling.controlplane.apiserver.frontends.grpc.callers import Caller, current_caller
from podling.controlplane.apiserver.frontends.grpc.objects import ObjectsService
from podling.controlplane.clusterpb import cluster_pb2
from podling.kube.kinds import Kind
from podling.kube.objects.errors import ApiError
from tests.controlplane.apiserver.api import ADMIN

AGENT = "doors/1"


class Context:
    """What the gRPC library gives to a handler. The library cannot run on virtual time."""

    async def send_initial_metadata(self, metadata):
        pass


METHODS = {
    "create": "POST",
    "update": "PUT",
    "patch": "PATCH",
    "apply": "PATCH",
    "delete": "DELETE",
}


class Call(NamedTuple):
    kind: Kind
    verb: str
    subresource: str = ""
    body_kind: str = ""

    def __str__(self):
        return f"{self.verb} {self.kind.path('', 'NAME', self.subresource)}"


async def over_rest(api, call, namespace, name, body):
    is_for_one = call.subresource or call.verb not in ("create", "list", "watch")
    url = call.kind.path(namespace, name if is_for_one else "", call.subresource)
    headers = {"user_agent": AGENT}
    if call.verb == "watch":
        reply = await api.get(f"{url}?watch=true&timeoutSeconds=1")
        return [orjson.loads(line)["object"] for line in reply.body.splitlines()]
    if call.verb == "patch":
        headers["content_type"] = "application/merge-patch+json"
    if call.verb == "apply":
        headers["content_type"] = "application/apply-patch+yaml"
        url += "?fieldManager=podling-grpc&force=true"
    has_body = call.verb in METHODS and call.verb != "delete"
    reply = await api.ask(METHODS.get(call.verb, "GET"), url, has_body and body, **headers)
    if reply.status < 300 and call.verb == "apply":
        return reply.json["metadata"]["resourceVersion"]
    if reply.status < 300 and call.verb == "list":
        typed = {"apiVersion": call.kind.api_version, "kind": call.kind.kind}
        return [typed | each for each in reply.json["items"]]
    return reply.json


async def over_grpc(api, call, namespace, name, body, source=""):
    current_caller.set(Caller(ADMIN, source, AGENT))
    service, kind = ObjectsService(api.core), call.kind
    fields = {"kind": {"api_version": kind.api_version, "kind": kind.kind}, "namespace": namespace}
    one = fields | {"name": name, "subresource": call.subresource}
    method, fields = {
        "create": ("Create", one | {"object": body}),
        "get": ("Get", one),
        "list": ("List", fields),
        "watch": ("Watch", fields | {"timeout_seconds": 1}),
        "update": ("Update", one | {"object": body}),
        "patch": ("Patch", one | {"patch": body}),
        "apply": ("Apply", {"manifests": body.decode(), "force_conflicts": True}),
        "deletecollection": ("Delete", fields),
        "delete": ("Delete", fields | {"name": name}),
    }[call.verb]
    answer = getattr(service, method)(getattr(cluster_pb2, f"{method}Request")(**fields), Context())
    try:
        if method == "Watch":
            return [orjson.loads(each.object) async for each in answer]
        answer = await answer
    except ApiError as error:
        return (error.__cause__ if method == "Apply" else error).to_status()
    if method == "Apply":
        return answer.objects[0].resource_version
    if method == "List":
        return [orjson.loads(each) for each in answer.objects]
    return orjson.loads(answer.object)


async def kinds_of(api, caller=None):
    current_caller.set(caller or Caller(ADMIN))
    return await ObjectsService(api.core).Kinds(cluster_pb2.KindsRequest(), None)
