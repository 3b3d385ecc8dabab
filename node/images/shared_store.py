"""The image store, with a mark on each name that takes part in sharing between machines.

The mark is an annotation in the index. Pulling, loading or packing an image writes its entry anew,
without a mark, which makes the name this machine's own again.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Any, Final

from podling.aiokit.files import durable_files
from podling.node.images import descriptors, packed_names
from podling.node.images.descriptors import Descriptor
from podling.node.images.image_store import NAME, PINNED, Image, ImageStore

MARK: Final = "io.podling.image.sharing.v1"
OFFERED: Final = "offered"
"""It was loaded or packed here, and is still to be entered into the cluster's catalogue."""
ENTERED: Final = "entered"
"""It was loaded or packed here, and has been entered."""
COPY: Final = "copy"
"""It came from another machine."""
AWAITED: Final = "io.podling.image.awaited.v1"
"""The annotation with the Unix time at which a user packed or loaded code for later use."""


@dataclass(frozen=True, slots=True)
class Held:
    """A name in the index, whether or not its image is intact."""

    manifest: Descriptor
    mark: str
    is_pinned: bool
    awaited: int = 0


class SharedStore(ImageStore):
    def held(self) -> dict[str, Held]:
        return {entry["annotations"][NAME]: _held(entry) for entry in self._entries()}

    def is_copy(self, image: Image) -> bool:
        """Whether this machine has an image only because another one shares it."""
        return all(held.mark == COPY for name, held in self.held().items() if name in image.names)

    def offer(self, names: Collection[str]) -> None:
        """Mark loaded or packed images to be shared. A pulled image is never marked."""
        with self._editing_index() as entries:
            for entry in entries:
                name, found = entry["annotations"][NAME], _held(entry)
                is_own = found.mark != COPY or packed_names.is_reserved(name)
                if name in names and found.is_pinned and is_own:
                    entry["annotations"][MARK] = OFFERED

    def await_use(self, names: Collection[str], now: float) -> None:
        """Mark the code among these names to be kept for long, unless a pod runs it."""
        if code := [*filter(packed_names.is_reserved, names)]:
            with self._editing_index() as entries:
                for entry in entries:
                    if entry["annotations"][NAME] in code:
                        entry["annotations"] |= {MARK: OFFERED, AWAITED: str(int(now))}

    def note_entered(self, seen: Collection[tuple[str, Held]]) -> None:
        """Mark these names as entered, unless they have changed since they were seen."""
        with self._editing_index() as entries:
            for entry in entries:
                if (entry["annotations"][NAME], _held(entry)) in seen:
                    entry["annotations"][MARK] = ENTERED

    def drop(self, seen: Collection[tuple[str, Held]], *, collect: bool = True) -> None:
        """Remove these names, unless they have changed since they were seen."""
        with self._editing_index(collect=collect) as entries:
            entries[:] = [e for e in entries if (e["annotations"][NAME], _held(e)) not in seen]

    def name_copy(self, name: str, manifest: Descriptor, mark: str = COPY) -> None:
        """Unpack and name an image from elsewhere, unless the name is this machine's own.

        Raises InvalidImage and OSError, and then names nothing.
        """
        self.unpack(manifest, verify=False, name=name)
        durable_files.sync_folder(self.blob(manifest.digest).parent)
        fields = {"mediaType": manifest.media_type, "digest": manifest.digest}
        annotations = {NAME: name, PINNED: "pinned", MARK: mark}
        with self._editing_index() as entries:
            before = [entry for entry in entries if entry["annotations"][NAME] == name]
            if all(_held(entry).mark == COPY for entry in before):
                entries[:] = [entry for entry in entries if entry not in before]
                entries.append({**fields, "size": manifest.size, "annotations": annotations})

    def blobs_of(self, manifest: Descriptor) -> Iterable[Descriptor]:
        """Return the configuration and the layers of a manifest. Raises InvalidImage, OSError."""
        parsed = descriptors.manifest(self._read(manifest.digest))
        return dict.fromkeys((parsed.config, *parsed.layers))


def _held(entry: dict[str, Any]) -> Held:
    annotations = entry["annotations"]
    is_pinned = PINNED in annotations
    is_code = is_pinned and packed_names.is_reserved(annotations[NAME])
    mark = annotations.get(MARK, OFFERED if is_code else "")
    awaited = str(annotations.get(AWAITED, ""))
    return Held(
        descriptors.descriptor(entry), mark, is_pinned, int(awaited) if awaited.isdecimal() else 0
    )
