"""Has the fork server run the process that sends alerts, for as long as the cluster has any."""

import asyncio
import logging
from typing import Final

from podling.aiokit.concurrency.loop_component import LoopComponent
from podling.aiokit.concurrency.tasks import contain
from podling.cluster.layout import ALERTS, Layout
from podling.kube import kinds
from podling.kube.control.informer import InformerFactory

log = logging.getLogger(__name__)

INTERVAL: Final = 5.0


class Alerts(LoopComponent):
    """The component that waits for the Secret. It needs no API if the machine remembers one."""

    name = "alerts"

    def __init__(self, layout: Layout, informers: InformerFactory) -> None:
        namespace, name = ALERTS
        self._layout = layout
        self._secret = informers.informer(
            kinds.SECRET, namespace=namespace, field_selector=f"metadata.name={name}"
        )
        self._changed = asyncio.Event()
        super().__init__(contain)

    async def start(self) -> None:
        self._secret.subscribe(lambda _: self._changed.set())
        await super().start()

    async def _run(self) -> None:
        is_wanted = self._layout.alerts.exists()
        while True:
            self._changed.clear()
            if len(self._secret) or (is_wanted and not self._secret.synced):
                await asyncio.to_thread(self._ensure)  # noqa: TID251 - the fork server may hang
                await asyncio.sleep(INTERVAL)
            else:
                await self._changed.wait()

    def _ensure(self) -> None:
        from podling.launcher.forking import alert_process, fork_client

        try:
            if not alert_process.is_running(self._layout):
                fork_client.ForkClient(self._layout).start_alerts()
        except (fork_client.ForkServerError, OSError) as error:
            log.warning("this machine sends no alerts: %s", error)
