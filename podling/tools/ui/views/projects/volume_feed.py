"""Has the copies of the volumes judged as `podling status` does, while a page shows them."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.clients.api_client import ProbeError
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.diagnosis import local_volumes
from podling.diagnosis.local_volumes import Volume
from podling.kube import kinds
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.operate.machines import diagnosis
from podling.operate.volumes.commands import survey
from podling.operate.volumes.commands.records import Records
from podling.tools.ui import probing
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.session import Session
from podling.tools.ui.views.projects import volume_picture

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
    if layout is None or not volumes:
        return _not_checked(volumes, ELSEWHERE)
    try:
        records = Records(layout, lambda _: None)
        if why := records.why_none():
            return volume_picture.unjudged(volumes, f"there are no copies: {why}", "none")
        machines = diagnosis.observe(layout, records.cluster)
        situation = survey.situation(layout, records.cluster, machines, system_wall_clock())
    except (ApiError, LauncherError, ProbeError) as error:
        return _not_checked(volumes, str(error))
    return volume_picture.judged(situation)


def _not_checked(volumes: Sequence[Volume], why: str) -> Object:
    return volume_picture.unjudged(volumes, f"the copies are not checked: {why}", "not checked")
