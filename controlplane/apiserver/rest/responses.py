"""Finishes every response: converts it to the negotiated media type, and adds common headers.

Handlers produce JSON, except for lists and watches, which are rendered in their final format. Here
JSON becomes YAML or protobuf, is indented for people, or gets its final newline. Long responses are
compressed, except watches, whose events would be delayed. Source: k8s.io/apiserver
`endpoints/handlers/responsewriters` and its filters.
"""

import zlib
from collections.abc import Callable

import orjson
from msgspec.structs import replace

from podling.controlplane.apiserver.accounting import Account
from podling.controlplane.apiserver.audit.auditor import Auditor
from podling.controlplane.apiserver.heavy_work import HeavyWork
from podling.controlplane.apiserver.hook import Hook
from podling.controlplane.apiserver.request import negotiation
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, Sink
from podling.controlplane.apiserver.request.negotiation import (
    JSON,
    OBJECT_TYPES,
    ONLY_PLAIN,
    PROTOBUF,
    YAML,
)
from podling.controlplane.apiserver.request.routes import Route, is_true
from podling.kube.encoding import protobuf_encoder, strict_json, yaml_writer
from podling.kube.objects.errors import NotAcceptable

GZIP_FROM = 128 << 10
"""The size in bytes from which a response is compressed."""
GZIP_LEVEL = 1
"""The fastest compression level."""
_GZIP_WINDOW = zlib.MAX_WBITS | 16
BYTES_OF_A_VALUE = 256
"""The number of bytes whose compression costs as much as processing one JSON value."""
_INDENTED_FOR = ("curl", "Wget", "Mozilla/5.0")
"""The user agents that get indented JSON, because people read their output."""


Observer = Callable[[ApiRequest, Route, bool, int, float, Account], None]
"""Called for each request with its route, whether its resource is served, the status code, the
seconds until the response began or a list ended, and its account.
"""
ResponseObserver = Callable[[ApiRequest, Route, ApiResponse], None]


class Responses:
    """Encodes and compresses responses, and holds what records them for metrics and auditing."""

    def __init__(
        self,
        heavy: HeavyWork,
        ids: Callable[[], str],
        observe: Observer,
        auditor: Auditor | None,
        hook: Hook[ResponseObserver],
    ) -> None:
        self._hook = hook
        self.auditor = auditor
        self.observe = observe
        self._heavy = heavy
        self._server = ids()[:-12]
        """The prefix of this server's Audit-Ids. A counter follows it, since random IDs are
        slower.
        """
        self._count = 0

    def audit_id(self, request: ApiRequest) -> str:
        """Return the ID that connects a response with the audit events of its request."""
        self._count += 1
        return request.headers.get("audit-id") or f"{self._server}{self._count:012x}"

    async def finish(
        self, request: ApiRequest, route: Route, response: ApiResponse, audit_id: str
    ) -> ApiResponse:
        """Return the response in its final form, with headers, media type and compression."""
        if self._hook.attached is not None and route.is_resource:
            self._hook.attached(request, route, response)
        headers = {
            "Audit-Id": audit_id,
            "Cache-Control": "no-cache, private",
            **response.headers,
        }
        content_type, body = response.content_type, response.body
        if body and content_type == JSON and _is_object(route, response):
            media_type = response.negotiated or _media_type(request.header("accept"))
            content_type, body = await self._encoded(request, media_type, body)
        response = replace(response, body=body, content_type=content_type, headers=headers)
        # A proxied server has seen Accept-Encoding itself.
        as_it_is = route.verb == "watch" or route.subresource == "proxy" or response.relayed
        if not as_it_is and "gzip" in request.header("accept-encoding"):
            response = await self._compressed(response)
        return response

    async def _encoded(
        self, request: ApiRequest, media_type: str, body: bytes
    ) -> tuple[str, bytes]:
        """Convert a JSON object to the negotiated media type. Returns the type and the bytes."""
        if media_type == JSON and not _is_indented(request):
            return JSON, body if body.endswith(b"\n") else body + b"\n"
        weight = strict_json.weigh(body)
        return media_type, await self._heavy.run(weight, _encode, media_type, body)

    async def _compressed(self, response: ApiResponse) -> ApiResponse:
        headers = {**response.headers, "Content-Encoding": "gzip"}
        headers["Vary"] = ", ".join(filter(None, (response.headers.get("Vary"), "Accept-Encoding")))
        stream = response.stream
        if stream is None:
            body = response.body
            if len(body) <= GZIP_FROM:
                return response
            weight = len(body) // BYTES_OF_A_VALUE
            body = await self._heavy.run(weight, _gzip, body)
            return replace(response, body=body, headers=headers)
        if response.content_type not in OBJECT_TYPES:
            return response

        async def compress(sink: Sink) -> None:
            compressing = _GzipSink(sink)
            await stream(compressing)
            compressing.end()

        return replace(response, stream=compress, headers=headers)


def _is_object(route: Route, response: ApiResponse) -> bool:
    """Return whether a response body is an API object, a discovery document or a Status.

    The bodies of `/version` and of proxied responses, for example, are not.
    """
    if route.subresource == "proxy":
        return False
    return route.is_resource or response.status >= 400 or route.path.startswith("/api")


def _media_type(accept: str) -> str:
    """Choose the media type for a plain object, falling back to JSON if none is acceptable."""
    try:
        return negotiation.negotiate(accept, ONLY_PLAIN, OBJECT_TYPES).media_type
    except NotAcceptable:
        return JSON


def _encode(media_type: str, body: bytes) -> bytes:
    obj = orjson.loads(body)
    if media_type == PROTOBUF:
        return protobuf_encoder.encode(obj)
    if media_type == YAML:
        return yaml_writer.dumps(obj)
    return orjson.dumps(obj, option=orjson.OPT_INDENT_2)


def _is_indented(request: ApiRequest) -> bool:
    if pretty := request.query.get("pretty"):
        return is_true(pretty)
    if "pretty=1" in request.header("accept"):
        return True
    return request.header("user-agent").startswith(_INDENTED_FOR)


def _gzip(body: bytes) -> bytes:
    compressor = zlib.compressobj(GZIP_LEVEL, wbits=_GZIP_WINDOW)
    return compressor.compress(body) + compressor.flush()


class _GzipSink:
    """A `messages.Sink` that compresses data with gzip as it is written."""

    def __init__(self, sink: Sink) -> None:
        self._sink = sink
        self._compressor = zlib.compressobj(GZIP_LEVEL, wbits=_GZIP_WINDOW)

    @property
    def buffered(self) -> int:
        return self._sink.buffered

    def write(self, data: bytes) -> None:
        self._sink.write(self._compressor.compress(data))

    def end(self) -> None:
        """Flush the compressor at the end of the response."""
        self._sink.write(self._compressor.flush())

    async def drain(self) -> None:
        await self._sink.drain()

    def abort(self) -> None:
        self._sink.abort()
