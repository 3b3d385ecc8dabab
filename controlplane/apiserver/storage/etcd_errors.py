"""Converts etcd's gRPC errors into storage errors.

etcd's clients distinguish errors by their text (api/v3rpc/rpctypes), because several share a code.
"""

import grpc

from podling.controlplane.apiserver.storage.etcd_endpoints import NEVER_LEFT
from podling.controlplane.apiserver.storage.interface import (
    FutureRevision,
    NoSpace,
    OutcomeUnknown,
    StorageError,
    TooLarge,
    TooManyRequests,
    Unavailable,
)

_BY_TEXT: tuple[tuple[str, type[StorageError]], ...] = (
    ("mvcc: required revision is a future revision", FutureRevision),
    ("mvcc: database space exceeded", NoSpace),
    ("etcdserver: too many requests", TooManyRequests),
    ("etcdserver: request is too large", TooLarge),
    ("larger than max", TooLarge),
    ("etcdserver: no leader", Unavailable),
    *((text, Unavailable) for text in NEVER_LEFT),
)
COMPACTED = "mvcc: required revision has been compacted"
_MEANT: tuple[tuple[str, str], ...] = (
    ("Unwrap failed", "etcd closed the TLS connection; it may require a client certificate"),
    ("CERTIFICATE_VERIFY_FAILED", "etcd's certificate is not signed by the trusted CA"),
    ("WRONG_VERSION_NUMBER", "etcd does not speak TLS: use an http URL, not https"),
)
"""Error texts of the TLS library, each with its most likely cause."""
_UNANSWERED = (
    grpc.StatusCode.UNAVAILABLE,
    grpc.StatusCode.DEADLINE_EXCEEDED,
    grpc.StatusCode.CANCELLED,
    grpc.StatusCode.UNKNOWN,
    grpc.StatusCode.INTERNAL,
)


def is_compacted(error: grpc.RpcError) -> bool:
    return COMPACTED in _text(error)


def to_storage_error(error: grpc.RpcError, *, writing: bool) -> StorageError:
    """Convert a gRPC error. If `writing`, a missing response means that the outcome is unknown."""
    text = _text(error)
    for part, kind in _BY_TEXT:
        if part in text:
            return kind(text)
    if isinstance(error, grpc.aio.AioRpcError) and error.code() in _UNANSWERED:
        return OutcomeUnknown(text) if writing else Unavailable(text)
    return StorageError(text)


def _text(error: grpc.RpcError) -> str:
    if not isinstance(error, grpc.aio.AioRpcError):
        return str(error)
    text = error.details() or error.code().name
    meant = [meaning for words, meaning in _MEANT if words in text]
    return "; ".join([text, *meant])
