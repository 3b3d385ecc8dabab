"""Encodes finished requests as spans of the OpenTelemetry protocol. Pure.

Attribute names follow OpenTelemetry's semantic conventions for HTTP and Kubernetes.
"""

from collections.abc import Iterable, Mapping

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.common.v1.common_pb2 import AnyValue, KeyValue
from opentelemetry.proto.trace.v1 import trace_pb2

from podling.kube.objects import meta
from podling.proxy.mesh.spans import Span


def encode(spans: Iterable[Span], node: str) -> bytes:
    """Return the body of a request to `/v1/traces`, with one resource for each Service."""
    message = ExportTraceServiceRequest()
    scopes: dict[str, trace_pb2.ScopeSpans] = {}
    for span in spans:
        if span.service not in scopes:
            namespace, name = meta.split_key(span.service)
            described = {
                "service.name": f"{name}.{namespace}",
                "k8s.namespace.name": namespace,
                "k8s.node.name": node,
            }
            resource = message.resource_spans.add(resource={"attributes": _pairs(described)})
            scopes[span.service] = resource.scope_spans.add(scope={"name": "podling.io/mesh"})
        added = scopes[span.service].spans.add(
            trace_id=span.context.trace_id,
            span_id=span.context.span_id,
            parent_span_id=span.parent_id,
            name=span.name,
            kind=trace_pb2.Span.SPAN_KIND_SERVER,
            start_time_unix_nano=int(span.began * 1e9),
            end_time_unix_nano=int(span.ended * 1e9),
            attributes=_pairs(span.attributes),
        )
        if span.error is not None:
            added.status.code, added.status.message = trace_pb2.Status.STATUS_CODE_ERROR, span.error
    return message.SerializeToString()


def _pairs(attributes: Mapping[str, str | int]) -> list[KeyValue]:
    return [
        KeyValue(
            key=key,
            value=AnyValue(int_value=one) if isinstance(one, int) else AnyValue(string_value=one),
        )
        for key, one in attributes.items()
        if one
    ]
