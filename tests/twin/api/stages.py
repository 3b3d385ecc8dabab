"""Takes a specimen through its life on one server, and stops wherever variants can be tried."""

import contextlib
from collections.abc import AsyncIterator
from dataclasses import dataclass

import orjson

from podling.kube.client.transport import TransportError
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.twin.api import texts
from tests.twin.api.changes import Change, Walker
from tests.twin.api.responses import MERGE, Response, send
from tests.twin.sides import TIMEOUT, Side
from tests.waiting import until

TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
HUNG_UP = 599
"""Stands for a status code. A few invalid objects make kube-apiserver panic, which is a refusal."""
WRITTEN_LAST = {"APIService": "ServiceNotFound", "CustomResourceDefinition": "InitialNamesAccepted"}
"""The reason of the condition with which the server finishes the status of a new object."""
STATUS_ONLY_IN_PODLING = ("ValidatingAdmissionPolicy", "FlowSchema")
"""See `excuses`."""


@dataclass
class Stage:
    side: Side
    mode: str
    """`create`, `update` or a subresource."""
    url: str
    original: Object

    @property
    def specimen(self) -> str:
        return f"{self.original['kind']}/{meta.name(self.original)}"

    def __str__(self) -> str:
        return f"{self.mode} {self.specimen}"

    async def changes(self) -> list[Change]:
        """Return the boundary cases, by this server's OpenAPI document."""
        version = self.original["apiVersion"]
        root = "apis" if "/" in version else "api"
        document = await self.side.must("GET", f"/openapi/v3/{root}/{version}")
        walker = Walker(document["components"]["schemas"], self.specimen, self.mode)
        return list(walker.changes(self.original))

    @property
    def _dry_request(self) -> tuple[str, str]:
        return "POST" if self.mode == "create" else "PUT", f"{self.url}?dryRun=All"

    async def row(self, valid: Object) -> list[str]:
        """Return what `kubectl get -o wide` would show of an object, if the server can say."""
        with contextlib.suppress(TransportError):
            response = await self.side.request(*self._dry_request, valid, accept=TABLE)
            if response.status < 300:
                return texts.of_table(orjson.loads(response.body))
        return []

    async def dry_run(self, body: Object) -> Response:
        try:
            return await send(self.side, *self._dry_request, body)
        except TransportError:
            return Response(HUNG_UP, {"message": "the server hung up"}, [])


async def stages(side: Side, given: Object, *, is_real: bool) -> AsyncIterator[Stage]:
    """Stop before the specimen is created, after each subresource is written, and at the end."""
    kind = side.kinds[given["kind"]]
    specimen = {"apiVersion": kind.api_version, **given}
    specimen.pop("gated", None)
    subresources = dict(specimen.pop("subresources", {}))
    if "status" in specimen:
        subresources["status"] = {"status": specimen.pop("status")}
    group, _, version = specimen["apiVersion"].rpartition("/")
    namespace = f"{kind.kind.lower()}-{meta.name(specimen).partition('.')[0]}"
    url = Kind(group, version, kind.kind, kind.plural, kind.namespaced).path(namespace)
    labels = specimen.pop("namespaceLabels", {})
    await side.create({"kind": "Namespace", "metadata": {"name": namespace, "labels": labels}})
    for neighbor in specimen.pop("beside", ()):
        await side.create(neighbor, namespace)
    # Admission reads caches, and a list waits until they are current.
    await side.must("GET", url)
    yield Stage(side, "create", url, specimen)

    await side.must("POST", url, specimen)
    url = f"{url}/{meta.name(specimen)}"
    for part, patch in subresources.items():
        patched = await side.must("PATCH", f"{url}/{part}", patch, MERGE)
        yield Stage(side, part, f"{url}/{part}", patched)

    async def is_settled() -> bool:
        stored = await side.must("GET", url)
        if kind.kind in STATUS_ONLY_IN_PODLING:
            return is_real or bool(stored["status"])
        return WRITTEN_LAST.get(kind.kind, "") in str(stored)

    await until(is_settled, f"{url} has its status", seconds=TIMEOUT)
    yield Stage(side, "update", url, await side.must("GET", url))
