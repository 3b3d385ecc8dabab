"""Reads the objects in the YAML or JSON text of an `Objects.Apply` call. Pure."""

import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

import orjson

from podling.kube.encoding import strict_json, strict_yaml
from podling.kube.objects import names
from podling.kube.objects.meta import Object

OBJECTS_MAX = 1000
NAME_BYTES_MAX = 1024
"""The longest name or namespace. With `OBJECTS_MAX`, it keeps a response below 4 MiB."""
_BETWEEN_JSON = re.compile(r"\s*(?:^---\s+)?", re.MULTILINE | re.ASCII)
_NOT_VERBATIM_IN_YAML = re.compile("[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")

#: A document's first line, its value, and the messages about its duplicate keys.
_Document = tuple[int, Any, list[str]]


class Place(NamedTuple):
    """Where an object stands in the text."""

    document: int
    """Counted from 1, including the empty documents."""
    line: int = 0
    """The line on which the document begins; 0 if it is not known."""
    item: int = 0
    """The position in the document's list, counted from 1; 0 if the document is no list."""

    def __str__(self) -> str:
        line = f" at line {self.line}" if self.line else ""
        return f"document {self.document}{line}" + (f", item {self.item}" if self.item else "")


class ManifestError(ValueError):
    """A document is malformed, or the text exceeds a limit there."""

    def __init__(self, place: Place, message: str) -> None:
        super().__init__(message)
        self.place = place


class _YamlFollows(Exception):
    """A text that begins with JSON goes on with YAML, so only the YAML parser can judge it."""


class Manifest(NamedTuple):
    """One object to apply."""

    place: Place
    api_version: str
    kind: str
    namespace: str
    name: str
    body: bytes
    """The object as JSON that means the same to a YAML parser, which reads what is applied."""


def read(text: str) -> list[Manifest]:
    """Return the objects in their order, with lists flattened. Raises ManifestError."""
    found: list[Manifest] = []
    for number, (line, value, duplicates) in enumerate(_parse(text), 1):
        if duplicates:  # This is also what a forgotten `---` looks like.
            raise ManifestError(Place(number, line), duplicates[0])
        if value is None:
            continue
        for item, obj in enumerate(_flattened(value), 1):
            place = Place(number, line, 0 if obj is value else item)
            if len(found) == OBJECTS_MAX:
                raise ManifestError(place, f"one call applies at most {OBJECTS_MAX} objects")
            found.append(_manifest(place, obj))
    return found


def segment_error(value: object) -> str:
    """Return why a value cannot be a name or a namespace, or "" if it can."""
    if not isinstance(value, str):
        return "must be a string"
    if len(value.encode()) > NAME_BYTES_MAX:
        return f"may not have more than {NAME_BYTES_MAX} bytes"
    return next(iter(names.path_segment_errors(value)), "")


def _parse(text: str) -> list[_Document]:
    """Parse JSON or else YAML. If both fail, raise the error of the parser that got further."""
    streams = [strict_yaml.documents(text.encode())]
    if text.lstrip().startswith("{"):
        if strict_json.has_more_values(text.encode()):
            raise ManifestError(Place(1), f"the text has more than {strict_json.MAX_VALUES} values")
        streams.insert(0, _json_documents(text))
    failures: list[ManifestError] = []
    for stream in streams:
        parsed: list[_Document] = []
        try:
            for document in stream:
                parsed.append(document)
        except _YamlFollows:
            continue
        except (ValueError, RecursionError) as error:
            why = error.brief if isinstance(error, strict_yaml.YamlError) else str(error)
            failures.append(ManifestError(Place(len(parsed) + 1), why))
        else:
            return parsed
    raise max(failures, key=lambda each: each.place)


def _json_documents(text: str) -> Iterator[_Document]:
    """Yield JSON documents that follow each other, as from jq, or that `---` separates."""
    decoder, end, line, counted = json.JSONDecoder(), 0, 1, 0
    while True:
        gap = _BETWEEN_JSON.match(text, end)
        if (start := gap.end() if gap else end) == len(text):
            return
        line, counted = line + text.count("\n", counted, start), start
        if text[start] != "{" and gap and "---" in gap[0]:
            raise _YamlFollows
        if text[start] != "{":  # This also bounds the documents, since their braces were counted.
            raise ValueError(f"line {line}: a JSON document must be an object")
        _, end = decoder.raw_decode(text, start)
        yield line, *strict_json.loads(text[start:end].encode())


def _flattened(value: Any) -> Iterator[Any]:
    if not _is_list(value):
        yield value
        return
    # The items of a list such as PodList need not repeat their type.
    kind = value["kind"].removesuffix("List")
    inherited = {"apiVersion": value.get("apiVersion"), "kind": kind} if kind else {}
    for item in value["items"] or ():
        yield from _flattened(inherited | item if isinstance(item, dict) else item)


def _is_list(value: Any) -> bool:
    match value:
        case {"kind": "List", "items": list() | None}:
            return True
        case {"metadata": {"name": str(name)}} if name:  # A custom kind may be called AllowList.
            return False
        case {"kind": str(kind), "items": list() | None}:
            return kind.endswith("List")
    return False


def _manifest(place: Place, obj: Any) -> Manifest:
    if not isinstance(obj, dict):
        raise ManifestError(place, "it must be an object with apiVersion, kind and metadata")
    for field in ("apiVersion", "kind"):
        if not obj.get(field) or not isinstance(obj[field], str):
            raise ManifestError(place, f"{field} is required, and must be a string")
    metadata: Object = obj["metadata"] if isinstance(obj.get("metadata"), dict) else {}
    name, namespace = (_or_empty(metadata.get(field)) for field in ("name", "namespace"))
    if name == "":
        hint = "; for generateName, use Objects.Create" if "generateName" in metadata else ""
        raise ManifestError(place, f"metadata.name is required{hint}")
    for field, value in (("name", name), ("namespace", namespace)):
        if wrong := segment_error(value):
            raise ManifestError(place, f"metadata.{field} {wrong}")
    return Manifest(place, obj["apiVersion"], obj["kind"], namespace, name, _encode(obj))


def _or_empty(value: Any) -> Any:
    return "" if value is None else value


def _encode(obj: Object) -> bytes:
    text = orjson.dumps(obj).decode()
    return _NOT_VERBATIM_IN_YAML.sub(lambda found: f"\\u{ord(found[0]):04x}", text).encode()
