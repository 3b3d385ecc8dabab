"""Applies the body of a PATCH request to an object. Pure."""

from typing import Any, NamedTuple

import orjson

from podling.controlplane.apiserver.request.field_validation import Source
from podling.controlplane.apiserver.request.negotiation import PatchType
from podling.kube.encoding import strict_json
from podling.kube.kinds import Kind
from podling.kube.objects import errors
from podling.kube.objects.meta import Object
from podling.kube.patches import json_patch, manager_entries, merge_patch, strategic_merge
from podling.kube.patches.managed_fields import with_entries


class Patch(NamedTuple):
    """The body of a PATCH."""

    patch_type: PatchType
    value: Any
    source: Source


def decode(patch_type: PatchType, body: bytes) -> Patch:
    """Parse the body of a PATCH. Raises ApiError."""
    try:
        value, flaws = strict_json.loads(body)
    except ValueError as error:
        raise errors.BadRequest(f"the patch cannot be read: {error}") from error
    if patch_type is PatchType.JSON_PATCH and isinstance(value, list):
        if len(value) > json_patch.MAX_OPERATIONS:
            text = (
                "Request entity too large: The allowed maximum operations in a JSON patch is "
                f"{json_patch.MAX_OPERATIONS}, got {len(value)}"
            )
            raise errors.ApiError(text, code=413, reason=errors.RequestEntityTooLarge.REASON)
        if (unknown := _unknown_members(value)) or flaws:
            flaws = [f"json patch {text}" for text in strict_json.flaws_in_order(body, unknown)]
    return Patch(patch_type, value, Source(flaws))


def _unknown_members(operations: list[Any]) -> list[str]:
    return [
        f"[{index}].{name}"
        for index, operation in enumerate(operations)
        if isinstance(operation, dict)
        for name in operation.keys() - {"op", "path", "from", "value"}
    ]


def apply(kind: Kind, patch: Patch, doc: Object, type_name: str) -> Object:
    """Return the patched object, which shares nothing with `doc` or `patch`.

    Untouched `managedFields` are left out, since an update without them keeps the stored ones.
    That saves copying and checking half of the object.

    Raises errors.BadRequest for a malformed patch, and a 422 error for one that does not apply or
    would make the object too large.
    """
    expected = list if patch.patch_type is PatchType.JSON_PATCH else dict
    if not isinstance(patch.value, expected):
        raise errors.BadRequest(
            f"a patch of type {patch.patch_type.value} must be a JSON "
            f"{'list of operations' if expected is list else 'object'}"
        )
    try:
        patched = _apply(patch, doc, type_name)
    except ValueError as error:
        raise _patch_error(kind, doc, str(error)) from error
    metadata, entries = patched.get("metadata"), manager_entries.of(doc)
    if isinstance(metadata, dict) and metadata.get("managedFields") is entries:
        doc, patched = with_entries(doc, []), with_entries(patched, [])
    written = orjson.dumps(patched)
    # One that has more already, from another server, can still be relieved of its finalizers.
    if strict_json.has_more_values(written) and len(written) > len(orjson.dumps(doc)):
        text = f"the object would have more than {strict_json.MAX_VALUES} values"
        raise _patch_error(kind, doc, text)
    result: Object = orjson.loads(written)
    return result


def _apply(patch: Patch, doc: Object, type_name: str) -> Object:
    if patch.patch_type is PatchType.JSON_PATCH:
        return json_patch.apply(doc, patch.value)
    if patch.patch_type is PatchType.MERGE:
        return merge_patch.apply(doc, patch.value)
    return strategic_merge.apply(doc, patch.value, type_name)


def _patch_error(kind: Kind, doc: Object, text: str) -> errors.ApiError:
    """Its details are empty, as upstream: with a name there, kubectl would not show the message."""
    name = str((doc.get("metadata") or {}).get("name", ""))
    return errors.ApiError(
        f'the patch cannot be applied to {kind.resource} "{name}": {text}',
        code=422,
        reason=errors.Invalid.REASON,
    )
