"""What an API server and a kubelet say to each other about the kept logs of a project. Pure.

`GET PATH?request=JSON` takes a `Request`. The response has a JSON value on each line: a `Head`, the
`Line`s in time order, and the `Position` after them. An empty line says that the node is at work.
"""

import hashlib
from datetime import UTC, datetime
from typing import Annotated, Final

import msgspec

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

PATH: Final = "/projectLogs"
ERASED: Final = "podling.io/logs-erased"
"""The annotation of a Namespace with a Unix time. The logs of pods made before it are erased."""
LINE_START: Final = b'{"time":"'
"""How every encoded `Line` begins, so that sorting the encoded lines puts them in time order."""
MARK_END: Final = b'"is_mark":true}'
NEVER: Final = 253402300799.0
"""The last second that RFC 3339 can write."""


class Line(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """A line of a container's output, or a mark that stands for lines that cannot be shown."""

    time: str
    """In RFC 3339, with nanoseconds."""
    text: str
    """Without its line break. It may have control characters."""
    service: str = ""
    pod: str = ""
    node: str = ""
    stream: str = ""
    is_mark: bool = False
    """Whether `text` is Podling's, and says which lines are missing, and why."""


class Share(msgspec.Struct, frozen=True):
    """The pods of a service that belong to a release, and the time for which they do."""

    service: str
    fingerprint: str
    created_from: float = 0.0
    created_before: float = NEVER
    since: float = 0.0
    before: float = NEVER


class Position(msgspec.Struct, frozen=True, array_like=True):
    """How far a node's files have been read. It depends on no clock."""

    newest: int
    """The files up to this number have been read to their ends, except those in `offsets`."""
    offsets: dict[int, int]


class Request(msgspec.Struct, frozen=True, omit_defaults=True):
    key: Annotated[str, msgspec.Meta(pattern=r"^[-\w]+$")]
    service: str = ""
    since: float = 0.0
    search: str = ""
    tail: int = -1
    shares: list[Share] | None = None
    after: Position | None = None


class Head(msgspec.Struct, frozen=True):
    count: int
    """For a request with a `tail`, the number of lines that follow, without the marks."""


def erased_at(namespace: Object) -> int:
    text = meta.annotations(namespace).get(ERASED, "")
    return int(text) if text.isdecimal() and len(text) < 16 else 0


def key(namespace: Object) -> str:
    """Return the name under which nodes keep a namespace's logs, until they are erased."""
    return f"{meta.uid(namespace)}_{erased_at(namespace)}"


def stamp(seconds: float) -> str:
    """Return a Unix time as a `Line` has it. Such texts sort by time."""
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S.%f}000Z"


def fingerprint(spec: Object) -> str:
    """Return a hash of a pod's code, command, variables and files.

    It reads no field that gets a default, so a release's manifest gives the same as its pods.
    """
    container = spec["containers"][0]
    variables = [
        (
            it["name"],
            it.get("value", ""),
            it.get("valueFrom", {}).get("secretKeyRef", {}).get("name"),
        )
        for it in container.get("env", ())
    ]
    sources = [it.get("secretRef", {}).get("name") for it in container.get("envFrom", ())]
    mounted = (
        it.get("secret", {}).get("secretName") or it.get("image", {}).get("reference")
        for it in spec.get("volumes", ())
    )
    program = [container.get(each) or None for each in ("image", "command", "args")]
    content = msgspec.json.encode([program, variables, sources, [*filter(None, mounted)]])
    return hashlib.sha256(content).hexdigest()[:16]
