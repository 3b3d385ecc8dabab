"""A client of the OCI distribution API: what `docker pull` says to a registry."""

import ipaddress
import re
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import BinaryIO, Final

import aiohttp
from yarl import URL

from podling.node.images import descriptors
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.logins import Credentials
from podling.node.images.references import DEFAULT_REGISTRY, Reference

HOSTS: Final = {DEFAULT_REGISTRY: "registry-1.docker.io"}
"""Registries that live at another address than their name."""

MANIFEST_LIMIT: Final = 4 * 1024 * 1024
"""Bytes; what registries accept at most."""
BLOCK: Final = 1024 * 1024

_CHALLENGE = re.compile(r'(\w+)="([^"]*)"')
_ACCEPT = ", ".join(sorted(descriptors.MANIFESTS | descriptors.INDEXES))


class RegistryError(Exception):
    """A registry does not give what was asked for; the text says what and why."""


class ImageNotFound(RegistryError):
    """The registry has no such image, or does not say so to this user."""


class RegistryUnreachable(RegistryError):
    """The registry does not answer."""


class Registry:
    """One repository of a registry, for one user."""

    def __init__(
        self, session: aiohttp.ClientSession, reference: Reference, credentials: Credentials
    ) -> None:
        self._session = session
        self._reference = reference
        self._credentials = credentials
        token = credentials.registry_token
        self._authorization = f"Bearer {token}" if token else ""
        host = HOSTS.get(reference.registry, reference.registry)
        scheme = "http" if is_local(host) else "https"
        self._url = URL(f"{scheme}://{host}/v2/{reference.repository}/")

    async def manifest(self, wanted: str) -> tuple[Descriptor, bytes]:
        """A manifest or an index by tag or digest. Raises RegistryError."""
        async with self._get(f"manifests/{wanted}", {"Accept": _ACCEPT}) as response:
            content = b""
            while block := await response.content.read(MANIFEST_LIMIT + 1 - len(content)):
                content += block
        if len(content) > MANIFEST_LIMIT:
            raise RegistryError(f"the manifest of {self._reference} is over {MANIFEST_LIMIT} bytes")
        digest = descriptors.digest_of(content)
        if wanted.startswith("sha256:") and wanted != digest:
            raise RegistryError(f"{self._reference} has the digest {digest}, not {wanted}")
        try:
            kind = descriptors.media_type(descriptors.read_json(content))
        except InvalidImage as error:
            raise RegistryError(f"{self._reference}: {error}") from None
        return Descriptor(kind, digest, len(content)), content

    async def download(self, blob: Descriptor, file: BinaryIO) -> None:
        """Write a blob into `file`, whose digest the caller checks. Raises RegistryError."""
        size = 0
        async with self._get(f"blobs/{blob.digest}", {}) as response:
            async for block in response.content.iter_chunked(BLOCK):
                size += len(block)
                if size > blob.size:
                    raise RegistryError(
                        f"{self._reference}: {blob.digest} is over {blob.size} bytes"
                    )
                file.write(block)

    @asynccontextmanager
    async def _get(
        self, path: str, headers: Mapping[str, str]
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        url = self._url.join(URL(path, encoded=True))
        try:
            for attempt in range(2):
                own = {"Authorization": self._authorization} if self._authorization else {}
                async with self._session.get(url, headers={**headers, **own}) as response:
                    if response.status == 401 and attempt == 0:
                        challenge = response.headers.get("WWW-Authenticate", "")
                        self._authorization = await self._authorize(challenge)
                        continue
                    self._check(response)
                    yield response
                    return
        except (aiohttp.ClientError, TimeoutError) as error:
            reason = str(error) or type(error).__name__
            raise RegistryUnreachable(
                f'failed to resolve reference "{self._reference}": failed to do request: {reason}'
            ) from None

    def _check(self, response: aiohttp.ClientResponse) -> None:
        if response.status == 200:
            return
        if response.status == 404:
            raise ImageNotFound(
                f'failed to resolve reference "{self._reference}": {self._reference}: not found'
            )
        if response.status in (401, 403):
            raise ImageNotFound(
                "pull access denied, repository does not exist or may require authorization: "
                f"{self._reference}"
            )
        raise RegistryError(
            f'failed to resolve reference "{self._reference}": unexpected status from GET request '
            f"to {response.url}: {response.status} {response.reason}"
        )

    async def _authorize(self, challenge: str) -> str:
        """What to send after a 401 (RFC 6750, and Docker's token authentication)."""
        scheme, _, rest = challenge.partition(" ")
        if scheme.lower() == "basic":
            return self._credentials.basic
        fields = dict(_CHALLENGE.findall(rest))
        if scheme.lower() != "bearer" or "realm" not in fields:
            return ""
        realm = URL(fields.pop("realm"))
        fields.setdefault("scope", f"repository:{self._reference.repository}:pull")
        headers = {}
        # A password goes nowhere in the clear.
        if self._credentials.basic and (realm.scheme == "https" or is_local(realm.authority)):
            headers["Authorization"] = self._credentials.basic
        async with self._session.get(realm.update_query(fields), headers=headers) as response:
            self._check(response)
            answer = await response.json(content_type=None)
        return f"Bearer {answer.get('token') or answer.get('access_token')}"


def is_local(host: str) -> bool:
    """Whether `host`, with or without port, is this machine: there, engines speak plain HTTP."""
    name = URL(f"//{host}").host or ""
    try:
        return ipaddress.ip_address(name).is_loopback
    except ValueError:
        return name == "localhost"
