"""What aggregated API servers add to discovery and OpenAPI. Pure.

Their documents are not trusted: the functions here raise ValueError for one that would break the
merged documents, which all clients read.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

import msgspec
import orjson

from podling.controlplane.apiserver.discovery import gnostic
from podling.kube.objects.meta import Object

_DEFINITIONS, _PARAMETERS = "#/definitions/", "#/parameters/"
_MALFORMED = (AttributeError, KeyError, OverflowError, RecursionError, TypeError)

#: An API group and one of its versions.
GroupVersion = tuple[str, str]


@dataclass(frozen=True, slots=True)
class RemoteVersion:
    """The last known state of one group version that an aggregated server serves."""

    group_priority: int
    version_priority: int
    resources: Sequence[Object] = ()
    """The resources in the form of aggregated discovery."""
    stale: bool = True
    """Whether the server is unavailable, so that `resources` may be out of date."""
    openapi_v3: bytes = b""
    swagger: Object = field(default_factory=dict)
    """The `paths` and `definitions` for OpenAPI v2."""


class RemoteVersions:
    """The group versions of all aggregated servers."""

    def __init__(self) -> None:
        self.all: dict[GroupVersion, RemoteVersion] = {}
        """Replaced on every change and never modified, so that readers can tell by its identity."""

    def set(self, key: GroupVersion, version: RemoteVersion | None) -> None:
        """Add, change or (with None) remove a group version."""
        if self.all.get(key) != version:
            others = {other: each for other, each in self.all.items() if other != key}
            self.all = others if version is None else {**others, key: version}


class _Resource(msgspec.Struct, rename="camel"):
    name: str
    kind: str = ""
    namespaced: bool = False
    singular_name: str = ""
    group: str = ""
    version: str = ""
    verbs: list[str] | None = None
    short_names: list[str] | None = None
    categories: list[str] | None = None


class _ResourceList(msgspec.Struct):
    resources: list[_Resource] | None = None


def resources(document: bytes, key: GroupVersion) -> list[Object]:
    """Convert an APIResourceList to the resources of aggregated discovery."""
    try:
        listed = msgspec.json.decode(document, type=_ResourceList).resources or []
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(f"not an APIResourceList: {error}") from None
    found: dict[str, Object] = {}
    for each in sorted(listed, key=lambda one: one.name):
        name, _, part = each.name.partition("/")
        group, version = (each.group, each.version) if each.version else key
        kind = {"group": group, "version": version, "kind": each.kind}
        # A subresource may be listed without its parent, as in the custom metrics API.
        shown = found.setdefault(name, _parent(name, namespaced=each.namespaced))
        served = {"responseKind": kind, "verbs": each.verbs or []}
        if part:
            shown.setdefault("subresources", []).append({"subresource": part, **served})
        else:
            names = {"shortNames": each.short_names, "categories": each.categories}
            shown |= served | {name: given for name, given in names.items() if given}
            shown["singularResource"] = each.singular_name or each.kind.lower()
    return list(found.values())


def _parent(name: str, *, namespaced: bool) -> Object:
    return {
        "resource": name,
        "responseKind": {"group": "", "version": "", "kind": ""},
        "scope": "Namespaced" if namespaced else "Cluster",
        "singularResource": "",
        "verbs": [],
    }


def openapi_v3(document: bytes) -> bytes:
    """Return an OpenAPI v3 document unchanged, after a check that it is one."""
    parsed = orjson.loads(document)
    if not isinstance(parsed, dict) or "openapi" not in parsed:
        raise ValueError("not an OpenAPI v3 document")
    return document


def swagger_part(document: bytes, key: GroupVersion) -> Object:
    """Return the paths of one group version in an OpenAPI v2 document, and what they refer to."""
    prefix = "/apis/{}/{}/".format(*key)
    try:
        whole = orjson.loads(document)
        paths = {
            path: _inlined(item, whole.get("parameters") or {})
            for path, item in whole["paths"].items()
            if path.startswith(prefix)
        }
        definitions: Object = {}
        wanted = list(_references(paths))
        while wanted:
            if (name := wanted.pop().removeprefix(_DEFINITIONS)) not in definitions:
                definitions[name] = whole["definitions"][name]
                wanted += _references(definitions[name])
        part = {"paths": paths, "definitions": definitions}
        gnostic.encode(part)
    except _MALFORMED as error:
        raise ValueError(f"not a usable OpenAPI v2 document: {error!r}") from None
    return part


def _inlined(value: Any, parameters: Object) -> Any:
    """Replace references to a document's shared parameters with the parameters themselves."""
    if isinstance(value, list):
        return [_inlined(each, parameters) for each in value]
    if not isinstance(value, dict):
        return value
    if str(value.get("$ref", "")).startswith(_PARAMETERS):
        return parameters[value["$ref"].removeprefix(_PARAMETERS)]
    return {name: _inlined(each, parameters) for name, each in value.items()}


def _references(value: Any) -> Iterator[str]:
    if isinstance(value, dict):
        if isinstance(value.get("$ref"), str):
            yield value["$ref"]
        value = list(value.values())
    if isinstance(value, list):
        for each in value:
            yield from _references(each)
