"""Parses the manifests, indexes and configurations of images. Pure.

The OCI image specification and Docker's manifest version 2, schema 2, differ only in media types.
Sizes are in bytes, and digests are `sha256:` followed by 64 hexadecimal digits.
"""

import functools
import hashlib
import json
import platform
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from podling.aiokit.system import architectures
from podling.node.images import packed_names

INDEX: Final = "application/vnd.oci.image.index.v1+json"
MANIFEST: Final = "application/vnd.oci.image.manifest.v1+json"
CONFIG: Final = "application/vnd.oci.image.config.v1+json"
LAYER: Final = "application/vnd.oci.image.layer.v1.tar"
DOCKER_INDEX: Final = "application/vnd.docker.distribution.manifest.list.v2+json"
DOCKER_MANIFEST: Final = "application/vnd.docker.distribution.manifest.v2+json"
INDEXES: Final = frozenset({INDEX, DOCKER_INDEX})
MANIFESTS: Final = frozenset({MANIFEST, DOCKER_MANIFEST})
BYTECODE: Final = "io.podling.bytecode"

VARIANTS: Final = {
    "x86_64": ("", "v1", "v2", "v3", "v4"),
    "aarch64": ("", "v8", "v8.0", "v8.1", "v8.2", "v9"),
    "armv7l": ("v7", "", "v6", "v5"),
    "armv6l": ("v6", "v5", ""),
}
"""The acceptable CPU variants for each machine, the most compatible first."""
NESTING_LIMIT: Final = 8
"""The most nested indexes that are followed to reach a manifest."""
_REFERRERS: Final = frozenset({"io.containerd.manifest.subject", "vnd.docker.reference.type"})
"""The annotations that mark an index entry as metadata about an image, such as a signature."""


class InvalidImage(ValueError):
    """An image is malformed or cannot run on this machine; the message says why."""


@dataclass(frozen=True, slots=True)
class Descriptor:
    """An OCI descriptor: the media type, digest and size of a blob."""

    media_type: str
    digest: str
    size: int


@dataclass(frozen=True, slots=True)
class Manifest:
    config: Descriptor
    layers: tuple[Descriptor, ...]
    """The image's layers, the lowest first."""


@dataclass(frozen=True, slots=True)
class ImageConfig:
    """The default command, environment, user and other settings in an image's configuration."""

    entrypoint: tuple[str, ...]
    command: tuple[str, ...]
    environment: Mapping[str, str]
    user: str
    """The user as `name`, `uid`, `uid:gid` or `name:group`; empty means root."""
    working_directory: str
    stop_signal: str
    volumes: tuple[str, ...]
    diff_ids: tuple[str, ...]
    """Digests of the layers' uncompressed archives, the lowest first."""
    platform: str = ""
    """Such as `linux/amd64`; empty if the image names no architecture."""
    is_project: bool = False
    """Whether it has the label of a packed project."""
    bytecode: str = ""
    """The Python for which the modules of a packed project are compiled; see `bytecode`."""


@dataclass(frozen=True, slots=True)
class User:
    """The user and groups that a container's processes run as."""

    uid: int = 0
    gid: int = 0
    groups: tuple[int, ...] = ()
    """The user's supplementary groups from /etc/group."""
    home: str = "/"


def digest_of(content: bytes) -> str:
    return "sha256:" + hashlib.sha256(content).hexdigest()


def has_digest(content: bytes, digest: str) -> bool:
    """The digest may also be one of SHA-512. One of any other algorithm matches nothing."""
    algorithm, _, value = digest.partition(":")
    is_known = algorithm in ("sha256", "sha512")
    return is_known and hashlib.new(algorithm, content).hexdigest() == value


def check_digest(content: bytes, digest: str, what: str) -> None:
    """Raise InvalidImage unless `content` has this digest."""
    if not has_digest(content, digest):
        raise InvalidImage(f"{what} does not have the digest {digest}")


def chain_ids(diff_ids: Sequence[str]) -> list[str]:
    """Return the OCI chain ID of each layer, which identifies it together with all below it."""
    chain: list[str] = []
    for diff_id in diff_ids:
        chain.append(digest_of(f"{chain[-1]} {diff_id}".encode()) if chain else diff_id)
    return chain


def media_type(document: Mapping[str, Any]) -> str:
    """Return the media type of a manifest or index, inferring it if the document omits it."""
    return str(document.get("mediaType") or (INDEX if "manifests" in document else MANIFEST))


def descriptor(fields: Any) -> Descriptor:
    """Parse a descriptor from JSON fields. Raises InvalidImage."""
    try:
        return Descriptor(str(fields["mediaType"]), str(fields["digest"]), int(fields["size"]))
    except KeyError, TypeError, ValueError:
        raise InvalidImage(
            "not a descriptor: it must have a mediaType, a digest and a size"
        ) from None


