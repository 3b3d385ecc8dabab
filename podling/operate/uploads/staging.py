"""The blobs that one project is uploading to this machine. All methods block.

They are kept in the directory of unfinished image pulls, and are deleted a day after the client
last announced the image by sending its manifest (an *offer*). Nothing is synced: a blob enters the
store only once its digest has been checked, and the client sends what is missing.

    ingest/upload_<project>_<digest>_<size>    as much of a blob as has arrived
    ingest/upload_<project>_<digest>_0.blobs   the files that the offer of this manifest needs
"""

import contextlib
import os
from collections.abc import Sequence
from pathlib import Path

from podling.aiokit.files import room
from podling.cluster.project_api import BLOBS_MAX, BYTES_MAX, Wanted
from podling.node.images.descriptors import Descriptor
from podling.node.images.image_store import INGEST, ImageStore


class NotWanted(Exception):
    """A client has sent a part of a blob that the server has not asked for, or whose earlier parts
    have been deleted.
    """


class Staging:
    """The files of one project's partly uploaded blobs.

    Methods raise OSError, and InvalidImage for a malformed digest.
    """

    def __init__(self, store: ImageStore, project: str) -> None:
        self._store = store
        self._folder = store.folder / INGEST
        self._prefix = f"upload_{project}_"

    def file(self, blob: Descriptor) -> Path:
        return self._folder / f"{self._prefix}{self._store.blob(blob.digest).name}_{blob.size}"

    def expect(self, manifest: Descriptor, blobs: Sequence[Descriptor]) -> list[Wanted]:
        """Accept uploads of these blobs from now on, and return those that are still incomplete."""
        self._folder.mkdir(mode=0o700, exist_ok=True)
        note, files = self._note(manifest), [*map(self.file, blobs)]
        self._evict_other_uploads({note, *files})
        note.write_text("\n".join(each.name for each in files))
        wanted = []
        for blob, file in zip(blobs, files, strict=True):
            file.touch(0o600)
            if (size := file.stat().st_size) < blob.size:
                wanted.append(Wanted(blob, size))
        room.check(self._folder, sum(each.blob.size - each.offset for each in wanted))
        return wanted

    def write(self, blob: Descriptor, offset: int, part: bytes) -> None:
        """Write a part of a blob at `offset`. The same part may be sent twice. Raises NotWanted."""
        try:
            with self.file(blob).open("r+b") as file:
                if not 0 <= offset <= min(os.fstat(file.fileno()).st_size, blob.size - len(part)):
                    raise NotWanted
                room.check(self._folder, len(part))
                file.seek(offset)
                file.write(part)
        except FileNotFoundError:
            raise NotWanted from None

    def forget(self, manifest: Descriptor, blobs: Sequence[Descriptor]) -> None:
        for path in (self._note(manifest), *map(self.file, blobs)):
            path.unlink(missing_ok=True)

    def clear(self) -> None:
        """Delete all of the project's partial uploads. A client that is still sending must start
        again.
        """
        for path in self._folder.glob(f"{self._prefix}*"):
            path.unlink(missing_ok=True)

    def _note(self, manifest: Descriptor) -> Path:
        return self.file(Descriptor("", manifest.digest, 0)).with_suffix(".blobs")

    def _evict_other_uploads(self, needed: set[Path]) -> None:
        """Delete the project's partial uploads other than `needed`, if together they exceed its
        limits.
        """
        others = set(self._folder.glob(f"{self._prefix}*")) - needed
        sizes = [int(each.stem.rpartition("_")[2]) for each in others | needed]
        if sum(sizes) <= BYTES_MAX and len(sizes) <= BLOBS_MAX:
            return
        for path in others:
            with contextlib.suppress(FileNotFoundError):
                path.unlink()
