"""Has the copies of the volumes judged as `podling status` does, while a page shows them."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from podling.cluster.layout import Layout
from podling.deploy.model import ProjectError
from podling.deploy.status import copies, report
from podling.diagnosis import local_volumes, volume_picture
from podling.diagnosis.local_volumes import Volume
from podling.kube import kinds
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import Forbidden
from podling.kube.objects.meta import Object
from podling.tools.ui import probing
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.session import Session

INTERVAL: Final = 3.0
PROJECT_INTERVAL: Final = 10.0
"""The status of a project costs the server a diagnosis."""
ELSEWHERE: Final = "that takes `podling ui` on one of the cluster's machines"


class VolumeFeed:
    def __init__(self, session: Session) -> None:
        self._session = session
        # Asking the machines blocks, for seconds if one of them is lost.
        self._thread = ThreadPoolExecutor(1, "volumes")

    async def follow(self, _: Parameters) -> AsyncGenerator[object]:
        """Yield the picture every few seconds. A project's user gets that of their project."""
        client, loop = self._session.client, asyncio.get_running_loop()
        while True:
            try:
                stored = await client.list(kinds.PERSISTENT_VOLUME)
                claims = await client.list(kinds.PERSISTENT_VOLUME_CLAIM, "")
            except Forbidden:
                yield await self._of_own_project()
                await asyncio.sleep(PROJECT_INTERVAL)
                continue
            except TransportError as error:
                raise probing.error_for_page(error) from error
            volumes = local_volumes.among(stored.items, claims.items)
            yield await loop.run_in_executor(self._thread, _picture, self._session.layout, volumes)
            await asyncio.sleep(INTERVAL)

    async def _of_own_project(self) -> Object:
        project = self._session.config.namespace
        try:
            found = await report.read(self._session.patient_client, project)
        except ProjectError as error:
            raise ValueError(str(error)) from error
        rows = [
            {"name": each.name, "claim": f"{project}/{each.name}", "place": each.place}
            | {"tone": each.tone, "copy": each.copy, "notes": each.notes}
            | {"lastBackup": each.last_backup, "lastProjectBackup": each.last_project_backup}
            for each in (found.volumes if found else ())
        ]
        return volume_picture.of_rows(rows, found.data_safety if found else "")


def _picture(layout: Layout | None, volumes: Sequence[Volume]) -> Object:
    if layout is None:
        return volume_picture.not_checked(volumes, ELSEWHERE)
    return copies.picture(layout, volumes, is_whole=True)
