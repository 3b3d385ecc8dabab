"""Reads and checks the AdmissionReview that a webhook responds with. Pure."""

from typing import Any

import msgspec
import orjson
from msgspec import Struct

from podling.kube.encoding import go_base64
from podling.kube.objects.errors import ApiError

GROUP = "admission.k8s.io"


class BadResponse(Exception):
    """A response that counts as a failed call. The message is in upstream's words."""


class _Status(Struct):
    code: int | None = None
    reason: str | None = None
    message: str | None = None
    details: dict[str, Any] | None = None


class Response(Struct, rename="camel"):
    uid: str | None = None
    allowed: bool | None = None
    status: _Status | None = None
    patch: str | None = None
    """The JSON patch, in base64."""
    patch_type: str | None = None
    audit_annotations: dict[str, str | None] | None = None
    warnings: list[str | None] | None = None

    def __post_init__(self) -> None:
        if self.patch:
            go_base64.decode(self.patch)  # Invalid base64 makes the whole review undecodable.

    def denial(self, webhook: str) -> ApiError:
        """Return the client's error for a response that does not allow the request."""
        status = self.status or _Status()
        why = status.message or status.reason
        text = f'admission webhook "{webhook}" denied the request'
        return ApiError(
            f"{text}: {why}" if why else f"{text} without explanation",
            code=min(max(status.code or 0, 400), 599),
            reason=status.reason or "",
            details=status.details,
        )

    def operations(self) -> list[Any]:
        """Return the operations of the JSON patch. Raises BadResponse."""
        if not self.patch:
            return []
        try:
            operations = orjson.loads(go_base64.decode(self.patch)) or []
        except ValueError as error:
            raise BadResponse(f"received undecodable patch in webhook response: {error}") from None
        if not isinstance(operations, list):
            raise BadResponse("received undecodable patch in webhook response: not a list")
        if operations and self.patch_type != "JSONPatch":
            raise BadResponse(f'unsupported patch type "{self.patch_type}"')
        return operations


class _Review(Struct, rename="camel"):
    api_version: str | None = None
    kind: str | None = None
    response: Response | None = None


_DECODER = msgspec.json.Decoder(_Review)


def read(body: bytes, uid: str, version: str, *, mutating: bool) -> Response:
    """Return the response to the review `uid`, sent in this `version`. Raises BadResponse."""
    try:
        review = _DECODER.decode(body.decode(errors="replace"))  # As Go reads it.
    except (msgspec.DecodeError, RecursionError) as error:
        text = f"failed to call webhook: couldn't get version/kind; json parse error: {error}"
        raise BadResponse(text) from None
    response = review.response
    if response is not None and version == "v1beta1":
        response.patch_type = "JSONPatch"
    elif mistake := _mistake(review, uid, mutating=mutating):
        raise BadResponse(f"received invalid webhook response: {mistake}")
    assert response is not None
    return response


def _mistake(review: _Review, uid: str, *, mutating: bool) -> str:
    response = review.response
    if response is None:
        return "webhook response was absent"
    group, _, version = (review.api_version or "").rpartition("/")
    found = f"{group}/{version}, Kind={review.kind or ''}"
    wanted = f"{GROUP}/v1, Kind=AdmissionReview"
    has_patch, has_type = bool(response.patch), response.patch_type is not None
    mistakes = (
        (response.uid != uid, f'expected response.uid="{uid}", got "{response.uid or ""}"'),
        (found != wanted, f"expected webhook response of {wanted}, got {found}"),
        (has_patch and not mutating, "validating webhook may not return response.patch"),
        (has_type and not mutating, "validating webhook may not return response.patchType"),
        (has_patch > has_type, "webhook returned response.patch but not response.patchType"),
        (has_type > has_patch, "webhook returned response.patchType but not response.patch"),
    )
    return next((text for is_wrong, text in mistakes if is_wrong), "")
