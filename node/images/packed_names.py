"""The names of projects' code, which say what their content is and belong to no registry. Pure.

Packed code runs on the node's files. An image that a deploy has built runs in its own.
"""

from typing import Final

REGISTRY: Final = "packed.podling.internal"
BUILT: Final = "built.podling.internal"
LABEL: Final = "io.podling.packed"


def name(project: str, manifest_digest: str) -> str:
    return f"{REGISTRY}/{project}@{manifest_digest}"


def of_built(project: str, manifest_digest: str) -> str:
    return f"{BUILT}/{project}@{manifest_digest}"


def is_packed(image: str) -> bool:
    """Whether a name is that of packed code, whether or not any has been packed under it."""
    return image.lower().startswith(f"{REGISTRY}/")


def is_built(image: str) -> bool:
    return image.lower().startswith(f"{BUILT}/")


def is_reserved(image: str) -> bool:
    """Whether the cluster shares and collects an image of this name, and never pulls it."""
    return is_packed(image) or is_built(image)


def belongs_to(image: str, project: str) -> bool:
    return image.partition("@")[0] in (f"{REGISTRY}/{project}", f"{BUILT}/{project}")
