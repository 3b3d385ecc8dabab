"""Finds the cosign signatures of an image in its registry, and verifies them against keys."""

import contextlib
import re
from collections.abc import AsyncGenerator, Sequence
from typing import Any, Final

from podling.node.images import descriptors, image_policy, signatures
from podling.node.images.descriptors import InvalidImage
from podling.node.images.references import Reference
from podling.node.images.registry import Registry, RegistryError
from podling.node.images.signatures import Signature

SIGNATURES_MAX: Final = 64
"""The most referrers, layers and signatures of one image that are examined, each."""

_NO_TYPE = None, "", "application/vnd.oci.empty.v1+json"
"""Under the fallback tag, cosign lists its bundles without their artifact type."""


class Unverified(RegistryError):
    """A registry or mirror has no valid signature of an image."""


async def signer(registry: Registry, image: Reference, keys: Sequence[str]) -> str:
    """Return the ID of a key that signed `image`, which has a digest. Raises RegistryError."""
    seen = 0
    async with contextlib.aclosing(_signatures(registry, image.digest)) as found:
        async for signature in found:
            for key in signatures.signers(signature, keys):
                return image_policy.key_id(key)
            seen += 1
            if seen == SIGNATURES_MAX:
                break
    cause = "it is not signed by any of the policy's keys" if seen else "it has no cosign signature"
    raise Unverified(f"the image policy refuses {image}: {cause}")


async def _signatures(registry: Registry, digest: str) -> AsyncGenerator[Signature]:
    tag = digest.replace(":", "-")
    old = _listed(await registry.attachment(f"manifests/{tag}.sig"), "layers")
    # Signatures are appended, and the newest is the likeliest to be by a current key.
    for layer in old[::-1][:SIGNATURES_MAX]:
        if layer.get("mediaType") == signatures.SIMPLE_SIGNING:
            content = await _content(registry, "blobs", layer)
            value = str(_annotations(layer).get(signatures.SIGNATURE))
            for signature in signatures.of_simple_signing(content, value, digest):
                yield signature
    for path in (f"referrers/{digest}", f"manifests/{tag}"):
        entries = _listed(await registry.attachment(path), "manifests")
        for entry in [*filter(_may_be_signature, entries)][::-1][:SIGNATURES_MAX]:
            for layer in _listed(await _content(registry, "manifests", entry), "layers")[:1]:
                if layer.get("mediaType") == signatures.BUNDLE:
                    content = await _content(registry, "blobs", layer)
                    for signature in signatures.of_bundle(content, digest):
                        yield signature


def _may_be_signature(entry: dict[str, Any]) -> bool:
    predicate = _annotations(entry).get("dev.sigstore.bundle.predicateType", signatures.PREDICATE)
    is_bundle = entry.get("artifactType") in (signatures.BUNDLE, *_NO_TYPE)
    return is_bundle and predicate == signatures.PREDICATE


async def _content(registry: Registry, folder: str, descriptor: dict[str, Any]) -> bytes:
    digest = str(descriptor.get("digest"))
    if not re.fullmatch("sha256:[0-9a-f]{64}", digest):
        return b""
    content = await registry.attachment(f"{folder}/{digest}")
    return content if descriptors.digest_of(content) == digest else b""


def _listed(content: bytes, key: str) -> list[dict[str, Any]]:
    """Return the descriptors in a manifest or an index; none if it is missing or malformed."""
    try:
        items = descriptors.read_json(content).get(key)
    except InvalidImage, RecursionError:
        return []
    return [each for each in items if isinstance(each, dict)] if isinstance(items, list) else []


def _annotations(descriptor: dict[str, Any]) -> dict[str, Any]:
    annotations = descriptor.get("annotations")
    return annotations if isinstance(annotations, dict) else {}
