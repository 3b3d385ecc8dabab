"""A client of the OCI distribution API, for pulling manifests and blobs from a registry."""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import BinaryIO, Final

import aiohttp
from yarl import URL

from podling.aiokit.text.terminal_text import one_line
from podling.node.images import descriptors
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.logins import Credentials
from podling.node.images.references import Reference
from podling.node.images.registry_http import NO_CONNECTION, RETRIES, RegistryHttp, read_limited
from podling.node.images.registry_settings import Endpoint

MANIFEST_LIMIT: Final = 4 * 1024 * 1024
"""The largest manifest in bytes that registries accept."""
BLOCK: Final = 1024 * 1024
STALLS: Final = 3
"""Consecutive attempts without a new byte after which a blob's download fails."""
MESSAGE_LIMIT: Final = 500
"""Characters of a registry's own error message that are shown."""
ABSENT: Final = frozenset({400, 401, 403, 404, 405, 406, 501})
"""How registries respond to a request for a tag that they lack, or to the referrers API if they
lack that.
"""

_ACCEPT = {"Accept": ", ".join(sorted(descriptors.MANIFESTS | descriptors.INDEXES))}


class RegistryError(Exception):
    """A request to a registry failed; the message says which one, and why."""


class ImageNotFound(RegistryError):
    """The registry has no such image, or hides it from this user."""


class RegistryUnreachable(RegistryError):
    """The registry's name does not resolve, it refuses connections, or a proxy blocks it."""


