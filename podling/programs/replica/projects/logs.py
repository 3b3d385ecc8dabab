"""Serves and erases the logs of projects, which the nodes keep. See `cluster.project_logs`."""

import contextlib
from collections import Counter
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.cluster.layout import Layout
from podling.cluster.project_logs import SEARCH_MAX, TAIL_MAX, Cursor, End, Query
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.request.messages import (
    ApiRequest,
    ApiResponse,
    Sink,
    json_response,
)
from podling.controlplane.apiserver.rest import controls
from podling.controlplane.apiserver.rest.handlers.logs import node_address
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import conditions, errors, kept_logs, meta
from podling.kube.objects.kept_logs import Line, Request
from podling.kube.objects.meta import Object
from podling.programs.replica.projects import log_merging, log_selection
from podling.programs.replica.projects.log_merging import NodeAnswer

READERS_MAX: Final = 64
PROJECT_READERS_MAX: Final = 8
"""The responses that one API server writes at a time, in all and for one project."""


class LogRoutes:
    def __init__(self, layout: Layout, core: ApiCore, client: Client) -> None:
        self._core = core
        self._client = client
        self._readers: Counter[str] = Counter()

    async def handle(self, request: ApiRequest, project: str, path: list[str]) -> ApiResponse:
        if len(path) > 1 or request.method not in ("GET", "DELETE"):
            raise controls.not_found(f"there is no {request.method} {request.path}")
        if request.method == "DELETE":
            return await self._erase(project)
        query, cursor = _parse(request)
        try:
            namespace = await self._client.get(kinds.NAMESPACE, project)
        except errors.NotFound:  # A client takes 404 for a server of an older release.
            text = f"nothing is deployed as {project}; see: podling project list"
            raise errors.BadRequest(text) from None
        asked = Request(
            kept_logs.key(namespace), query.service, query.since, query.search, query.tail
        )
        note = ""
        if query.release or (query.service and cursor is None):
            records = await log_selection.records(self._client, project, query)
            shares, note = await in_own_thread(log_selection.select, project, query, *records)
            asked = replace(asked, shares=shares)
        nodes = (await self._client.list(kinds.NODE)).items
        if self._readers[project] >= PROJECT_READERS_MAX or self._readers.total() >= READERS_MAX:
            raise errors.TooManyRequests("too many commands are reading logs; try again")
        write = partial(self._write, project, nodes, asked, cursor, "" if cursor else note)
        return ApiResponse(200, content_type="application/jsonl", stream=write)

    async def _erase(self, project: str) -> ApiResponse:
        """Change the key of the project's logs. A node deletes the old ones when it sees that."""
        before = kept_logs.erased_at(await self._client.get(kinds.NAMESPACE, project))
        notes = {kept_logs.ERASED: str(max(int(self._core.clock()), before))}
        await self._client.patch(kinds.NAMESPACE, project, {"metadata": {"annotations": notes}})
        return json_response({})

    async def _write(
        self,
        project: str,
        nodes: list[Object],
        asked: Request,
        cursor: Cursor | None,
        note: str,
        sink: Sink,
    ) -> None:
        clock = self._core.clock.real
        start = cursor or Cursor(asked.since if asked.tail < 0 else max(asked.since, clock()), {})
        answers = self._ask(nodes, asked, cursor)
        self._readers[project] += 1
        try:
            if note:
                sink.write(_encoded(Line(kept_logs.stamp(clock()), note, is_mark=True)))
            async for piece in log_merging.merged(answers, -1 if cursor else asked.tail, clock):
                sink.write(piece)
                await sink.drain()
        finally:
            self._readers -= Counter([project])
            for each in answers:
                await each.close()
        reached = {each.node: each.position for each in answers if each.position}
        failed = [each.node for each in answers if each.failure]
        sink.write(_encoded(End(Cursor(start.since, start.positions | reached), failed)))

    def _ask(self, nodes: list[Object], asked: Request, cursor: Cursor | None) -> list[NodeAnswer]:
        answers = []
        for node in nodes:
            request = asked
            if cursor:
                after = cursor.positions.get(meta.name(node))
                since = asked.since if after else cursor.since
                request = replace(asked, tail=-1, since=since, after=after)
            is_ready = conditions.status_of(node, "Ready") == "True"
            with contextlib.suppress(errors.ServiceUnavailable):  # It has never run a real pod.
                address = node_address(node)
                answers.append(NodeAnswer(self._core.nodes, address, request, is_ready=is_ready))
        return answers


def _parse(request: ApiRequest) -> tuple[Query, Cursor | None]:
    try:
        query = msgspec.convert(dict(request.query), Query, strict=False)
        cursor = msgspec.json.decode(query.cursor, type=Cursor) if query.cursor else None
    except msgspec.DecodeError as error:
        raise errors.BadRequest(f"the request for logs is not valid: {error}") from None
    if not all(0 <= each.since <= kept_logs.NEVER for each in (query, cursor or query)):
        raise errors.BadRequest("since must be a Unix time")
    if not -1 <= query.tail <= TAIL_MAX:
        raise errors.BadRequest(f"the tail may have at most {TAIL_MAX} lines")
    if len(query.search) > SEARCH_MAX or "\n" in query.search:
        raise errors.BadRequest(
            f"the search text must be one line of at most {SEARCH_MAX} characters"
        )
    return query, cursor


def _encoded(value: Line | End) -> bytes:
    return msgspec.json.encode(value) + b"\n"
