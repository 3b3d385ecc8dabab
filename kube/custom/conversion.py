"""Converts custom resources between versions, by changing `apiVersion` or through a webhook.

The webhook is called elsewhere: `review_request` builds its request, and `converted` checks its
response. Source: the Kubernetes page "Versions in CustomResourceDefinitions".
"""

import copy
from collections.abc import Mapping, Sequence
from typing import Any, Final

from podling.kube.objects import meta, names
from podling.kube.objects.meta import Object

_GROUP: Final = "apiextensions.k8s.io"
_REVIEW_VERSIONS: Final = ("v1", "v1beta1")
_FREE_METADATA: Final = ("labels", "annotations")
"""The only metadata that a webhook may change."""


class ConversionError(Exception):
    """The conversion webhook's response is unusable. The message is upstream's and goes to the
    client.
    """


def rename(obj: Object, api_version: str) -> Object:
    """Convert with strategy `None`: return the same object with another apiVersion."""
    return {**obj, "apiVersion": api_version}


def review_request(
    objects: Sequence[Object], api_version: str, versions: Sequence[str], uid: str
) -> Object:
    """Build the ConversionReview that asks a webhook to convert these objects to `api_version`.

    `versions` are the webhook's `conversionReviewVersions`; the first known one is used.
    """
    spoken = next((version for version in versions if version in _REVIEW_VERSIONS), None)
    if spoken is None:
        raise ConversionError("no supported conversion review versions")
    return {
        "apiVersion": f"{_GROUP}/{spoken}",
        "kind": "ConversionReview",
        "request": {"uid": uid, "desiredAPIVersion": api_version, "objects": list(objects)},
    }


def converted(request: Object, answer: Any) -> list[Object]:
    """Return the converted objects from a webhook's response, in the order of the request.

    They keep their original metadata, except for labels and annotations. Raises ConversionError.
    """
    asked = request["request"]
    originals, api_version = asked["objects"], asked["desiredAPIVersion"]
    prefix = (
        f"conversion webhook for {_described(originals[0])}" if originals else "conversion webhook"
    )
    try:
        results = _results(request, answer)
    except ConversionError as error:
        raise ConversionError(f"{prefix} failed: {error}") from None
    if len(results) != len(originals):
        found = f"returned {len(results)} objects, expected {len(originals)}"
        raise ConversionError(f"{prefix} {found}")
    objects = []
    for index, (original, result) in enumerate(zip(originals, results, strict=True)):
        try:
            _check(original, result, api_version)
            objects.append({**result, "metadata": _metadata(original, result)})
        except ConversionError as error:
            where = f"returned invalid converted object at index {index}"
            raise ConversionError(f"{prefix} {where}: {error}") from None
    return objects


def _described(obj: Object) -> str:
    group, _, version = str(obj.get("apiVersion")).rpartition("/")
    return f"{group}/{version}, Kind={obj.get('kind')}"


def _results(request: Object, answer: Any) -> list[Any]:
    if not isinstance(answer, Mapping):
        raise ConversionError("no response provided")
    is_v1 = request["apiVersion"] == f"{_GROUP}/v1"
    found = answer.get("apiVersion"), answer.get("kind")
    if is_v1 and found != (request["apiVersion"], request["kind"]):
        wanted = _described(request)
        raise ConversionError(
            f"expected webhook response of {wanted}, got {_described(dict(answer))}"
        )
    response = answer.get("response")
    if not isinstance(response, Mapping):
        raise ConversionError("no response provided")
    uid = request["request"]["uid"]
    if is_v1 and response.get("uid") != uid:
        raise ConversionError(f'expected response.uid="{uid}", got "{response.get("uid", "")}"')
    result = response.get("result") or {}
    if result.get("status") != "Success":
        text = f"response.result.status was '{result.get('status', '')}', not 'Success'"
        raise ConversionError(result.get("message") or text)
    objects = response.get("convertedObjects")
    return objects if isinstance(objects, list) else []


def _check(original: Object, result: Any, api_version: str) -> None:
    if not isinstance(result, dict):
        raise ConversionError("must be an object")
    if result.get("apiVersion") != api_version:
        found = f"(expected {api_version}, received {result.get('apiVersion', '')})"
        raise ConversionError(f"invalid groupVersion {found}")
    if result.get("kind") != original.get("kind"):
        found = f"(expected {original.get('kind')}, received {result.get('kind', '')})"
        raise ConversionError(f"invalid kind {found}")
    if "metadata" not in result:
        raise ConversionError("missing metadata in converted object")
    if not isinstance(result["metadata"], dict):
        raise ConversionError("invalid metadata in converted object")
    for field, shown in (("name", "name"), ("namespace", "namespace"), ("uid", "UID")):
        wanted = meta.metadata(original).get(field) or ""
        found = result["metadata"].get(field) or ""
        if found != wanted:
            raise ConversionError(f"must have the same {shown}: {wanted} != {found}")


def _metadata(original: Object, result: Object) -> Object:
    metadata = copy.deepcopy(dict(meta.metadata(original)))
    for field in _FREE_METADATA:
        given = result["metadata"].get(field)
        metadata.pop(field, None)
        if given is None:
            continue
        if not isinstance(given, dict):
            raise ConversionError(f"invalid metadata.{field} in converted object")
        for key, value in given.items():
            _check_pair(field, key, value)
        metadata[field] = given
    return metadata


def _check_pair(field: str, key: str, value: Any) -> None:
    if not isinstance(value, str):
        text = f"metadata.{field}[{key}] must be a string"
        raise ConversionError(f"{text} in converted object")
    errors = names.qualified_name_errors(key if field == "labels" else key.lower())
    if field == "labels":
        errors = errors or names.label_value_errors(value)
    if errors:
        raise ConversionError(f"metadata.{field}: Invalid value: {key!r}: {'; '.join(errors)}")
