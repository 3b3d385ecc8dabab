"""Content negotiation: the Accept and Content-Type headers. Pure.

An Accept header is a list of media types whose parameters may request a transformation, for example
`application/json;as=Table;v=v1;g=meta.k8s.io`. The first that can be served wins, with higher `q`
first. Protobuf is written only for clients that accept nothing else, because objects are kept as
JSON. Sources: k8s.io/apiserver `handlers/negotiation`, and the Kubernetes document "Kubernetes API
concepts: aggregated discovery".
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import Enum, StrEnum
from functools import lru_cache

from podling.kube.objects import errors

JSON = "application/json"
YAML = "application/yaml"
PROTOBUF = "application/vnd.kubernetes.protobuf"

OBJECT_TYPES = (JSON, YAML, PROTOBUF)
"""The media types of objects and lists. Custom resources have no protobuf form, and watches have no
YAML form.
"""

META_GROUP = "meta.k8s.io"
DISCOVERY_GROUP = "apidiscovery.k8s.io"


class Shape(Enum):
    """A transformation of the response, such as Table. The value is Accept's `as` parameter."""

    PLAIN = ""
    TABLE = "Table"
    PARTIAL = "PartialObjectMetadata"
    PARTIAL_LIST = "PartialObjectMetadataList"
    DISCOVERY = "APIGroupDiscoveryList"


#: The API versions in which a client may request a transformed response.
_SHAPE_VERSIONS = {
    Shape.TABLE: (META_GROUP, ("v1", "v1beta1")),
    Shape.PARTIAL: (META_GROUP, ("v1", "v1beta1")),
    Shape.PARTIAL_LIST: (META_GROUP, ("v1", "v1beta1")),
    Shape.DISCOVERY: (DISCOVERY_GROUP, ("v2",)),
}

_WITHOUT_PROTOBUF = (Shape.TABLE, Shape.DISCOVERY)
"""The shapes without protobuf: upstream has none for Table, and clients read discovery as JSON."""

ONLY_PLAIN = frozenset({Shape.PLAIN})
OBJECT_SHAPES = frozenset({Shape.PLAIN, Shape.TABLE, Shape.PARTIAL, Shape.PARTIAL_LIST})
DISCOVERY_SHAPES = frozenset({Shape.PLAIN, Shape.DISCOVERY})


@dataclass(frozen=True, slots=True)
class Accepted:
    """The negotiated media type and shape of a response."""

    media_type: str
    shape: Shape = Shape.PLAIN
    version: str = ""
    """The version of the shape's API group, such as `v1` of `meta.k8s.io`."""
    untyped_items: bool = False
    """Whether the items of a PartialObjectMetadataList omit kind and apiVersion.

    This is set for a client that prefers protobuf but gets JSON, so that the items equal what it
    gets one by one.
    """

    @property
    def content_type(self) -> str:
        """The Content-Type of the response; clients choose their decoder by it."""
        if self.shape is Shape.DISCOVERY:
            return f"{self.media_type};g={DISCOVERY_GROUP};v={self.version};as={self.shape.value}"
        return self.media_type

    @property
    def stream_type(self) -> str:
        """The Content-Type of a watch."""
        return self.media_type if self.media_type == JSON else f"{self.media_type};stream=watch"


class PatchType(StrEnum):
    """The patch formats; each value is the Content-Type."""

    JSON_PATCH = "application/json-patch+json"
    MERGE = "application/merge-patch+json"
    STRATEGIC_MERGE = "application/strategic-merge-patch+json"
    APPLY = "application/apply-patch+yaml"


@dataclass(frozen=True, slots=True)
class _Clause:
    media_type: str
    parameters: dict[str, str]
    quality: float


@lru_cache(maxsize=256)
def negotiate(
    accept: str,
    shapes: frozenset[Shape] = OBJECT_SHAPES,
    media_types: Sequence[str] = (JSON,),
    *,
    has_message: bool = True,
) -> Accepted:
    """Choose the best response format that the client accepts. Raises errors.NotAcceptable.

    `media_types` are those that the caller can write, in order of preference. For a kind without a
    protobuf message, only the metadata is available as protobuf.
    """
    if not accept.strip():
        return Accepted(media_types[0])
    clauses = sorted(map(_clause, accept.split(",")), key=lambda clause: -clause.quality)
    found = [
        accepted
        for clause in clauses
        if (accepted := _match(clause, shapes, media_types)) is not None
        and (has_message or accepted != Accepted(PROTOBUF))
    ]
    if not found:
        raise errors.NotAcceptable(accepted=list(media_types))
    alike = [accepted for accepted in found if accepted.shape is found[0].shape]
    best = next((one for one in alike if one.media_type != PROTOBUF), found[0])
    if best.shape is Shape.PARTIAL_LIST and best is not found[0]:
        return replace(best, untyped_items=True)
    return best


def body_type(content_type: str) -> str:
    """JSON, YAML or PROTOBUF for the Content-Type of a request body; none means JSON.

    Raises errors.UnsupportedMediaType.
    """
    given = media_type(content_type)
    if given in ("", "*/*", JSON):
        return JSON
    if given in (YAML, PROTOBUF):
        return given
    raise errors.UnsupportedMediaType(accepted=[JSON, YAML, PROTOBUF])


def patch_type(content_type: str, supported: Iterable[PatchType]) -> PatchType:
    """Return the patch format of a Content-Type. Raises errors.UnsupportedMediaType."""
    given = media_type(content_type)
    for candidate in supported:
        if candidate == given:
            return candidate
    raise errors.UnsupportedMediaType(accepted=[candidate.value for candidate in supported])


def media_type(content_type: str) -> str:
    """A Content-Type without its parameters."""
    return content_type.partition(";")[0].strip().lower()


def _clause(text: str) -> _Clause:
    media_type, *rest = text.split(";")
    pairs = (part.partition("=") for part in rest)
    parameters = {name.strip().lower(): value.strip().strip('"') for name, _, value in pairs}
    try:
        quality = float(parameters.get("q", "1"))
    except ValueError:
        quality = 0.0
    return _Clause(media_type.strip().lower(), parameters, quality)


def _match(clause: _Clause, shapes: frozenset[Shape], offered: Iterable[str]) -> Accepted | None:
    if clause.quality <= 0:
        return None
    media_type = _offered_type(clause.media_type, offered)
    if media_type is None:
        return None
    wanted = clause.parameters.get("as", "")
    version, group = clause.parameters.get("v", ""), clause.parameters.get("g", "")
    for shape in shapes:
        if shape.value == wanted:
            if shape in _WITHOUT_PROTOBUF and media_type == PROTOBUF:
                return None
            if shape is Shape.PLAIN:
                return None if group or version else Accepted(media_type)
            shape_group, versions = _SHAPE_VERSIONS[shape]
            if group == shape_group and version in versions:
                return Accepted(media_type, shape, version)
    return None


def _offered_type(requested: str, offered: Iterable[str]) -> str | None:
    for media_type in offered:
        if requested in (media_type, "*/*", media_type.partition("/")[0] + "/*"):
            return media_type
    return None
