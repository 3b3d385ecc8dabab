"""The spans of requests, as a collector receives them."""

import pytest
from aiohttp import web
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from podling.proxy.mesh import trace_context, traces
from tests.proxy.mesh.world import responding
from tests.waiting import until

TRACE, PARENT = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"


@pytest.fixture(autouse=True)
def _impatient(monkeypatch):
    monkeypatch.setattr(traces, "FLUSH_SECONDS", 0.01)
    monkeypatch.setattr(traces, "PAUSES", (0.01,))


async def traced(world, collect, **values):
    await world.service("otel", port_name="otlp")
    await world.endpoint("otel", collect)
    await world.service(trace_collector=f"otel:{world.port}", **values)
    await world.endpoint()
    return await world.caller()


async def test_a_span_joins_its_callers_trace_and_is_the_parent_of_the_endpoints(world):
    spans = []

    async def collect(request):
        assert (request.path, request.content_type) == ("/v1/traces", "application/x-protobuf")
        for resource in ExportTraceServiceRequest.FromString(await request.read()).resource_spans:
            spans.extend(resource.scope_spans[0].spans)
        return web.Response()

    caller = await traced(world, collect, trace_percent="0")
    assert (await caller.seen())["headers"]["traceparent"].endswith("-00")
    headers = {"traceparent": f"00-{TRACE}-{PARENT}-01", "tracestate": "a=b"}
    seen = (await caller.seen(path="/cart?token=secret", headers=headers))["headers"]
    await until(lambda: spans, "a span")
    (span,) = spans
    assert (span.trace_id.hex(), span.parent_span_id.hex(), span.name) == (TRACE, PARENT, "GET")
    assert (seen["traceparent"], seen["tracestate"]) == (
        f"00-{TRACE}-{span.span_id.hex()}-01",
        "a=b",
    )
    values = {one.key: one.value.string_value or one.value.int_value for one in span.attributes}
    wanted = {"url.path": "/cart", "podling.caller": "default/client"}
    assert (wanted | {"http.response.status_code": 200}).items() <= values.items()


async def test_spans_that_cannot_be_sent_are_dropped_and_counted(world, monkeypatch):
    monkeypatch.setattr(traces, "QUEUED_MAX", 2)
    caller = await traced(world, responding(503))
    assert {await caller.status() for _ in range(10)} == {200}
    assert "status 503" in await world.event("web", "TracesDropped")
    tracer = world.meshes["a"].http.tracer
    await until(lambda: [one.value for one in next(tracer.collect()).samples] == [0, 10], "counts")


@pytest.mark.parametrize(
    ("header", "valid"),
    [
        (f"00-{TRACE}-{PARENT}-01", True),
        (f"01-{TRACE}-{PARENT}-01-later", True),
        (f"00-{TRACE}-{PARENT}-01-more", False),
        (f"ff-{TRACE}-{PARENT}-01", False),
        (f"00-{TRACE.upper()}-{PARENT}-01", False),
        (f"00-{'0' * 32}-{PARENT}-01", False),
        (f"00-{TRACE}-{'0' * 16}-01", False),
    ],
)
def test_only_a_valid_traceparent_is_continued(header, valid):
    assert (trace_context.parse(header.encode()) is not None) == valid
