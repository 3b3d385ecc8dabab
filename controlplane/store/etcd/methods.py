"""Describes a gRPC service for any frontend: each method's path, message types and handler.

A service is a plain object with a Python method for each one in the `.proto`: `HashKV` is
`hash_kv`. It receives a decoded message (or an async iterator of them) and the caller. It returns a
message to be encoded (or an async iterator of them), or raises StoreError. So a test can call it
without any connection. A message may also be encoded, or in pieces (see `large_responses`).
"""

import re
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from google.protobuf.descriptor import ServiceDescriptor
from google.protobuf.message import DecodeError, Message
from google.protobuf.message_factory import GetMessageClass

from podling.controlplane.store.errors import StoreError

#: (message or messages, caller) -> an awaitable message, or an asynchronous iterator of messages.
Handler = Callable[[Any, Any], Any]


class BadMessage(StoreError):
    """The request bytes cannot be decoded. The status code is the one that gRPC itself uses."""

    status = "INTERNAL"
    text = "the request is not a valid message of this method's type"


class Method(NamedTuple):
    """One method of a gRPC service, with its message types and its handler."""

    path: str
    """The HTTP/2 path: `/package.Service/Method`."""
    request: type[Message]
    response: type[Message]
    streams_in: bool
    """Whether the handler takes an async iterator of requests."""
    streams_out: bool
    """Whether the handler returns an async iterator of responses, rather than an awaitable."""
    handler: Handler

    def decode(self, data: bytes) -> Any:
        """Decode a request message. Raises BadMessage."""
        try:
            return self.request.FromString(data)
        except DecodeError as error:
            raise BadMessage from error


def methods_of(service: ServiceDescriptor, implementation: object) -> Mapping[str, Method]:
    """The methods that `implementation` has, by path."""
    found = {}
    for method in service.methods:
        handler = getattr(implementation, _snake_case(method.name), None)
        if handler is not None:
            path = f"/{service.full_name}/{method.name}"
            found[path] = Method(
                path,
                GetMessageClass(method.input_type),
                GetMessageClass(method.output_type),
                method.client_streaming,
                method.server_streaming,
                handler,
            )
    return found


def _snake_case(name: str) -> str:
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name).lower()
