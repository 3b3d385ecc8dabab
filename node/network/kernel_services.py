"""Lets the kernel carry the connections of pods to Services, while they need no failover."""

import asyncio
import contextlib
import logging
import socket
from collections.abc import Callable, Mapping
from ipaddress import IPv4Address, IPv4Network
from typing import Protocol

from podling.firewall.service_targets import Frontend, Target
from podling.node.network import policy_table
from podling.node.network.kernel import nflog
from podling.node.network.pod_network import BridgeNetwork
from podling.node.network.service_table import ServiceTable

log = logging.getLogger(__name__)


Routes = Callable[[IPv4Network], Mapping[Frontend, Target]]
"""Returns the targets for the clients in a pod CIDR."""


class ConnectionCounts(Protocol):
    """The part of the proxies' `TrafficCounts` that counts the kernel's connections."""

    counting: bool
    on_counting: list[Callable[[], None]]

    def add_connection(self, service: str, client: str, endpoint: str, now: float) -> None: ...


class KernelServices:
    """The component that keeps the node's `ServiceTable` in step with its routing table.

    The table of an earlier process stays until this one knows the routes and the pod CIDR. If it is
    not `enabled`, it only deletes that table. The relay listens all the time.
    """

    name = "kernel-services"

    def __init__(
        self,
        network: BridgeNetwork,
        traffic: ConnectionCounts,
        on_failure: Callable[[str], None],
        *,
        enabled: bool,
    ) -> None:
        self._network = network
        self._traffic = traffic
        self._on_failure = on_failure
        self._enabled = enabled
        self._routes: Routes | None = None
        self._is_suspended = False
        self._table: ServiceTable | None = None
        self._logged: socket.socket | None = None

    async def start(self) -> None:
        self._network.range_watchers.append(self._write)
        self._traffic.on_counting.append(self._begin_counting)

    async def stop(self) -> None:
        self._routes = None
        self._end_counting()
        if self._table is not None:
            self._table.close()

    def follow(self, routes: Routes) -> None:
        self._routes = routes
        self._write()

    def suspend(self, is_suspended: bool) -> None:
        """Leave new connections to the relay, or stop doing so. Open connections go on."""
        self._is_suspended = is_suspended
        self._write()

    def _write(self) -> None:
        pods = self._network.range
        if pods is None or self._routes is None:
            return
        try:
            table = self._table_for(pods)
            if self._enabled:
                table.write(self._routes(pods), is_suspended=self._is_suspended)
        except OSError as error:
            self._enabled = False
            self._on_failure(
                f"The node {error.strerror}. Until its process restarts, the relay serves all "
                "Services, and accepts a connection even if the endpoint refuses it"
            )
            if self._table is not None:
                with contextlib.suppress(OSError):
                    self._table.delete()

    def _table_for(self, pods: IPv4Network) -> ServiceTable:
        if self._table is None or self._table.pods != pods:
            if self._table is not None:  # Its Node was created again.
                with contextlib.closing(self._table):
                    self._table.delete()
            self._table = ServiceTable(self._network.router, pods)
            if not self._enabled:
                self._table.delete()
        return self._table

    def _begin_counting(self) -> None:
        if self._logged is not None or self._table is None or not self._enabled:
            return
        try:
            with self._network.router.namespace.entered():
                self._logged = nflog.subscribe(self._table.log_group)
        except OSError as error:
            log.warning("the connections of pods are not counted: %s", error)
        else:
            asyncio.get_running_loop().add_reader(self._logged.fileno(), self._count)

    def _count(self) -> None:
        assert self._logged is not None and self._table is not None
        now = asyncio.get_running_loop().time()
        written = self._table.written or {}
        for endpoint, packet in nflog.entries(self._logged):
            if (call := policy_table.read_call(packet)) is None:
                continue
            frontend = str(IPv4Address(call.destination)), call.port, call.protocol
            if (target := written.get(frontend)) is not None:
                client = str(IPv4Address(call.source))
                self._traffic.add_connection(target.service, client, endpoint, now)
        if not self._traffic.counting:
            self._end_counting()

    def _end_counting(self) -> None:
        if self._logged is not None:
            asyncio.get_running_loop().remove_reader(self._logged.fileno())
            self._logged.close()
            self._logged = None
