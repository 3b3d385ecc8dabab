"""Checks a backup, uploads it, and has the cluster make new volumes from it."""

import asyncio
import contextlib
import os
from collections.abc import Callable, Collection
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO, Final, Self

import msgspec
import xxhash

from podling.deploy.model import ProjectError
from podling.deploy.targets import uploads
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError
from podling.operate.project_backups import archive, messages
from podling.operate.project_backups.messages import Fill, Filled, Header

PART_MAX: Final = 2 << 20
RESTARTS_MAX: Final = 3


@dataclass(frozen=True, slots=True)
class Backup:
    """An open file that has been found to be whole."""

    file: BinaryIO
    header: Header
    sizes: dict[str, int]
    digest: str
    """It names the upload, so that a repeated command continues that."""

    @classmethod
    def checked(cls, path: Path, file: BinaryIO) -> Self:
        """Raises ProjectError and OSError."""
        if not file.seekable():
            raise ProjectError(f"{path} is a pipe, but a restore reads its file twice")
        try:
            with archive.reading(file) as (header, stream):
                sizes = archive.sizes(stream)
        except archive.Unusable as error:
            raise ProjectError(f"{path} {error}; nothing was changed") from None
        digest = xxhash.xxh3_128()
        file.seek(0)
        while part := file.read(PART_MAX):
            digest.update(part)
        return cls(file, header, sizes, digest.hexdigest())


class Upload:
    """Methods raise ProjectError, OSError, ApiError and TransportError."""

    def __init__(
        self, client: Client, project: str, backup: Backup, say: Callable[[str], None]
    ) -> None:
        self._client = client
        self._project = project
        self._backup = backup
        self._say = say

    async def fill(self, sources: dict[str, str], sets_password: Collection[str]) -> dict[str, str]:
        """Return the new PersistentVolume for each claim. The present ones are not touched.

        `sources` has the name in the backup for each claim.
        """
        path, body = messages.path(self._project, "places"), msgspec.json.encode([*sources])
        answer = await self._client.raw("POST", path, body=body)
        nodes = ",".join({*msgspec.json.decode(answer.body, type=dict[str, str]).values()})
        sizes = {claim: self._backup.sizes[source] for claim, source in sources.items()}
        try:
            await self._send(nodes)
            self._say(f"unpacking {sum(sizes.values()) / 1e6:.1f} MB")
            return await self._unpack(
                Fill(self._backup.digest, sizes, frozenset(sets_password), sources)
            )
        except ProjectError, ApiError:  # After other errors, a repeated command can continue.
            with contextlib.suppress(ApiError, TransportError):
                path = messages.path(self._project, "uploads")
                await self._client.raw("DELETE", path, query={"nodes": nodes})
            raise

    async def _send(self, nodes: str) -> None:
        file, now = self._backup.file, asyncio.get_running_loop().time
        size, progressed, reported = file.seek(0, os.SEEK_END), now(), now()
        offset, count, restarts = await self._put(nodes, 0, b""), PART_MAX, 0
        self._say(f"uploading {(size - offset) / 1e6:.1f} MB")
        while offset < size:
            try:
                stored = await self._put(nodes, offset, os.pread(file.fileno(), count, offset))
            except (ApiError, TransportError) as error:
                if not uploads.is_transient(error) or now() - progressed > uploads.RETRY_SECONDS:
                    raise
                count = max(count // 2, uploads.PART_MIN)
                await asyncio.sleep(uploads.PAUSE_SECONDS)
                continue
            if (restarts := restarts + (stored <= offset)) > RESTARTS_MAX:
                raise ProjectError(f"another restore of {self._project} is uploading its file")
            offset, progressed = stored, now()
            if progressed - reported > uploads.REPORT_SECONDS:
                reported = progressed
                self._say(f"uploading: {(size - offset) / 1e6:.1f} MB are left")

    async def _put(self, nodes: str, offset: int, part: bytes) -> int:
        answer = await self._client.raw(
            "PUT",
            messages.path(self._project, "uploads", self._backup.digest),
            query={"nodes": nodes, "offset": str(offset)},
            body=part,
            content_type="application/octet-stream",
        )
        return int(answer.body)

    async def _unpack(self, fill: Fill) -> dict[str, str]:
        path = messages.path(self._project, "volumes")
        filled = await uploads.post_patiently(self._client.transport, path, fill, Filled)
        if filled.problem:
            raise ProjectError(f"{filled.problem}; nothing was changed")
        return filled.volumes
