"""Verifies the uploaded blobs of an image, unpacks it, and registers its name in this machine's
image store.

This runs in a subprocess, because it would block an API server for seconds.
"""

import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import msgspec

from podling.aiokit.files import durable_files, room
from podling.aiokit.system import os_errors
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.user_ids import user_namespace
from podling.node.images import references
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.image_store import ImageStore
from podling.operate.uploads.staging import Staging


@dataclass(frozen=True, slots=True)
class Task:
    root: str
    project: str
    name: str
    manifest: Descriptor
    uploaded: list[Descriptor]
    """The blobs that the project has sent. Each is verified, even if the store already has that
    digest.
    """


class Outcome(msgspec.Struct):
    is_named: bool = False
    """Whether the image is now in the store.

    If it is not and `problem` is empty, the client must upload some blobs again.
    """
    problem: str = ""


def run(task: Task) -> Outcome:
    """Verify an uploaded image, unpack it and add it to the store, all in a subprocess, and wait
    for the result.
    """
    done = subprocess.run(
        [sys.executable, "-P", "-m", __name__],
        input=msgspec.json.encode(task),
        capture_output=True,
        check=False,
    )
    if done.returncode:
        said = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        return Outcome(problem=f"unpacking the image ended with status {done.returncode}: {said}")
    return msgspec.json.decode(done.stdout, type=Outcome)


def _name(task: Task) -> Outcome:
    layout = Layout(Path(task.root))
    store = ImageStore(layout.image_store)
    staging = Staging(store, task.project)
    try:
        user_namespace.enter(layout)
        with store.fetching():
            if [it for it in task.uploaded if not _take(store, staging.file(it), it)]:
                return Outcome()
            if task.uploaded:
                durable_files.sync_file_system(store.folder)
            staging.forget(task.manifest, task.uploaded)
            store.name(references.parse(task.name), task.manifest, pinned=True)
    except (OSError, ValueError, LauncherError) as error:
        return Outcome(problem=os_errors.describe(error))
    return Outcome(is_named=True)


def _take(store: ImageStore, path: Path, blob: Descriptor) -> bool:
    """Copy an uploaded blob into the store, and return whether it matched its digest.

    It is copied instead of moved, because the client could still write to the uploaded file.
    """
    room.check(store.folder, blob.size)
    is_in_use = store.has_blob(blob.digest)  # A power cut must not damage another image.
    try:
        with path.open("rb") as file, store.new_blob(blob.digest, durable=is_in_use) as copy:
            shutil.copyfileobj(file, copy)
    except FileNotFoundError, InvalidImage:
        path.unlink(missing_ok=True)
        return False
    return True


if __name__ == "__main__":
    given = msgspec.json.decode(sys.stdin.buffer.read(), type=Task)
    sys.stdout.buffer.write(msgspec.json.encode(_name(given)))
