"""Decodes a request body from JSON, YAML or Kubernetes protobuf. Pure."""

from collections.abc import Sequence
from typing import Any, NamedTuple

import orjson

from podling.controlplane.apiserver.request import negotiation
from podling.controlplane.apiserver.request.field_validation import Source
from podling.kube import protobuf
from podling.kube.encoding import strict_json, strict_yaml
from podling.kube.objects import errors
from podling.kube.objects.meta import Object

MAX_BODY = 3 << 20
"""The largest request body in bytes, as in kube-apiserver."""
_BYTES_OF_A_VALUE = {negotiation.YAML: 4, negotiation.PROTOBUF: 16}
"""Estimated bytes per value, for media types whose values cannot be counted before parsing."""


class Decoded(NamedTuple):
    """A decoded body, with the duplicate fields that a parser would silently ignore."""

    obj: Object
    source: Source
    weight: int
    """An upper bound on the number of JSON values in the body."""


def weigh(content_type: str, body: bytes) -> int:
    """Estimate the cost of decoding a body, as a number of JSON values."""
    size = _BYTES_OF_A_VALUE.get(negotiation.media_type(content_type))
    return len(body) // size if size else strict_json.weigh(body)


def decode(content_type: str, body: bytes, *, find_duplicates: bool = True) -> Decoded:
    """The object in a body. Raises BadRequest, UnsupportedMediaType or RequestEntityTooLarge."""
    media_type = negotiation.body_type(content_type)
    if len(body) > MAX_BODY:
        raise errors.RequestEntityTooLarge(limit=MAX_BODY)
    if not body:
        raise errors.BadRequest("the body of the request is empty, an object was expected")
    value, duplicates = _parse(media_type, body, find_duplicates)
    if not isinstance(value, dict):
        raise errors.BadRequest("the body of the request must be an object")
    written = body if media_type == negotiation.JSON else orjson.dumps(value)
    if media_type == negotiation.PROTOBUF and strict_json.has_more_values(written):
        raise errors.BadRequest(f"the body has more than {strict_json.MAX_VALUES} values")
    text = body if media_type == negotiation.JSON else b""
    source = Source(duplicates, is_yaml=media_type == negotiation.YAML, json=text)
    return Decoded(value, source, strict_json.weigh(written))


def decode_optional(content_type: str, body: bytes) -> Object:
    """The options in the body of a DELETE, which may be empty."""
    return decode(content_type, body, find_duplicates=False).obj if body else {}


def _parse(media_type: str, body: bytes, find_duplicates: bool) -> tuple[Any, Sequence[str]]:
    try:
        if media_type == negotiation.PROTOBUF:
            return protobuf.decode(body), ()
        if media_type == negotiation.YAML:
            return strict_yaml.loads(body)
        return strict_json.loads(body, find_duplicates=find_duplicates)
    except ValueError as error:
        raise errors.BadRequest(f"the body of the request cannot be read: {error}") from error
    except RecursionError as error:
        raise errors.BadRequest("the body of the request is nested too deeply") from error
