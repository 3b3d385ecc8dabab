"""The responses of the two sides, and the differences between them."""

import re
from collections.abc import Collection
from typing import Any, NamedTuple

import orjson

from podling.controlplane.apiserver.request import warning_headers
from podling.kube.client.client import JSON
from podling.kube.objects.meta import Object
from tests.twin.sides import Side, unequal

MERGE = "application/merge-patch+json"
APPLY = "application/apply-patch+yaml"
VARYING = re.compile(
    r"[0-9a-f]{8}-[-0-9a-f]{27}|20[2-9]\d-\d\d-\d\dT[\d:.]+Z|kube-api-access-\w{5}"
)
"""What each server chooses for itself: UIDs, present times, and the names of token volumes."""
ALLOCATED = {"clusterIP", "clusterIPs", "nodePort", "healthCheckNodePort"}
UNDECLARED = re.compile(r"^.*: field not declared in schema.*", re.DOTALL)
"""Upstream names one of several such fields at random, and may notice them at another step."""


class Response(NamedTuple):
    status: int
    body: Object
    warnings: list[str]

    @property
    def blamed(self) -> set[str]:
        """The fields that a refusal lists as its causes."""
        causes = self.body.get("details", {}).get("causes", ())
        return {cause["field"] for cause in causes if cause.get("field")}

    def outcome(self) -> Object:
        """Return what is compared of the whole response, including the wording of a refusal."""
        body = self.body
        if body.get("kind", "Status") == "Status":
            message = UNDECLARED.sub("undeclared", body.get("message", ""))
            body = (
                {} if self.status == 404 else {"reason": body.get("reason", ""), "message": message}
            )
        return {"status": self.status, "body": body, "warnings": self.warnings}


async def send(side: Side, method: str, url: str, body: Any = None, media: str = JSON) -> Response:
    while True:
        response = await side.request(method, url, body, media)
        if b"storage is (re)initializing" not in response.body:
            break
    is_json = response.body.startswith(b"{")
    answer = orjson.loads(response.body) if is_json else {"message": response.body.decode()}
    warnings = warning_headers.decode({"Warning": response.headers.get("warning", "")})
    return Response(response.status, answer, warnings)


def differences(real: Any, ours: Any, ignored: Collection[str] = ()) -> list[str]:
    """Return a line "PATH: REAL / OURS" for each difference outside the `ignored` fields."""
    if real == ours:
        return []
    found = unequal(comparable(real, ignored), comparable(ours, ignored))
    return [f"{path}: {first!r} / {second!r}" for path, first, second in found]


def comparable(value: Any, ignored: Collection[str] = ()) -> Any:
    """Return a value without what a server chooses, and without the order that times give."""
    if isinstance(value, list):
        return [comparable(item, ignored) for item in value]
    if not isinstance(value, dict):
        return VARYING.sub("*", value) if isinstance(value, str) else value
    result = {
        key: comparable(item, ignored)
        for key, item in value.items()
        if key != "resourceVersion"
        and key not in ignored
        and (key not in ALLOCATED or "None" in str(item))
    }
    if isinstance(result.get("managedFields"), list):
        names = ("manager", "operation", "apiVersion", "subresource")
        result["managedFields"] = {
            " ".join(entry.pop(name, "") for name in names): entry
            for entry in result["managedFields"]
        }
    return result


def unnamed(answer: Object, sent: Object) -> Object:
    """Return a new object without the name that the server has generated for it, if any."""
    if (sent.get("metadata") or {}).get("name"):
        return answer
    name = answer["metadata"]["name"].encode()
    return orjson.loads(orjson.dumps(answer).replace(name, b"*"))
