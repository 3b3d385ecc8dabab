"""Signs the images of a test registry: by real cosign, or by hand in its older format."""

import asyncio
import base64
import json
import os
import shutil
from pathlib import Path

from aiohttp import web
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from podling.node.images import descriptors, signatures
from podling.node.images.descriptors import digest_of
from podling.node.images.image_policy import ImagePolicy
from podling.node.images.registry_settings import RegistrySettings
from tests.node.images.registry import TestRegistry

COSIGN = shutil.which("cosign")


class Key:
    def __init__(self) -> None:
        self._private = ec.generate_private_key(ec.SECP256R1())
        form = serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
        self.pem = self._private.public_key().public_bytes(*form).decode()

    def sign(self, registry: TestRegistry, repository: str, digest: str) -> str:
        """Returns the signature's key in `registry.manifests`."""
        payload = json.dumps({"critical": {"image": {"docker-manifest-digest": digest}}}).encode()
        value = base64.b64encode(self._private.sign(payload, ec.ECDSA(hashes.SHA256())))
        layer = {
            "mediaType": signatures.SIMPLE_SIGNING,
            "digest": digest_of(payload),
            "annotations": {signatures.SIGNATURE: value.decode()},
        }
        name = f"{repository}:{digest.replace(':', '-')}.sig"
        registry.blobs[digest_of(payload)] = payload
        manifest = {"mediaType": descriptors.MANIFEST, "layers": [layer]}
        registry.manifests[name] = json.dumps(manifest).encode()
        return name


def settings(*rules: dict[str, object], mirrors: str = "") -> RegistrySettings:
    return RegistrySettings.parse(mirrors, "", ImagePolicy.parse({"rules": [*rules]}))


async def cosign(folder: Path, *words: str) -> None:
    """Run cosign in `folder`, where it also keeps its keys."""
    environment = {"HOME": str(folder), "COSIGN_PASSWORD": "", "PATH": os.defpath}
    process = await asyncio.create_subprocess_exec(
        str(COSIGN), *words, cwd=folder, env=environment, stderr=asyncio.subprocess.PIPE
    )
    _, errors = await process.communicate()
    assert process.returncode == 0, errors.decode()


def accept_pushes(registry: TestRegistry, *, referrers: bool) -> None:
    """Add the writing half of the distribution API, and perhaps the referrers API."""
    uploads: dict[str, bytes] = {}

    async def intercept(request: web.Request) -> web.StreamResponse | None:
        repository, _, rest = request.path.removeprefix("/v2/").partition("/")
        folder, _, wanted = rest.partition("/")
        if not repository:
            return web.json_response({})
        if folder == "referrers":
            return _referrers(registry, wanted) if referrers else None
        if request.method in ("GET", "HEAD"):
            stored = registry.manifests.get(f"{repository}{'@' if ':' in wanted else ':'}{wanted}")
            return None if stored is None else _manifest(stored)
        content = await request.read()
        if folder == "manifests":
            for name in (f"{repository}:{wanted}", f"{repository}@{digest_of(content)}"):
                registry.manifests[name] = content
        elif "digest" in request.query:
            registry.blobs[request.query["digest"]] = uploads[request.path] + content
        else:
            path = request.path + (str(len(uploads)) if request.method == "POST" else "")
            uploads[path] = uploads.get(path, b"") + content
            return web.Response(status=202, headers={"Location": path})
        return web.Response(status=201)

    registry.intercept = intercept


def _manifest(content: bytes) -> web.Response:
    described = descriptors.describe(content)
    headers = {"Docker-Content-Digest": described.digest}
    return web.Response(body=content, content_type=described.media_type, headers=headers)


def _referrers(registry: TestRegistry, digest: str) -> web.Response:
    entries = [
        {"mediaType": descriptors.MANIFEST, "digest": digest_of(content), "size": len(content)}
        | {key: manifest[key] for key in ("artifactType", "annotations") if key in manifest}
        for content in set(registry.manifests.values())
        if (manifest := json.loads(content)).get("subject", {}).get("digest") == digest
    ]
    index = {"schemaVersion": 2, "mediaType": descriptors.INDEX, "manifests": entries}
    return web.Response(body=json.dumps(index).encode(), content_type=descriptors.INDEX)
