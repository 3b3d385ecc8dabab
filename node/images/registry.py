"""A client of the OCI distribution API: what `docker pull` says to a registry."""

import re
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import BinaryIO, Final

import aiohttp
from yarl import URL

from podling.node.images import descriptors
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.logins import Credentials
from podling.node.images.references import Reference
from podling.node.images.registry_settings import Endpoint, is_local

MANIFEST_LIMIT: Final = 4 * 1024 * 1024
"""Bytes; what registries accept at most."""
BLOCK: Final = 1024 * 1024

_CHALLENGE = re.compile(r'(\w+)="([^"]*)"')
_ACCEPT = ", ".join(sorted(descriptors.MANIFESTS | descriptors.INDEXES))
_NO_CONNECTION = (
    aiohttp.ClientConnectorError,
    aiohttp.ConnectionTimeoutError,
    aiohttp.ClientHttpProxyError,
)


class RegistryError(Exception):
    """A registry does not give what was asked for; the text says what and why."""


class ImageNotFound(RegistryError):
    """The registry has no such image, or does not say so to this user."""


class RegistryUnreachable(RegistryError):
    """The registry has no address or takes no connection, or a proxy refuses the way there."""


class Registry:
    """One repository of a registry, for one user."""

    def __init__(
        self,
        session: aiohttp.ClientSession,
        endpoint: Endpoint,
        reference: Reference,
        credentials: Credentials,
    ) -> None:
        """A mirror is not given the `credentials`, which are for another host."""
        self._session = session
        self._reference = reference
        self._credentials = Credentials() if endpoint.is_mirror else credentials
        token = self._credentials.registry_token
        self._authorization = f"Bearer {token}" if token else ""
        self._url = URL(endpoint.url)
        self._insecure = endpoint.insecure
        # As containerd tells a mirror of several registries which one is meant.
        self._query = {"ns": reference.registry} if endpoint.is_mirror else {}
        self._answered = False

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
        try:
            for attempt in range(2):
                own = {"Authorization": self._authorization} if self._authorization else {}
                async with await self._request(path, {**headers, **own}) as response:
                    self._answered = True
                    if response.status == 401 and attempt == 0:
                        challenge = response.headers.get("WWW-Authenticate", "")
                        self._authorization = await self._authorize(challenge)
                        continue
                    self._check(response)
                    yield response
                    return
        except (aiohttp.ClientError, TimeoutError) as error:
            reason = str(error) or type(error).__name__
            # A failed handshake is an answer, too.
            silent = isinstance(error, _NO_CONNECTION) and not isinstance(
                error, aiohttp.ClientSSLError
            )
            raise (RegistryUnreachable if silent and not self._answered else RegistryError)(
                f'failed to resolve reference "{self._reference}": failed to do request: {reason}'
            ) from None

    async def _request(self, path: str, headers: Mapping[str, str]) -> aiohttp.ClientResponse:
        url = self._url.join(URL(path, encoded=True)).with_query(self._query)
        try:
            return await self._session.get(url, headers=headers, ssl=not self._insecure)
        except _NO_CONNECTION:
            if self._answered or not self._insecure or url.scheme == "http":
                raise
        self._url = self._url.with_scheme("http")
        return await self._request(path, headers)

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
        # A password goes nowhere in the clear, unless the registry is known to be insecure.
        safe = realm.scheme == "https" or is_local(realm.authority)
        if self._credentials.basic and (safe or self._insecure):
            headers["Authorization"] = self._credentials.basic
        url = realm.update_query(fields)
        async with self._session.get(url, headers=headers, ssl=not self._insecure) as response:
            self._check(response)
            try:
                answer = descriptors.read_json(await response.read())
            except InvalidImage as error:
                raise RegistryError(f"the token for {self._reference} is {error}") from None
        return f"Bearer {answer.get('token') or answer.get('access_token')}"
