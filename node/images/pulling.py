"""Pulls an image: downloads the missing blobs from its registry, then names it in the store."""

import asyncio
import contextlib
import ssl
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import Executor
from functools import partial
from typing import BinaryIO, Final

import aiohttp

from podling.aiokit.files import room
from podling.aiokit.tls.third_parties import verifying_context
from podling.node.images import descriptors, references, unfinished_pulls, verification
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.image_store import Image, ImageStore
from podling.node.images.logins import Credentials
from podling.node.images.origins import Origin
from podling.node.images.references import Reference
from podling.node.images.registry import (
    MANIFEST_LIMIT,
    ImageNotFound,
    Registry,
    RegistryError,
    RegistryUnreachable,
)
from podling.node.images.registry_settings import RegistrySettings

PARALLEL: Final = 3
"""Layers downloaded at once, as container engines do."""


class Puller:
    """Pulls images into one image store."""

    def __init__(
        self,
        store: ImageStore,
        executor: Executor,
        settings: RegistrySettings = RegistrySettings(),  # noqa: B008 - frozen
        timeout: float = 60.0,
        on_download: Callable[[Collection[Descriptor]], None] = lambda _: None,
    ) -> None:
        """`executor` unpacks layers, which takes seconds. `timeout` is the longest pause in a
        download.
        """
        self.settings = settings
        self._store = store
        self._executor = executor
        self._timeout = aiohttp.ClientTimeout(total=None, sock_connect=10.0, sock_read=timeout)
        self._slots = asyncio.Semaphore(PARALLEL)
        self._on_download = on_download
        self._tls: ssl.SSLContext | None = None

    async def pull(
        self,
        reference: Reference,
        credentials: Credentials = Credentials(),  # noqa: B008 - frozen
        *,
        for_pod: bool = False,
    ) -> Image:
        """Pull an image. With `for_pod`, the store notes that it took these credentials.

        Without it, an image that is already here is checked thoroughly, and mended.

        Raises ImageRefused, RegistryError, InvalidImage or OSError, leaving the name unchanged.
        The error is that of the last mirror or registry that responded, if any did. It is
        ImageNotFound or RegistryUnreachable only if `is_incomplete` is false for the name.
        """
        loop, keys = asyncio.get_running_loop(), self.settings.policy.require(reference).keys
        if self._tls is None:  # aiohttp's own has no authorities in a process of the fork server.
            context = await loop.run_in_executor(None, verifying_context)
            self._tls = context
        with self._store.fetching():
            async with aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(ssl=self._tls),
                timeout=self._timeout,
                # Some registries set cookies that make their next response fail.
                cookie_jar=aiohttp.DummyCookieJar(),
            ) as session:
                way, origin = await self._fetch(session, reference, credentials, keys, for_pod)
            origin = origin if for_pod else Origin(origin.signer)
            digests = [index.digest for index in way[:-1]]
            name = partial(self._store.name, reference, way[-1], indexes=digests, origin=origin)

            def finish() -> Image:
                with self._store.fetching():  # The thread goes on if the pull is canceled.
                    return name(verify=not for_pod)

            image = await loop.run_in_executor(self._executor, finish)
        unfinished_pulls.blob_list(self._store, reference).unlink(missing_ok=True)
        unfinished_pulls.found_mark(self._store, reference).unlink(missing_ok=True)
        unfinished_pulls.denied_mark(self._store, reference).unlink(missing_ok=True)
        return image

    def was_denied(self, name: str) -> bool:
        """Whether a registry has said that it lacks an image, and no pull has succeeded since."""
        try:
            return unfinished_pulls.denied_mark(self._store, references.parse(name)).exists()
        except references.InvalidReference:
            return False

    def is_incomplete(self, reference: Reference) -> bool:
        """Whether this image is damaged, or a registry was seen to have it and no pull has
        succeeded since.
        """
        is_found = unfinished_pulls.found_mark(self._store, reference).exists()
        return is_found or self._store.is_unusable(reference)

    async def _fetch(
        self,
        session: aiohttp.ClientSession,
        reference: Reference,
        credentials: Credentials,
        keys: Sequence[str],
        for_pod: bool,
    ) -> tuple[list[Descriptor], Origin]:
        """Download all blobs into the store, from the first mirror or registry that has them.

        If there are `keys`, one of them must have signed the image before any layer is requested.
        """
        errors: list[tuple[tuple[bool, bool], RegistryError]] = []
        for endpoint in self.settings.endpoints(reference):
            registry = Registry(session, endpoint, reference, credentials)
            try:
                way = await self._manifests(registry, reference)
                pinned = reference.at(way[0].digest)
                signer = await verification.signer(registry, pinned, keys) if keys else ""
                content = descriptors.manifest(self._store.blob(way[-1].digest).read_bytes())
                blobs = {content.config, *content.layers}
                unfinished_pulls.keep_blobs(self._store, reference, [*way, *blobs])
                # A pod may pull at every start, which must not read gigabytes each time.
                if not (for_pod and self._store.is_unpacked(way[-1])):
                    await self._discard_damaged(blobs)
                await self._download_all(registry, blobs)
            except RegistryError as error:
                errors.append(((registry.found, not isinstance(error, RegistryUnreachable)), error))
            else:
                login = registry.credentials.fingerprint(reference)
                return way, Origin(signer, (login,) if login else ())
        _, furthest = max(reversed(errors), key=lambda each: each[0])
        if isinstance(furthest, ImageNotFound):
            mark = unfinished_pulls.denied_mark(self._store, reference)
            mark.parent.mkdir(mode=0o700, exist_ok=True)
            mark.touch()
        absent = isinstance(furthest, ImageNotFound | RegistryUnreachable)
        if self._store.is_unusable(reference):
            raise RegistryError(f"{furthest}; the stored image is damaged: pull or load it again")
        raise RegistryError(str(furthest)) if absent and self.is_incomplete(reference) else furthest

    async def _manifests(self, registry: Registry, reference: Reference) -> list[Descriptor]:
        """Store and return the indexes that lead to this machine's manifest, and that manifest."""
        try:
            digest = await registry.resolve(reference.wanted)
            way = [await self._manifest(registry, reference, digest)]
        finally:
            if registry.found and self._store.find(str(reference)) is None:
                mark = unfinished_pulls.found_mark(self._store, reference)
                mark.parent.mkdir(mode=0o700, exist_ok=True)
                mark.touch()
        while way[-1].media_type in descriptors.INDEXES and len(way) <= descriptors.NESTING_LIMIT:
            index = descriptors.read_json(self._store.blob(way[-1].digest).read_bytes())
            digest = descriptors.for_this_machine(index).digest
            way.append(await self._manifest(registry, reference.at(digest), digest))
        if way[-1].media_type not in descriptors.MANIFESTS:
            raise InvalidImage(f"{reference}: {way[-1].media_type} is not supported")
        return way

    async def _manifest(self, registry: Registry, wanted: Reference, digest: str) -> Descriptor:
        """Return a manifest from the store if its resolved `digest` is there, or else download
        it.
        """
        if digest and self._store.has_blob(digest) and not self._is_foreign(wanted, digest):
            blob = self._store.blob(digest)
            content = blob.read_bytes() if blob.stat().st_size <= MANIFEST_LIMIT else b""
            if descriptors.digest_of(content) == digest:
                return descriptors.describe(content)
        found, content = await registry.manifest(wanted.wanted)
        self._store.add_blob(content)
        return found

    def _is_foreign(self, wanted: Reference, digest: str) -> bool:
        """Whether a manifest is that of another repository's private image.

        Its digest is no secret, so a registry must do more than name it.
        """
        return any(
            origin.logins and references.parse(name).name != wanted.name
            for image in self._store.images()
            if digest in (image.manifest.digest, *image.index_digests.values())
            for name, origin in image.origins.items()
        )

    async def _discard_damaged(self, blobs: Collection[Descriptor]) -> None:
        loop = asyncio.get_running_loop()
        for blob in blobs:
            await loop.run_in_executor(None, self._store.discard_if_damaged, blob.digest)

    async def _download_all(self, registry: Registry, blobs: Collection[Descriptor]) -> None:
        self._on_download(blobs)
        try:
            async with asyncio.TaskGroup() as downloads:
                for blob in blobs:
                    downloads.create_task(self._download(registry, blob))
        except ExceptionGroup as group:
            raise group.exceptions[0] from None

    async def _download(self, registry: Registry, blob: Descriptor) -> None:
        async with unfinished_pulls.partial_blob(self._store, blob.digest) as file:
            if file is None:
                return
            async with self._slots:
                if file.tell():
                    # What an earlier pull left may be damaged; then it starts over.
                    with contextlib.suppress(InvalidImage):
                        await self._complete(registry, blob, file)
                        return
                await self._complete(registry, blob, file)

    async def _complete(self, registry: Registry, blob: Descriptor, file: BinaryIO) -> None:
        room.check(self._store.folder, blob.size - file.tell())
        await registry.download(blob, file)
        await unfinished_pulls.commit(self._store, blob.digest, file)
