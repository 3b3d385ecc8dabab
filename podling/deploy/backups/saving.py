"""Downloads the backup of a project's volumes into a local file."""

import contextlib
from collections.abc import Iterator
from io import BytesIO
from pathlib import Path
from typing import BinaryIO

import msgspec

from podling.aiokit.files import output_files, room
from podling.deploy.model import ProjectError
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError, NotFound
from podling.operate.backups import destinations
from podling.operate.project_backups import archive, messages
from podling.operate.project_backups.messages import Done, Header, Part, Problem
from podling.operate.volumes import records

_DECODER = msgspec.msgpack.Decoder(Part | Done | Problem)


@contextlib.contextmanager
def needing_upgrade() -> Iterator[None]:
    try:
        yield
    except NotFound as error:
        if error.message.startswith("there is no "):
            raise ProjectError(
                "the cluster runs an older release of Podling; run there: podling upgrade"
            ) from None
        raise


async def save(client: Client, project: str, path: Path) -> tuple[Header, int]:
    """Write a backup to `path` if it is whole, and return its header and size.

    Raises ProjectError, OSError, ApiError and TransportError.
    """
    with needing_upgrade(), _writing(path) as file:
        header = await _download(client, project, file)
        size = file.tell()
    with contextlib.suppress(ApiError, TransportError):  # The backup itself has succeeded.
        await client.raw("POST", messages.path(project, "saved"), body=msgspec.json.encode(header))
    return header, size


def _writing(path: Path) -> contextlib.AbstractContextManager[BinaryIO]:
    if destinations.has_content(path) and not output_files.is_standard_output(path):
        with path.open("rb") as file:
            if file.read(len(archive.MAGIC)) != archive.MAGIC:
                raise ProjectError(
                    f"{path} exists and is not a project's backup, so it was left as it is; "
                    "choose another name, or delete that file first"
                )
    return destinations.writing(path)


async def _download(client: Client, project: str, file: BinaryIO) -> Header:
    rest = b""
    async with client.stream(messages.path(project)) as stream:
        async for piece in stream:
            whole, rest = records.split(rest + piece)
            room.check(file.fileno(), len(whole))
            for frame in map(_DECODER.decode, records.frames(BytesIO(whole).read)):
                if isinstance(frame, Problem):
                    raise ProjectError(f"{frame.text}; no backup was written")
                if isinstance(frame, Done):
                    return frame.header
                file.write(frame.data)
    raise ProjectError("the server has stopped in the middle, so no backup was written; try again")
