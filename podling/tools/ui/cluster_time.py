"""The cluster's time, by which all views decide whether a pod has crashed lately."""

import asyncio
import contextlib
from collections.abc import Callable
from email.utils import parsedate_to_datetime
from typing import Final

import orjson

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import Layout
from podling.cluster.state import clock_file
from podling.diagnosis import pod_summary
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.control.informer import Informer
from podling.kube.objects import timestamps
from podling.kube.objects.errors import ApiError

CLOCK: Final = "/podling/v1/clock"
TICK_SECONDS: Final = 1.0
MEASURE_SECONDS: Final = 10.0


class ClusterTime:
    """This computer's clock may be wrong, so it is used only until the cluster has answered."""

    def __init__(self, client: Client, layout: Layout | None) -> None:
        self._client = client
        self._layout = layout
        self._offset = system_wall_clock() - _elapsed()
        self._measured = -MEASURE_SECONDS

    def now(self) -> float:
        return self._offset + _elapsed()

    async def measure(self) -> float:
        """Ask the cluster for its time. Raises ApiError and TransportError."""
        try:
            response = await self._client.raw("GET", CLOCK)
            now = timestamps.parse_time(orjson.loads(response.body)["now"])
        except ApiError:  # Only administrators of a cluster on one machine may read that clock.
            response = await self._client.raw("GET", "/version")
            now = parsedate_to_datetime(response.headers["date"]).timestamp()
            now += clock_file.load(self._layout) if self._layout else 0.0
        self._measured = _elapsed()
        self._offset = now - self._measured
        return now

    async def keep_refreshing(self, pods: Informer, refresh: Callable[[str], None]) -> None:
        """Call `refresh` with the key of each pod that has crashed lately, once that is past."""
        crashed: set[str] = set()

        def note(key: str) -> None:
            if (pod := pods.view(key)) and pod_summary.recent_crash(pod, self.now()):
                crashed.add(key)
            else:
                crashed.discard(key)

        pods.subscribe(note)
        with contextlib.suppress(ApiError, TransportError):
            await self.measure()
        while True:
            await asyncio.sleep(TICK_SECONDS)
            if crashed and _elapsed() - self._measured >= MEASURE_SECONDS:
                with contextlib.suppress(ApiError, TransportError):
                    await self.measure()
            for key in list(crashed):
                note(key)
                if key not in crashed:
                    refresh(key)


def _elapsed() -> float:
    return asyncio.get_running_loop().time()
