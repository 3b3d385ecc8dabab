"""Pulling an image: what is missing comes from its registry, then its name is set."""

import asyncio
import ssl
from collections.abc import Collection
from concurrent.futures import Executor
from typing import Final

import aiohttp

from podling.aiokit.tls import verifying_context
from podling.node.images import descriptors, layers
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.image_store import Image, ImageStore
from podling.node.images.logins import Credentials
from podling.node.images.references import Reference
from podling.node.images.registry import Registry, RegistryError, RegistryUnreachable
from podling.node.images.registry_settings import RegistrySettings

PARALLEL: Final = 3
"""Layers downloaded at once, as container engines do."""


class Puller:
    """Pulls into one store."""

    def __init__(
        self,
        store: ImageStore,
        executor: Executor,
        settings: RegistrySettings = RegistrySettings(),  # noqa: B008 - frozen
        timeout: float = 60.0,
    ) -> None:
        """`executor` unpacks layers, which takes seconds. `timeout`: seconds without a byte."""
        self.settings = settings
        self._store = store
        self._executor = executor
        self._timeout = aiohttp.ClientTimeout(total=None, sock_connect=10.0, sock_read=timeout)
        self._slots = asyncio.Semaphore(PARALLEL)
        self._tls: ssl.SSLContext | None = None

    async def pull(self, reference: Reference, credentials: Credentials = Credentials()) -> Image:  # noqa: B008 - frozen
        """Raises RegistryError, InvalidImage and OSError; the name then means what it did.

        The error is that of the last mirror or registry that answered, if any did.
        """
        loop = asyncio.get_running_loop()
        if self._tls is None:  # aiohttp's own has no authorities in a process of the fork server.
            context = await loop.run_in_executor(None, verifying_context)
            self._tls = context
        with self._store.fetching():
            async with aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(ssl=self._tls), timeout=self._timeout, trust_env=True
            ) as session:
                manifest = await self._fetch(session, reference, credentials)
            return await loop.run_in_executor(self._executor, self._store.name, reference, manifest)

    async def _fetch(
        self, session: aiohttp.ClientSession, reference: Reference, credentials: Credentials
    ) -> Descriptor:
        """Bring all blobs into the store, from the first endpoint that has them."""
        errors: list[RegistryError] = []
        for endpoint in self.settings.endpoints(reference):
            registry = Registry(session, endpoint, reference, credentials)
            try:
                manifest = await self._manifest(registry, reference)
                content = descriptors.manifest(self._store.blob(manifest.digest).read_bytes())
                await self._download_all(registry, {content.config, *content.layers})
            except RegistryError as error:
                errors.append(error)
            else:
                return manifest
        answers = [error for error in errors if not isinstance(error, RegistryUnreachable)]
        raise (answers or errors)[-1]

    async def _manifest(self, registry: Registry, reference: Reference) -> Descriptor:
        """That of this machine's platform, which is in the store then."""
        found, content = await registry.manifest(reference.wanted)
        if found.media_type in descriptors.INDEXES:
            wanted = descriptors.for_this_machine(descriptors.read_json(content))
            found, content = await registry.manifest(wanted.digest)
        if found.media_type not in descriptors.MANIFESTS:
            raise InvalidImage(f"{reference}: {found.media_type} is not supported")
        self._store.add_blob(content)
        return found

    async def _download_all(self, registry: Registry, blobs: Collection[Descriptor]) -> None:
        try:
            async with asyncio.TaskGroup() as downloads:
                for blob in blobs:
                    downloads.create_task(self._download(registry, blob))
        except ExceptionGroup as group:
            raise group.exceptions[0] from None

    async def _download(self, registry: Registry, blob: Descriptor) -> None:
        async with self._slots:
            if not self._store.has_blob(blob.digest):
                layers.check_room(self._store.folder, blob.size)
                with self._store.new_blob(blob.digest) as file:
                    await registry.download(blob, file)
