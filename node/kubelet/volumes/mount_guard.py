"""Lets a pod mount a local volume only if it is open, and its directory has the recorded data."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

import msgspec

from podling.kube.objects import own_volumes, volume_state
from podling.kube.objects.meta import Object
from podling.node.kubelet.containers.references import MissingReferenceError
from podling.node.volume_marks import VolumeMarks


@contextlib.contextmanager
def admitted(volume: Object, volumes: Path) -> Iterator[None]:
    """Check that a PersistentVolume may be mounted, and keep it open while the block mounts it.

    Raises MissingReferenceError if it may not be mounted, and OSError.
    """
    if (record := volume_state.of(volume)) is None:
        yield
        return
    marks, folder = VolumeMarks(volumes), own_volumes.folder(volume["spec"]["csi"])
    with marks.locked():
        found = marks.directory(folder)
        if why := volume_state.why_not_mountable(record, found):
            raise MissingReferenceError(f"the volume cannot be used: {why}")
        if found.mark and found.mark.expects_data:
            marks.write(folder, msgspec.structs.replace(found.mark, expects_data=False))
        yield
