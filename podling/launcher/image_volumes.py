"""Finds out which directories of an image hold data, without pulling its layers."""

import asyncio
import contextlib
import io
import posixpath
import threading
from pathlib import PurePosixPath
from typing import Final

import aiohttp

from podling.aiokit.tls.third_parties import verifying_context
from podling.cluster import images
from podling.cluster.identity import docker_logins
from podling.cluster.layout import Layout
from podling.cluster.project_api import KnownImage
from podling.cluster.state import cluster_file
from podling.node import user_home
from podling.node.images import descriptors, packed_names, references
from podling.node.images.descriptors import InvalidImage
from podling.node.images.image_policy import ImageRefused
from podling.node.images.image_store import ImageStore
from podling.node.images.logins import Credentials
from podling.node.images.references import InvalidReference, Reference
from podling.node.images.registry import (
    MANIFEST_LIMIT,
    ImageNotFound,
    Registry,
    RegistryError,
    RegistryUnreachable,
)
from podling.node.images.registry_settings import Endpoint, RegistrySettings
from podling.node.runtime.cri.images import ImageTable
from podling.node.runtime.official_images import data_directories

SECONDS: Final = 6.0
"""How long one mirror or registry may take."""
CONNECT_SECONDS: Final = 2.0
_unreachable: Final = set[str]()


def known(layout: Layout, image: str) -> KnownImage:
    """This blocks, and raises LauncherError if the cluster's files are damaged."""
    if packed_names.is_packed(image):
        return KnownImage(())
    file = layout.cluster_file
    settings = cluster_file.load(file).registries if file.exists() else RegistrySettings()
    table = ImageTable(images.ImageTable(layout))
    stored = ImageStore(layout.image_store).find(image, settings.policy)
    is_mapped = bool(table.mapped(image))
    if not stored and (is_mapped or packed_names.is_built(image)):
        return KnownImage((), is_mapped=is_mapped)
    stand_in = None
    if official := table.official(image):
        stand_in = official.data_directory, data_directories.volume_of_tag(official, image)
    if stored:
        return KnownImage(stored.config.volumes, (), is_mapped, stand_in)
    return KnownImage(None, _endpoints(settings, image), is_mapped, stand_in)


def declared(cluster: KnownImage, image: str) -> list[str] | None:
    """Return the paths of an image's volumes and of its stand-in's data, or None if unknown.

    This blocks. Registries are asked from this machine, with its user's logins.
    """
    found = cluster.volumes
    for endpoint in cluster.endpoints:
        if found is None and _host(endpoint) not in _unreachable:
            found = _ask(endpoint, references.parse(image))
    if found is None and cluster.stand_in is None:
        return None
    paths = {posixpath.normpath(f"/{path.lstrip('/')}") for path in found or ()}
    directory, volume = cluster.stand_in or ("", "")
    data = PurePosixPath(directory)
    # A volume further up holds the stand-in's data as well.
    if data.name and not any(map(data.is_relative_to, paths)):
        paths.add(volume)
    return sorted(paths)


def _endpoints(settings: RegistrySettings, image: str) -> tuple[Endpoint, ...]:
    try:
        reference = references.parse(image)
        settings.policy.require(reference)
    except InvalidReference, ImageRefused:
        return ()
    return tuple(settings.endpoints(reference))


def _ask(endpoint: Endpoint, reference: Reference) -> tuple[str, ...] | None:
    """Use a thread, since the caller may be in an event loop, and a name lookup may hang."""
    answers: list[tuple[str, ...] | None] = []

    def work() -> None:
        try:
            *first, last = _logins(endpoint, reference)
            for login in first:
                with contextlib.suppress(ImageNotFound):
                    answers.append(asyncio.run(_volumes(endpoint, reference, login)))
                    return
            answers.append(asyncio.run(_volumes(endpoint, reference, last)))
        except RegistryUnreachable, TimeoutError:
            pass
        except RegistryError, InvalidImage, OSError:
            answers.append(None)

    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    thread.join(SECONDS)
    if not answers:
        _unreachable.add(_host(endpoint))
    return answers[0] if answers else None


def _logins(endpoint: Endpoint, reference: Reference) -> list[Credentials]:
    """Whatever a cluster says about an endpoint, only the image's own registry gets a login."""
    if endpoint.url == RegistrySettings().endpoints(reference)[-1].url:
        with contextlib.suppress(docker_logins.LoginError):
            return docker_logins.find(reference) or [Credentials()]
    return [Credentials()]


async def _volumes(endpoint: Endpoint, reference: Reference, login: Credentials) -> tuple[str, ...]:
    async with (
        asyncio.timeout(SECONDS),
        aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(ssl=verifying_context()),
            timeout=aiohttp.ClientTimeout(connect=CONNECT_SECONDS),
            cookie_jar=aiohttp.DummyCookieJar(),
        ) as session,
    ):
        registry = Registry(session, endpoint, reference, login)
        digest = await registry.resolve(reference.wanted)
        content = _cached(digest) or _kept((await registry.manifest(reference.wanted))[1])
        for _ in range(descriptors.NESTING_LIMIT):
            if descriptors.describe(content).media_type in descriptors.INDEXES:
                digest = descriptors.for_this_machine(descriptors.read_json(content)).digest
                content = _cached(digest) or _kept((await registry.manifest(digest))[1])
        config, file = descriptors.manifest(content).config, io.BytesIO()
        if config.size <= MANIFEST_LIMIT:
            await registry.download(config, file)
    descriptors.check_digest(file.getvalue(), config.digest, f"the configuration of {reference}")
    return descriptors.image_config(file.getvalue()).volumes


def _cached(digest: str) -> bytes:
    """Return a manifest that an earlier deploy has downloaded, or b"".

    Docker Hub counts each download of a manifest as a pull, but not the HEAD for its digest.
    """
    with contextlib.suppress(OSError, InvalidImage):
        content = _cache().blob(digest).read_bytes()
        descriptors.check_digest(content, digest, "a cached manifest")
        return content
    return b""


def _kept(manifest: bytes) -> bytes:
    with contextlib.suppress(OSError):  # A CI job may have no cache that it can write.
        _cache().folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        _cache().add_blob(manifest)
    return manifest


def _cache() -> ImageStore:
    return ImageStore(user_home.cache() / "manifests")


def _host(endpoint: Endpoint) -> str:
    return endpoint.url.split("/")[2]
