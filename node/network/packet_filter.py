"""Applies a node's packet rules in the router and in the shim, and reports denied traffic."""

import asyncio
import contextlib
import logging
import os
import socket
from collections.abc import Callable, Iterable, Iterator, Mapping
from ipaddress import IPv4Network
from pathlib import Path

from podling.aiokit.sockets import addresses
from podling.firewall.packet_rules import Call, Rules
from podling.node import shim_rules
from podling.node.isolation_levels import EFFECTS, Feature
from podling.node.listen_records import ListenRecords
from podling.node.network import policy_table
from podling.node.network.kernel import netlink, nflog
from podling.node.network.pod_network import BridgeNetwork, LoopbackNetwork
from podling.node.shim_rules import ShimRules

log = logging.getLogger(__name__)

READ_PAUSE = 0.1
"""Seconds between two reads of denial reports, which limits the CPU cost of a flood."""
PIPE_BYTES = 65536
PARTLY, NOT_AT_ALL = "NetworkPolicyBestEffort", "NetworkPolicyNotEnforced"
BEST_EFFORT = (
    "This pod has no network namespace, so its NetworkPolicies are applied to socket calls and in "
    "the proxies, and are not a security boundary. A program gets past them with io_uring "
    "or a raw socket, and the machine's own processes are not filtered."
)
NO_SOURCES = f"On this node, {EFFECTS[Feature.NETWORK_POLICIES]}; see: podling doctor"


class NodeFilter:
    """The `PacketFilter` of a node."""

    def __init__(
        self,
        network: LoopbackNetwork,
        shim_state: Path,
        pipe: Path,
        called: IPv4Network | None,
        *,
        drop: bool = False,
    ) -> None:
        """`pipe` is the path of the FIFO through which the shim reports denials.

        `called` is the range of pods whose ingress rules the router enforces, by default this
        node's pod CIDR. With `drop`, the router drops denied packets instead of rejecting them.
        """
        self._network = network
        self._shim = ShimRules(shim_state)
        self._shim_records = ListenRecords(shim_state)
        self._pipe = pipe
        self._called = called
        self._drop = drop
        self._resources = contextlib.ExitStack()
        self._denied: Callable[[Call], None] = lambda _: None
        self._tables: socket.socket | None = None
        self._written: object = None

    @property
    def addresses(self) -> Mapping[str, str]:
        return self._network.sandboxes

    @contextlib.contextmanager
    def opened(self, denied: Callable[[Call], None]) -> Iterator[None]:
        """Enable `apply` and report each denial to `denied`. The rules remain after the block."""
        self._denied, self._written, self._tables = denied, None, None
        with self._resources:
            try:
                self._pipe.unlink(missing_ok=True)
                os.mkfifo(self._pipe, 0o600)
                pipe = os.open(self._pipe, os.O_RDWR | os.O_NONBLOCK)
            except OSError as error:
                log.warning("calls that the shim denies will give no Events: %s", error)
            else:
                self._resources.callback(self._pipe.unlink, missing_ok=True)
                self._resources.callback(os.close, pipe)
                self._follow(pipe, lambda: shim_rules.read_reports(os.read(pipe, PIPE_BYTES)))
            yield

    def apply(self, rules: Rules) -> None:
        network, pods = self._network, self._network.range
        wanted = rules, pods, network.sandboxes
        if wanted == self._written:
            return
        if isinstance(network, BridgeNetwork) and pods is not None:
            tables = self._tables = self._tables or self._connect(network, pods)
            policy_table.write(
                tables, rules, pods, self._called or pods, network.sandboxes, drop=self._drop
            )
        self._shim.write(rules, self._pipe)
        self._written = wanted

    def weakness(self, address: str) -> tuple[str, str] | None:
        if self._network.has_namespaces and not addresses.is_local(address):
            return None
        if not self._shim_records.has_sources:
            return NOT_AT_ALL, NO_SOURCES
        return PARTLY, BEST_EFFORT

    def _connect(self, network: BridgeNetwork, pods: IPv4Network) -> socket.socket:
        with network.router.namespace.entered():
            tables = self._resources.enter_context(netlink.connect(netlink.NETFILTER))
            try:
                logged = self._resources.enter_context(
                    nflog.subscribe(policy_table.log_group(pods))
                )
            except OSError as error:
                log.warning("packets that the kernel denies will give no Events: %s", error)
                return tables
        self._follow(
            logged.fileno(),
            lambda: (policy_table.read_call(packet) for _, packet in nflog.entries(logged)),
        )
        return tables

    def _follow(self, descriptor: int, read: Callable[[], Iterable[Call | None]]) -> None:
        loop = asyncio.get_running_loop()
        pause: asyncio.TimerHandle

        def readable() -> None:
            nonlocal pause
            loop.remove_reader(descriptor)
            pause = loop.call_later(READ_PAUSE, loop.add_reader, descriptor, readable)
            for call in filter(None, read()):
                self._denied(call)

        def stop() -> None:
            pause.cancel()
            loop.remove_reader(descriptor)

        pause = loop.call_later(0, loop.add_reader, descriptor, readable)
        self._resources.callback(stop)
