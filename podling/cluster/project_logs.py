"""The request for a project's logs, `GET /podling/v1/projects/NAMESPACE/logs`, and its client.

The parameters are the fields of `Query`. The response is a stream of `Line`s in time order, each a
line of JSON.
"""

from collections.abc import AsyncIterator

import msgspec

from podling.cluster import project_api
from podling.kube.client.client import Client
from podling.kube.objects.project_code import LOGS


class Query(msgspec.Struct, frozen=True, omit_defaults=True):
    service: str = ""
    since: float = 0.0
    """The Unix time of the earliest line."""
    release: int = 0
    search: str = ""
    tail: int = -1
    """How many of the last lines to begin with, or -1 for all."""
    follow: bool = False


class Line(msgspec.Struct, frozen=True, omit_defaults=True):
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


async def read(client: Client, project: str, query: Query) -> AsyncIterator[list[Line]]:
    """Yield the lines in batches, as they arrive. Raises ApiError and TransportError."""
    parameters = {name: str(each) for name, each in msgspec.to_builtins(query).items()}
    decoder, rest = msgspec.json.Decoder(Line), b""
    async with client.stream(project_api.path(project, LOGS), parameters) as stream:
        async for piece in stream:
            whole, _, rest = (rest + piece).rpartition(b"\n")
            if lines := decoder.decode_lines(whole):
                yield lines
