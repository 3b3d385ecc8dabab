"""Finds the directory in which the containers of a compose service keep what they write.

The kubelet names a directory that lasts as long as the pod. In it, each image and isolation level
has its own, since changes fit only the files that they were made to. That holds the layers of
`shim.isolation.kept_layers`, or CODE.
"""

import hashlib
from pathlib import Path
from typing import Final

from podling.aiokit.files import durable_files
from podling.node import container_notes, rootless
from podling.node.runtime.cri import container_process
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord

CODE: Final = "code"
"""The directory with a writable copy of packed code, where no overlay serves."""


def find(record: ContainerRecord, sandbox: SandboxRecord) -> Path | None:
    """Return the directory, or None if the container keeps nothing."""
    config = record.config
    top = config.annotations.get(container_notes.KEPT_FILES)
    # The cluster's directory is closed to another user who has no mount namespace.
    is_of_other = rootless.is_real_root() and container_process.other_user(record)
    users = sandbox.config.linux.security_context.namespace_options.userns_options
    if not top or (is_of_other and not sandbox.isolated) or users.uids:
        return None
    image = f"{config.image.image_ref or config.image.image} {sandbox.isolated}"
    return Path(top, hashlib.sha256(image.encode()).hexdigest()[:16])


def provide(record: ContainerRecord, sandbox: SandboxRecord) -> Path | None:
    """Like `find`, but create the directory. Raises OSError."""
    if kept := find(record, sandbox):
        durable_files.make_folder(kept, 0o700)
    return kept
