"""Reads and watches one object at one address of the API, over gRPC or with a token."""

import contextlib
import http.client
import json
import ssl
from collections.abc import Iterator
from http import HTTPStatus
from typing import Any, Protocol

import grpc

from podling.cluster.clients.api_client import HEADERS, NO_RESPONSE, round_trip
from podling.cluster.layout import ADMIN, Layout
from podling.controlplane.clusterpb import cluster_pb2 as pb
from podling.controlplane.clusterpb.cluster_pb2_grpc import ObjectsStub
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object

NAME = "counter"
REQUEST_SECONDS = 3.0
WATCH_SECONDS = 5
TEXT_MAX = 200
UNAVAILABLE_STATUSES = (
    HTTPStatus.TOO_MANY_REQUESTS,
    HTTPStatus.SERVICE_UNAVAILABLE,
    HTTPStatus.GATEWAY_TIMEOUT,
)
UNAVAILABLE_CODES = ("UNAVAILABLE", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED", "CANCELLED")
"""grpcio itself cancels a call that arrives as its server stops, with or without a grace period."""
CHANNEL_OPTIONS = (
    ("grpc.enable_http_proxy", 0),
    ("grpc.use_local_subchannel_pool", 1),
    # A replica must be asked in the first moments after its start.
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 100),
    # The rest is what the manual recommends for failover.
    ("grpc.min_reconnect_backoff_ms", 1000),
    ("grpc.keepalive_time_ms", 2000),
    ("grpc.keepalive_timeout_ms", 3000),
    ("grpc.http2.ping_timeout_ms", 3000),
    ("grpc.http2.max_pings_without_data", 0),
)


class Unavailable(Exception):
    """There was no answer, or one that tells a client to try again."""


class Expired(Unavailable):
    """A watch cannot be resumed, and the server has said so."""


class WrongAnswer(Exception):
    """The answer would mislead a client, or make it give up."""


class Door(Protocol):
    """`get` and `watch` raise Unavailable or WrongAnswer. Each is for one thread."""

    def get(self) -> Object: ...

    def watch(self, version: str) -> Iterator[Object]:
        """Yield the object's states after `version`, for a few seconds."""

    def close(self) -> None: ...


class GrpcDoor:
    def __init__(self, layout: Layout, address: str, kind: Kind, namespace: str) -> None:
        files = layout.certificate("ca"), layout.key(ADMIN), layout.certificate(ADMIN)
        tls = grpc.ssl_channel_credentials(*(file.read_bytes() for file in files))
        self._channel = grpc.secure_channel(address, tls, CHANNEL_OPTIONS)
        self._objects: Any = ObjectsStub(self._channel)
        self._kind = pb.Kind(api_version=kind.api_version, kind=kind.kind)
        self._namespace = namespace

    def get(self) -> Object:
        request = pb.GetRequest(kind=self._kind, namespace=self._namespace, name=NAME)
        try:
            return dict(json.loads(self._objects.Get(request, timeout=REQUEST_SECONDS).object))
        except grpc.RpcError as error:
            raise _of_code(error) from None

    def watch(self, version: str) -> Iterator[Object]:
        request = pb.WatchRequest(
            kind=self._kind, namespace=self._namespace, resource_version=version
        )
        try:
            for event in self._objects.Watch(request, timeout=WATCH_SECONDS):
                if event.object:
                    yield json.loads(event.object)
        except grpc.RpcError as error:
            raise _of_code(error) from None

    def close(self) -> None:
        self._channel.close()


class TokenDoor:
    def __init__(self, layout: Layout, address: str, path: str, token: str) -> None:
        tls = ssl.create_default_context(cafile=layout.certificate("ca"))
        self._reads = http.client.HTTPSConnection(address, timeout=REQUEST_SECONDS, context=tls)
        self._watches = http.client.HTTPSConnection(address, timeout=REQUEST_SECONDS, context=tls)
        self._path = path
        self._headers = HEADERS | {"Authorization": f"Bearer {token}"}

    def get(self) -> Object:
        path = f"{self._path}/{NAME}"
        try:
            response, body = round_trip(self._reads, "GET", path, b"", self._headers)
        except NO_RESPONSE as error:
            raise Unavailable(error) from None
        if response.status != HTTPStatus.OK:
            raise _of_status(response.status, body)
        return dict(json.loads(body))

    def watch(self, version: str) -> Iterator[Object]:
        path = f"{self._path}?watch=1&timeoutSeconds={WATCH_SECONDS}&resourceVersion={version}"
        with contextlib.suppress(*NO_RESPONSE), contextlib.closing(self._watches):
            self._watches.request("GET", path, None, self._headers)
            with self._watches.getresponse() as response:
                if response.status != HTTPStatus.OK:
                    raise _of_status(response.status, response.read())
                while (line := response.readline()).endswith(b"\n"):
                    event = json.loads(line)
                    if event["type"] == "ERROR":
                        raise _of_status(event["object"]["code"], line)
                    yield event["object"]

    def close(self) -> None:
        self._reads.close()
        self._watches.close()


def _of_code(error: grpc.RpcError) -> Exception:
    code = error.code().name
    if code == "OUT_OF_RANGE":
        return Expired()
    text = f"{code}: {error.details()}"
    return Unavailable(text) if code in UNAVAILABLE_CODES else WrongAnswer(text)


def _of_status(status: int, body: bytes) -> Exception:
    if status == HTTPStatus.GONE:
        return Expired()
    text = f"{status}: {' '.join(body[:TEXT_MAX].decode(errors='replace').split())}"
    return Unavailable(text) if status in UNAVAILABLE_STATUSES else WrongAnswer(text)
