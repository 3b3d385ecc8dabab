"""A hash of the mutable part of a container's spec. Pure.

It is stored in the runtime with the container, which is replaced when its spec's hash differs. Only
images can change in a bound pod, so the hash covers only name and image, and a newer kubelet sees
the containers of an older one as unchanged.
"""

import zlib

from podling.kube.objects.meta import Object


def spec_hash(spec: Object) -> str:
    """Return the hash of a container's name and image, as eight hexadecimal digits."""
    text = f"{spec['name']}\0{spec.get('image') or ''}"
    return f"{zlib.crc32(text.encode()):08x}"


def changed(spec: Object | None, recorded: str) -> bool:
    """Whether a container with the spec hash `recorded` was created from a different spec than this
    one.
    """
    return bool(spec and recorded and recorded != spec_hash(spec))
