"""Uploads an image to a cluster: sends its manifest first, and then the blobs that the cluster says
it lacks.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from typing import Final

import msgspec

from podling.cluster import project_api
from podling.cluster.project_api import Offer, Receipt, Wanted
from podling.deploy.model import ProjectError
from podling.kube.client.client import error_from
from podling.kube.client.transport import HttpRequest, Transport, TransportError
from podling.kube.objects.errors import ApiError
from podling.node.images.image_store import ImageStore

PART_MAX, PART_MIN = 1 << 20, 32 << 10
"""The largest and smallest size of one upload request.

The size is halved after each failure, so that a request over a slow link ends within PART_SECONDS.
"""
PART_SECONDS: Final = 20.0
AT_ONCE: Final = 4
RETRY_SECONDS: Final = 60.0
"""How long failed requests are retried while the upload makes no progress."""
PAUSE_SECONDS: Final = 0.5
REPORT_SECONDS: Final = 5.0
_TRANSIENT: Final = frozenset({408, 409, 429, 500, 502, 503, 504})


def is_transient(error: ApiError | TransportError) -> bool:
    return not isinstance(error, ApiError) or error.code in _TRANSIENT


async def post_patiently[T](transport: Transport, path: str, body: object, answer: type[T]) -> T:
    """Send a request whose answer may take any time. Raises ApiError and TransportError."""
    headers = {"Content-Type": "application/json"}
    request = HttpRequest("POST", path, headers=headers, body=msgspec.json.encode(body))
    stream = await transport.stream(request, timeout=PART_SECONDS)
    try:
        content = b"".join([piece async for piece in stream])
    finally:
        await stream.close()
    if stream.status >= 300:
        raise error_from(stream.status, content)
    try:
        return msgspec.json.decode(content, type=answer)
    except msgspec.DecodeError:
        raise TransportError("the server has stopped in the middle of its answer") from None


class Upload:
    """Uploads one image to a cluster in parts, and resumes after network errors."""

    def __init__(
        self,
        transport: Transport,
        store: ImageStore,
        project: str,
        offer: Offer,
        say: Callable[[str], None],
    ) -> None:
        self._transport = transport
        self._store = store
        self._project = project
        self._offer = offer
        self._say = say
        self._now = asyncio.get_running_loop().time
        self._part = PART_MAX
        self._progressed = self._reported = self._now()
        self._left = 0

    async def run(self) -> Sequence[str]:
        """Upload the image, and return the cluster's warnings about it.

        Raises ProjectError, ApiError and TransportError.
        """
        sent: list[Wanted] = []
        repeats = 0
        while True:
            try:
                receipt = await self._offered()
                if receipt.problem:
                    raise ProjectError(f"the cluster refuses the uploaded code: {receipt.problem}")
                if not receipt.missing:
                    return receipt.warnings
                # After a failover, the next server asks for the same blobs. So only several repeats
                # mean that a blob does not match its digest.
                repeats = repeats + 1 if receipt.missing == sent else 0
                if repeats > 2:
                    raise self._damaged(sent)
                await self._send(receipt.missing)
                sent = receipt.missing
            except (ApiError, TransportError) as error:
                await self._wait_to_retry(error)

    async def _wait_to_retry(self, error: ApiError | TransportError) -> None:
        if not is_transient(error) or self._now() - self._progressed > RETRY_SECONDS:
            raise error
        if self._part == PART_MAX:
            self._say("the upload was interrupted, and continues")
        self._part = max(self._part // 2, PART_MIN)
        await asyncio.sleep(PAUSE_SECONDS)

    def _damaged(self, blobs: Sequence[Wanted]) -> ProjectError:
        for each in blobs:
            self._store.discard_if_damaged(each.blob.digest)
        return ProjectError(
            f"what was uploaded from {self._store.folder} does not match its digest, so it was "
            "discarded; deploy again"
        )

    async def _offered(self) -> Receipt:
        path = project_api.path(self._project, "images")
        return await post_patiently(self._transport, path, self._offer, Receipt)

    async def _send(self, missing: Sequence[Wanted]) -> None:
        self._left = sum(each.blob.size - each.offset for each in missing)
        self._progressed = self._now()
        if self._left >= 1e6:
            self._say(f"uploading {self._left / 1e6:.1f} MB")
        waiting = iter(missing)
        try:
            async with asyncio.TaskGroup() as senders:
                for _ in range(AT_ONCE):
                    senders.create_task(self._send_each(waiting))
        except ExceptionGroup as failures:
            raise failures.exceptions[0] from None

    async def _send_each(self, waiting: Iterator[Wanted]) -> None:
        for wanted in waiting:
            with self._store.blob(wanted.blob.digest).open("rb") as file:
                offset = file.seek(wanted.offset)
                while part := file.read(min(self._part, wanted.blob.size - offset)):
                    await self._put(wanted, offset, part)
                    offset += len(part)

    async def _put(self, wanted: Wanted, offset: int, part: bytes) -> None:
        request = HttpRequest(
            "PUT",
            project_api.path(self._project, "blobs", wanted.blob.digest),
            {"size": str(wanted.blob.size), "offset": str(offset)},
            {"Content-Type": "application/octet-stream"},
            part,
        )
        response = await self._transport.request(request, timeout=PART_SECONDS)
        if response.status >= 300:
            raise error_from(response.status, response.body)
        self._left -= len(part)
        self._progressed = self._now()
        if self._left and self._progressed - self._reported > REPORT_SECONDS:
            self._reported = self._progressed
            self._say(f"uploading: {self._left / 1e6:.1f} MB are left")
