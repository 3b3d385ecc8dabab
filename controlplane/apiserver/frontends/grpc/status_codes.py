"""Maps API errors to gRPC: a code, a message, and trailers with the details in two forms.

Clients drop trailers of over 8 KiB, and report another code then. So a long error is shortened.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple, NoReturn
from urllib.parse import quote

import grpc
import orjson
from google.rpc import error_details_pb2, status_pb2

from podling.controlplane.apiserver.storage import api_errors
from podling.controlplane.apiserver.storage.interface import StorageError
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object

STATUS_METADATA = "podling-status-bin"
DETAILS_METADATA = "grpc-status-details-bin"
DOMAIN = "podling.io"
TRAILER_BYTES_MAX = 7700
"""The most bytes for the message and the details. The rest is for names and other headers."""
SHORTENED = " ... (shortened)"
_UNESCAPED = bytes(range(0x20, 0x7F)).replace(b"%", b"")
_IDENTITY = ("name", "group", "kind", "uid")

_CODES = {
    400: grpc.StatusCode.INVALID_ARGUMENT,
    401: grpc.StatusCode.UNAUTHENTICATED,
    403: grpc.StatusCode.PERMISSION_DENIED,
    404: grpc.StatusCode.NOT_FOUND,
    405: grpc.StatusCode.UNIMPLEMENTED,
    408: grpc.StatusCode.DEADLINE_EXCEEDED,
    409: grpc.StatusCode.ABORTED,
    410: grpc.StatusCode.OUT_OF_RANGE,
    413: grpc.StatusCode.RESOURCE_EXHAUSTED,
    415: grpc.StatusCode.INVALID_ARGUMENT,
    422: grpc.StatusCode.INVALID_ARGUMENT,
    429: grpc.StatusCode.RESOURCE_EXHAUSTED,
    501: grpc.StatusCode.UNIMPLEMENTED,
    503: grpc.StatusCode.UNAVAILABLE,
    # Like a deadline that passed: it may have happened.
    504: grpc.StatusCode.DEADLINE_EXCEEDED,
    507: grpc.StatusCode.RESOURCE_EXHAUSTED,
}


class Failure(NamedTuple):
    """What a failed call sends besides its code."""

    message: str
    trailers: tuple[tuple[str, bytes], ...]

    @property
    def size(self) -> int:
        """The size on the wire, where the message is percent-encoded and the rest is in base64."""
        binary = sum(len(value) for _, value in self.trailers)
        return len(quote(self.message, safe=_UNESCAPED)) + binary * 4 // 3


def code_of(error: ApiError) -> grpc.StatusCode:
    if error.reason == "AlreadyExists":
        return grpc.StatusCode.ALREADY_EXISTS
    return _CODES.get(error.code, grpc.StatusCode.INTERNAL)


async def abort(context: Any, error: ApiError | StorageError) -> NoReturn:
    """End the call with `error`."""
    if isinstance(error, StorageError):
        error = api_errors.to_api_error(error)
    await context.abort(code_of(error), *failure_of(error))
    raise AssertionError("abort raises")


def failure_of(error: ApiError) -> Failure:
    """Return as much of the error as every client accepts."""
    return next(each for each in _ever_shorter(error) if each.size <= TRAILER_BYTES_MAX)


def _ever_shorter(error: ApiError) -> Iterator[Failure]:
    given: Sequence[object] = error.causes  # Those of a webhook can be anything.
    causes = [each for each in given if isinstance(each, dict)]
    yield _failure(error, error.message, causes)
    # The Kubernetes Status has everything, so it stays whole for as long as possible.
    for length, count in (1500, 2), (1000, 2), (200, 2):
        yield _failure(error, _shortened(error.message, length), causes[:count])
    for length, count in (800, 8), (600, 4), (200, 2):
        kept = [_with_short_texts(each) for each in causes[:count]]
        details = _with_short_texts(error.details) | {"causes": kept}
        message = _shortened(error.message, length)
        short = ApiError(message, code=error.code, reason=error.reason, details=details)
        yield _failure(short, message, kept)
    bare = ApiError(_shortened(error.message, 100), code=error.code, reason=error.reason[:63])
    yield _failure(bare, bare.message, [])


def _shortened(text: str, length: int) -> str:
    return text if len(text) <= length else text[:length] + SHORTENED


def _with_short_texts(fields: Object) -> Object:
    return {
        key: _shortened(value, 253) if isinstance(value, str) else value
        for key, value in fields.items()
    }


def _failure(error: ApiError, message: str, causes: Sequence[Object]) -> Failure:
    """Python's grpcio-status refuses details whose message is not that of the call."""
    standard = status_pb2.Status(code=code_of(error).value[0], message=message)
    for detail in _standard_details(error, causes):
        standard.details.add().Pack(detail)
    trailers = {
        STATUS_METADATA: orjson.dumps(error.to_status()),
        DETAILS_METADATA: standard.SerializeToString(),
    }
    return Failure(message, tuple(trailers.items()))


def _standard_details(error: ApiError, causes: Sequence[Object]) -> Iterator[Any]:
    info = error_details_pb2.ErrorInfo(reason=_constant(error.reason or "Unknown"), domain=DOMAIN)
    info.metadata.update({k: str(error.details[k]) for k in _IDENTITY if k in error.details})
    info.metadata["httpStatus"] = str(error.code)
    invalid = error_details_pb2.BadRequest()
    for cause in causes:
        field, reason, text = (str(cause.get(key) or "") for key in ("field", "reason", "message"))
        if field:
            invalid.field_violations.add(field=field, description=text, reason=_constant(reason))
        elif reason and (key := reason[0].lower() + reason[1:]) not in info.metadata:
            info.metadata[key] = text
    yield info
    if invalid.field_violations:
        yield invalid
    if error.retry_after:
        yield error_details_pb2.RetryInfo(retry_delay={"seconds": error.retry_after})


def _constant(reason: str) -> str:
    """Return a reason such as `NotFound` in the style of the standard details, `NOT_FOUND`."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "_", reason).upper()
