"""The members of a backup that hold volumes and images.

volumes/NUMBER   all volumes (`operate.volumes.backup_stream`), in pieces of whole records
blobs/DIGEST     the manifests, configurations and layers of images
contents.json    the volumes and images that are complete
"""

import contextlib
import io
import itertools
import tarfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import IO, Final

import msgspec

from podling.aiokit.system import os_errors
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.controlplane.store.key_values import KeyValue
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.shared_store import SharedStore
from podling.operate.backups import saved_images, saved_volumes
from podling.operate.backups.saved_volumes import Volume
from podling.operate.volumes import backup_stream, records
from podling.operate.volumes.backup_stream import EDITS, Begin, End, Group, Record

NAME: Final = "contents.json"
VOLUMES, BLOBS = "volumes/", "blobs/"
PIECE: Final = 4 << 20


@dataclass(slots=True)
class Contents:
    volumes: dict[str, str] = field(default_factory=dict)
    """The claim of each volume, by the volume's directory."""
    images: dict[str, Descriptor] = field(default_factory=dict)
    failed_volumes: dict[str, str] = field(default_factory=dict)
    """Why a volume was not saved, by its claim."""
    failed_images: dict[str, str] = field(default_factory=dict)

    def failures(self) -> list[str]:
        kinds = {"volume": self.failed_volumes, "image": self.failed_images}
        return [
            f"the {kind} {name} was not saved: {why}"
            for kind, failed in kinds.items()
            for name, why in sorted(failed.items())
        ]


class Writer:
    """Adds these members to an archive. An OSError from it concerns the archive."""

    def __init__(self, archive: tarfile.TarFile, check_room: Callable[[int], None]) -> None:
        self._archive = archive
        self._check_room = check_room
        self._contents = Contents()

    def write(self, layout: Layout, cluster: Cluster, stored: Sequence[KeyValue]) -> Contents:
        """Add what the objects in a snapshot use."""
        contents, failed = self._contents, self._contents.failed_volumes
        self._add_images(SharedStore(layout.image_store), stored)
        volumes = {each.folder: each for each in saved_volumes.find(stored, failed)}
        stream = saved_volumes.collect(layout, cluster, volumes.values(), failed)
        with contextlib.closing(stream):
            for number, (piece, ended) in enumerate(_pieces(self._fitting(stream, volumes))):
                if why := self._lack_of_room(len(piece)):
                    lacking = volumes.keys() - contents.volumes.keys()
                    failed |= {volumes[folder].name: why for folder in lacking}
                    break
                self._add(f"{VOLUMES}{number:06}", io.BytesIO(piece))
                for folder in ended:
                    if volumes[folder].name not in failed:
                        contents.volumes[folder] = volumes[folder].name
        self._add(NAME, io.BytesIO(msgspec.json.encode(contents)))
        return contents

    def _fitting(self, stream: Iterable[Record], volumes: Mapping[str, Volume]) -> Iterator[Record]:
        """Leave out each volume that may not fit, so that no part of it takes the others' room."""
        fitting = set[int]()
        for record in stream:
            if isinstance(record, Group | Begin):
                fitting, needed = set(), 0
                for position, (folder, size) in enumerate(record.volumes):
                    if why := self._lack_of_room(needed + size):
                        self._contents.failed_volumes[volumes[folder].name] = why
                    else:
                        fitting.add(position)
                        needed += size
            if record.volume in fitting if isinstance(record, EDITS) else fitting:
                yield record

    def _lack_of_room(self, size: int) -> str:
        try:
            self._check_room(size)
        except OSError as error:
            return f"where the backup goes, {error.strerror}"
        return ""

    def _add_images(self, store: SharedStore, stored: Sequence[KeyValue]) -> None:
        added = set[str]()
        for name, manifest in saved_images.in_use(store, stored).items():
            try:
                digests = {each.digest for each in (manifest, *store.blobs_of(manifest))}
                self._check_room(sum(store.blob(each).stat().st_size for each in digests - added))
            except (InvalidImage, OSError) as error:
                self._contents.failed_images[name] = os_errors.describe(error)
                continue
            for digest in sorted(digests - added):
                with store.blob(digest).open("rb") as file:
                    self._add(BLOBS + digest, file)
            added |= digests
            self._contents.images[name] = manifest

    def _add(self, name: str, file: io.BufferedIOBase) -> None:
        member = tarfile.TarInfo(name)
        member.size, member.mode = file.seek(0, io.SEEK_END), 0o600
        file.seek(0)
        self._archive.addfile(member, file)


def _pieces(stream: Iterable[Record]) -> Iterator[tuple[bytearray, list[str]]]:
    """Yield each piece, with the directories of the volumes that end in it."""
    piece, folders = bytearray(), list[str]()
    for record in stream:
        if isinstance(record, Group | Begin):
            folders = [folder for folder, _ in record.volumes]
        piece += records.encode(record)
        if (is_last := isinstance(record, End)) or len(piece) >= PIECE:
            yield piece, folders if is_last else []
            piece = bytearray()


def members(archive: tarfile.TarFile, prefix: str) -> Iterator[tuple[str, IO[bytes]]]:
    """Yield the rest of the name and the content of each file whose name has this prefix."""
    for member in archive:
        if member.isfile() and member.name.startswith(prefix):
            file = archive.extractfile(member)
            assert file is not None
            yield member.name.removeprefix(prefix), file


def volume_records(archive: tarfile.TarFile) -> Iterator[Record]:
    return itertools.chain.from_iterable(
        backup_stream.decode(file.read) for _, file in members(archive, VOLUMES)
    )