def describe(content: bytes) -> Descriptor:
    """The descriptor of a manifest or an index. Raises InvalidImage."""
    return Descriptor(media_type(_read_manifest(content)), digest_of(content), len(content))


@functools.lru_cache(maxsize=2)  # That of packed code is long, and is read for each of its pieces.
def manifest(content: bytes) -> Manifest:
    """Parse an image manifest. Raises InvalidImage."""
    document = _read_manifest(content)
    if media_type(document) not in MANIFESTS:
        raise InvalidImage(f"{media_type(document)} is not supported")
    layers = tuple(descriptor(layer) for layer in document.get("layers") or [])
    return Manifest(descriptor(document.get("config")), layers)


def _read_manifest(content: bytes) -> dict[str, Any]:
    document = read_json(content)
    if document.get("schemaVersion") == 1 and "fsLayers" in document:
        raise InvalidImage(
            "the image is in Docker's old format, schema 1, which is not supported; "
            "use a newer tag, or build the image again"
        )
    return document


def own_platform() -> str:
    """Return the platform of the images that this machine runs, such as `linux/amd64`."""
    return f"linux/{architectures.in_go(platform.machine())}"


def for_this_machine(index: Mapping[str, Any], machine: str = "") -> Descriptor:
    """Return the index entry that best fits Linux on this CPU. Raises InvalidImage if none does.

    An entry without a platform, which is often another index, is taken only if no other fits.
    """
    machine = machine or platform.machine()
    architecture, variants = architectures.in_go(machine), VARIANTS.get(machine)
    fitting, offered = [], []
    for entry in entries(index):
        target = entry.get("platform") or {}
        system, processor, variant = (
            str(target.get(key) or "") for key in ("os", "architecture", "variant")
        )
        if not target:
            fitting.append((len(variants or ()) + 1, entry))
        elif (system, processor) == ("linux", architecture) and variant in (variants or [variant]):
            fitting.append((variants.index(variant) if variants else 0, entry))
        offered.append("/".join(filter(None, (system, processor, variant))))
    if not fitting:
        raise InvalidImage(
            f"no match for platform linux/{architecture} in manifest: it has {', '.join(offered)}"
        )
    return descriptor(min(fitting, key=lambda each: each[0])[1])


def entries(index: Mapping[str, Any]) -> list[dict[str, Any]]:
    """The entries of an index without signatures and attestations. Raises InvalidImage."""
    listed = index.get("manifests") or []
    if not isinstance(listed, list) or not all(map(_is_entry, listed)):
        raise InvalidImage("the manifests of an index must be a list of descriptors")
    return [entry for entry in listed if _REFERRERS.isdisjoint(entry.get("annotations") or ())]


def _is_entry(entry: Any) -> bool:
    return isinstance(entry, dict) and all(
        isinstance(entry.get(key) or {}, dict) for key in ("platform", "annotations")
    )


def image_config(content: bytes) -> ImageConfig:
    """Parse an image configuration. Raises InvalidImage."""
    document = read_json(content)
    settings = document.get("config") or {}
    processor = document.get("architecture")
    try:
        variables = (entry.partition("=") for entry in settings.get("Env") or [])
        return ImageConfig(
            entrypoint=tuple(settings.get("Entrypoint") or ()),
            command=tuple(settings.get("Cmd") or ()),
            environment={name: value for name, _, value in variables},
            user=str(settings.get("User") or ""),
            working_directory=str(settings.get("WorkingDir") or ""),
            stop_signal=str(settings.get("StopSignal") or ""),
            volumes=tuple(settings.get("Volumes") or ()),
            diff_ids=_diff_ids(document["rootfs"]["diff_ids"]),
            platform=f"{document.get('os') or 'linux'}/{processor}" if processor else "",
            is_project=packed_names.LABEL in (settings.get("Labels") or ()),
            bytecode=str(document.get(BYTECODE) or ""),
        )
    except (AttributeError, KeyError, TypeError) as error:
        raise InvalidImage(f"invalid image config: {error!r}") from None


def _diff_ids(given: Sequence[str]) -> tuple[str, ...]:
    """Validate `rootfs.diff_ids`: they become paths, and without any a container would run on the
    node's own files.
    """
    if not given or not all(re.fullmatch("sha256:[0-9a-f]{64}", str(each)) for each in given):
        raise InvalidImage("rootfs.diff_ids must be one or more SHA-256 digests")
    return tuple(given)


def read_json(content: bytes) -> dict[str, Any]:
    """Parse a JSON object. Raises InvalidImage."""
    try:
        document = json.loads(content)
    except ValueError as error:
        raise InvalidImage(f"not JSON: {error}") from None
    if not isinstance(document, dict):
        raise InvalidImage("not a JSON object")
    return document
