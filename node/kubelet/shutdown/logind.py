"""Delays a shutdown of the machine until the node's pods have ended.

systemd-logind announces a shutdown over D-Bus and waits while a delay lock, a file descriptor that
it hands out, is open. Source: https://systemd.io/INHIBITOR_LOCKS
"""

import asyncio
import logging
from typing import Any

from jeepney import (
    DBusAddress,
    DBusErrorResponse,
    HeaderFields,
    MatchRule,
    Properties,
    message_bus,
    new_method_call,
)
from jeepney.io import blocking
from jeepney.io.asyncio import open_dbus_router
from jeepney.wrappers import unwrap_msg

from podling.aiokit.concurrency.loop_component import LoopComponent
from podling.node.kubelet.shutdown.node_shutdown import NodeShutdown

log = logging.getLogger(__name__)

LOGIND = DBusAddress(
    "/org/freedesktop/login1", "org.freedesktop.login1", "org.freedesktop.login1.Manager"
)
ANNOUNCEMENT = {"type": "signal", "interface": LOGIND.interface, "member": "PrepareForShutdown"}
TIMEOUT = 30.0
"""The timeout of one D-Bus call, in seconds."""


class ShutdownInhibitor(LoopComponent):
    """The component that holds logind's shutdown lock. Without logind it only logs that fact."""

    name = "shutdown-inhibitor"

    def __init__(self, shutdown: NodeShutdown, seconds: float, bus: str = "SYSTEM") -> None:
        """`seconds` is the time that the pods need to stop; `bus` is a D-Bus address."""
        self._shutdown = shutdown
        self._seconds = seconds
        self._bus = bus
        super().__init__()

    async def _run(self) -> None:
        try:
            await self._check_delay()
            async with open_dbus_router(self._bus) as router:
                rule = MatchRule(sender=LOGIND.bus_name, **ANNOUNCEMENT)
                with router.filter(MatchRule(**ANNOUNCEMENT), bufsize=0) as announcements:
                    await router.send_and_get_reply(message_bus.AddMatch(rule))
                    while True:
                        await self._inhibit(announcements)
        except (OSError, ValueError, DBusErrorResponse) as error:
            log.warning("graceful node shutdown is off: cannot reach systemd-logind: %s", error)

    async def _inhibit(self, announcements: asyncio.Queue[Any]) -> None:
        """Hold the delay lock through one shutdown, and return if that shutdown is canceled."""
        arguments = "shutdown", "kubelet", "Kubelet needs time to handle node shutdown", "delay"
        with await self._call(new_method_call(LOGIND, "Inhibit", "ssss", arguments)):
            await _wait_for_signal(announcements, shutting_down=True)
            await self._shutdown.run()
        await _wait_for_signal(announcements, shutting_down=False)
        self._shutdown.cancel()

    async def _check_delay(self) -> None:
        _, microseconds = await self._call(Properties(LOGIND).get("InhibitDelayMaxUSec"))
        if microseconds < self._seconds * 1e6:
            log.warning(
                "a shutdown waits only %g s for pods: set InhibitDelayMaxSec=%g in logind.conf",
                microseconds / 1e6,
                self._seconds,
            )

    async def _call(self, message: Any) -> Any:
        """Call a D-Bus method in a thread, since only jeepney's blocking API receives
        descriptors.
        """

        def call() -> Any:
            with blocking.open_dbus_connection(
                self._bus, enable_fds=True, auth_timeout=TIMEOUT
            ) as connection:
                return unwrap_msg(connection.send_and_get_reply(message, timeout=TIMEOUT))[0]

        return await asyncio.get_running_loop().run_in_executor(None, call)


async def _wait_for_signal(announcements: asyncio.Queue[Any], *, shutting_down: bool) -> None:
    while True:
        message = await announcements.get()
        # The bus checks the sender of broadcasts only; any user can address a signal to us.
        if HeaderFields.destination not in message.header.fields and message.body == (
            shutting_down,
        ):
            return