class Registry:
    """One repository of a registry, for one pull. Methods raise RegistryError.

    Once the image has been `found`, no error is an ImageNotFound or a RegistryUnreachable.
    """

    def __init__(
        self,
        session: aiohttp.ClientSession,
        endpoint: Endpoint,
        reference: Reference,
        credentials: Credentials,
    ) -> None:
        """A mirror does not get the `credentials`, which are meant for the original registry."""
        self.credentials = Credentials() if endpoint.is_mirror else credentials
        self._http = RegistryHttp(session, endpoint, reference.repository, self.credentials)
        self._reference = reference
        # As containerd tells a mirror of several registries which one is meant.
        self._query = {"ns": reference.registry} if endpoint.is_mirror else {}
        self._retry = True
        self.found = False
        """Whether the registry has confirmed that it has the image."""

    async def resolve(self, wanted: str) -> str:
        """Resolve a tag or digest with a HEAD request, which Docker Hub does not rate-limit.

        Returns "" if the registry gives no digest. `manifest` then finds out, with a better error
        message.
        """
        with self._explained():
            path = self._path(f"manifests/{wanted}")
            async with await self._http.request("HEAD", path, _ACCEPT) as response:
                self._retry = response.status not in RETRIES
                if response.status != 200:
                    return ""
        self.found = True
        digest = wanted if ":" in wanted else response.headers.get("Docker-Content-Digest", "")
        return digest if re.fullmatch("sha256:[0-9a-f]{64}", digest) else ""

    async def manifest(self, wanted: str) -> tuple[Descriptor, bytes]:
        """Download a manifest or an index by tag or digest."""
        with self._explained():
            path, retry, self._retry = self._path(f"manifests/{wanted}"), self._retry, True
            async with await self._http.request("GET", path, _ACCEPT, retry=retry) as response:
                await self._check(response)
                self.found = True
                content = await read_limited(response, MANIFEST_LIMIT)
        if len(content) > MANIFEST_LIMIT:
            raise RegistryError(f"the manifest of {self._reference} is over {MANIFEST_LIMIT} bytes")
        try:
            if wanted != self._reference.tag:
                descriptors.check_digest(content, wanted, "the manifest")
            return descriptors.describe(content), content
        except InvalidImage as error:
            raise RegistryError(f"{self._reference}: {error}") from None

    async def attachment(self, path: str) -> bytes:
        """Download a small document about an image, such as a signature; b"" if there is none.

        One that is too large counts as none. Nothing in it is verified.
        """
        with self._explained():
            async with await self._http.request("GET", self._path(path), _ACCEPT) as response:
                if response.status in ABSENT:
                    return b""
                await self._check(response)
                content = await read_limited(response, MANIFEST_LIMIT)
        return content if len(content) <= MANIFEST_LIMIT else b""

    async def download(self, blob: Descriptor, file: BinaryIO) -> None:
        """Download the rest of a blob into `file`, from its position. The caller checks the
        digest.
        """
        furthest, stalls = file.tell(), 0
        with self._explained():
            while file.tell() < blob.size:
                try:
                    await self._download_rest(blob, file)
                    return
                except aiohttp.ClientError, TimeoutError:
                    stalls = 0 if file.tell() > furthest else stalls + 1
                    furthest = max(furthest, file.tell())
                    if stalls == STALLS:
                        raise

    async def _download_rest(self, blob: Descriptor, file: BinaryIO) -> None:
        start, path = file.tell(), self._path(f"blobs/{blob.digest}")
        headers = {"Accept-Encoding": "identity"} | ({"Range": f"bytes={start}-"} if start else {})
        async with await self._http.request("GET", path, headers) as response:
            resumed = response.headers.get("Content-Range", "").startswith(f"bytes {start}-")
            if response.status != 206 or not resumed:
                file.truncate(file.seek(0 if response.status in (200, 206, 416) else start))
                await self._check(response)
            async for block in response.content.iter_chunked(BLOCK):
                if file.tell() + len(block) > blob.size:
                    file.truncate(0)
                    text = f"{self._reference}: {blob.digest} is over {blob.size} bytes"
                    raise RegistryError(text)
                file.write(block)

    def _path(self, path: str) -> URL:
        return URL(path, encoded=True).with_query(self._query)

    @property
    def _failed(self) -> str:
        action = "download" if self.found else "resolve reference"
        return f'failed to {action} "{self._reference}"'

    @contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except (aiohttp.ClientError, TimeoutError, ValueError) as error:
            # A failed handshake is an answer, too.
            silent = isinstance(error, NO_CONNECTION) and not isinstance(
                error, aiohttp.ClientSSLError
            )
            kind = RegistryUnreachable if silent and not self._http.answered else RegistryError
            raise kind(f"{self._failed}: failed to do request: {_reason(error)}") from None

    async def _check(self, response: aiohttp.ClientResponse) -> None:
        if response.status == 200:
            return
        message = _message(await read_limited(response, BLOCK))
        said = f" (the registry says: {message})" if message else ""
        if response.status == 404 and not self.found:
            raise ImageNotFound(f"{self._failed}: {self._reference}: not found{said}")
        if response.status in (401, 403) and not self.found:
            raise ImageNotFound(
                "pull access denied, repository does not exist or may require authorization: "
                f"{self._reference}{said}"
            )
        # The query of a signed URL is a secret.
        raise RegistryError(
            f"{self._failed}: unexpected status from {response.method} request to "
            f"{response.url.with_query(None)}: {response.status} {response.reason}{said}"
        )


def _reason(error: Exception) -> str:
    """Describe a request error without aiohttp's URLs, which may hold passwords or signatures."""
    if isinstance(error, aiohttp.ClientHttpProxyError):
        return f"the proxy returned {error.status} {error.message}"
    if isinstance(error, aiohttp.ClientResponseError):
        return error.message
    if isinstance(error, aiohttp.InvalidURL):
        return "the URL of the registry, of a redirect or of the proxy is invalid"
    if isinstance(error, aiohttp.ConnectionTimeoutError):
        return "the connection timed out"
    return str(error) or type(error).__name__


def _message(body: bytes) -> str:
    """The text of an error response of a registry (`errors`) or of a token server (`details`)."""
    try:
        answer = json.loads(body)
        errors = answer.get("errors") or [{"message": answer["details"]}]
        text = "; ".join(str(each.get("message") or each["code"]) for each in errors)
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        return ""
    return one_line(text[:MESSAGE_LIMIT])
