"""Has the copies of the volumes judged as `podling status` does, while a page shows them."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from podling.cluster.layout import Layout
from podling.deploy.status import copies
from podling.diagnosis import local_volumes, volume_picture
from podling.diagnosis.local_volumes import Volume
from podling.kube import kinds
from podling.kube.client.transport import TransportError
from podling.kube.objects.meta import Object
from podling.tools.ui import probing
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.session import Session

INTERVAL: Final = 3.0
ELSEWHERE: Final = "that takes `podling ui` on one of the cluster's machines"


class VolumeFeed:
    def __init__(self, session: Session) -> None:
        self._session = session
        # Asking the machines blocks, for seconds if one of them is lost.
        self._thread = ThreadPoolExecutor(1, "volumes")

    async def follow(self, _: Parameters) -> AsyncGenerator[object]:
        """Yield the picture every few seconds. Raises if the user may not list the volumes."""
        client, loop = self._session.client, asyncio.get_running_loop()
        while True:
            try:
                stored = await client.list(kinds.PERSISTENT_VOLUME)
                claims = await client.list(kinds.PERSISTENT_VOLUME_CLAIM, "")
            except TransportError as error:
                raise probing.error_for_page(error) from error
            volumes = local_volumes.among(stored.items, claims.items)
            yield await loop.run_in_executor(self._thread, _picture, self._session.layout, volumes)
            await asyncio.sleep(INTERVAL)


def _picture(layout: Layout | None, volumes: Sequence[Volume]) -> Object:
    if layout is None:
        return volume_picture.not_checked(volumes, ELSEWHERE)
    return copies.picture(layout, volumes, is_whole=True)
