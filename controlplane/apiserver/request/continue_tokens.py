"""Encodes and decodes the continue tokens of paginated lists. Pure.

A token is opaque to clients. It holds the revision of the whole list and the first key that has not
been returned, relative to the listed range:

    {"v": "meta.k8s.io/v1", "rv": 42, "start": "default/web-1"}   as base64

Revision -1 marks a list that continues at the current revision, because its original revision was
compacted. Source: k8s.io/apiserver's storage/continue.go.
"""

import base64
import binascii
from typing import NamedTuple

import orjson

from podling.kube.objects import errors

VERSION = "meta.k8s.io/v1"
INCONSISTENT = -1


class Position(NamedTuple):
    revision: int
    start: bytes
    """The full storage key at which the next page starts."""


def encode(position: Position, prefix: bytes) -> str:
    """Return the continue token for a position. `prefix` is the key prefix of the listed range."""
    start = position.start.removeprefix(prefix).decode()
    text = orjson.dumps({"v": VERSION, "rv": position.revision, "start": start})
    return base64.urlsafe_b64encode(text).decode().rstrip("=")


def decode(token: str, prefix: bytes) -> Position:
    """Return the position in a continue token. Raises errors.BadRequest."""
    try:
        padded = token + "=" * (-len(token) % 4)
        content = orjson.loads(base64.b64decode(padded, altchars=b"-_", validate=True))
        version, revision, start = content["v"], content["rv"], content["start"]
    except (ValueError, binascii.Error, KeyError, TypeError) as error:
        raise errors.BadRequest(f"continue key is not valid: {error}") from error
    if version != VERSION or type(revision) is not int or type(start) is not str:
        raise errors.BadRequest("continue key is not valid: unknown format")
    if revision == 0 or revision < INCONSISTENT or ".." in start.split("/"):
        raise errors.BadRequest("continue key is not valid: invalid revision or start key")
    return Position(revision, prefix + start.encode())


class ContinueExpired(errors.Expired):
    """A continue token's revision was compacted; `token` continues at the current one instead."""

    def __init__(self, token: str) -> None:
        super().__init__(
            "The provided continue parameter is too old to display a consistent list result. "
            "Start a new list without it, or use the continue token in this response to get the "
            "rest as it is now; what changed in between may then be missing or appear twice."
        )
        self._token = token

    def to_status(self) -> dict[str, object]:
        return {**super().to_status(), "metadata": {"continue": self._token}}
