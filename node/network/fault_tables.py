"""Drops and delays packets in a private network, for `podling chaos`.

Faults apply to each packet once. Packets to or from a pod with a network namespace are filtered in
the router, and all others on the loopback interface of the router's host. This process owns the
nftables tables, so the kernel removes them when it exits, even after a crash.
"""

import contextlib
import socket
from collections.abc import Sequence
from dataclasses import dataclass

from podling.firewall.address_sets import AddressSet
from podling.node.network.firewall import FAULT_EXEMPT_MARK
from podling.node.network.kernel import netlink
from podling.node.network.kernel import nftables as nft
from podling.node.network.kernel.nfqueue import PacketQueue, Transit
from podling.node.network.kernel.nftables import Chain, Sets
from podling.node.network.kernel.rtnetlink import LOOPBACK
from podling.node.network.router import Router, link_name

_PRIORITY = nft.RAW - 20
"""Runs before NetworkPolicies, so that not even their reject packets cross a cut link."""

#: Pairs of sources and destinations.
Paths = Sequence[tuple[AddressSet, AddressSet]]


@dataclass(frozen=True, slots=True)
class FaultyPaths:
    """The paths whose packets are dropped (`cut`), or queued for a `Transit` to delay (`slow`)."""

    cut: Paths
    slow: Paths

    def rules(self, sets: Sets, *queueing: bytes) -> list[bytes]:
        verdicts = [(self.cut, nft.drop()), *((self.slow, each) for each in queueing)]
        return [
            sets.saddr(sources) + sets.daddr(destinations) + verdict
            for paths, verdict in verdicts
            for sources, destinations in paths
            if sources and destinations
        ]


class FaultTables:
    """The tables and packet queues of one cluster's link faults. Methods raise OSError."""

    def __init__(self, router: Router, transit: Transit) -> None:
        self._router = router
        self._transit = transit
        self._name = f"{link_name(router.network)}-faults"
        self._queue = int(router.network[0]) >> 16
        """An NFQUEUE number that is unique to this cluster. The router also uses the next one."""
        self._has_queues = False
        self._resources = contextlib.ExitStack()
        self._host = self._resources.enter_context(netlink.connect(netlink.NETFILTER))
        with router.namespace.entered():
            self._inside = self._resources.enter_context(netlink.connect(netlink.NETFILTER))

    def replace(self, paths: FaultyPaths) -> None:
        if paths.slow and not self._has_queues:  # A cut also works on a kernel without queues.
            self._open_queues()
        exempt = nft.mark(FAULT_EXEMPT_MARK) + nft.accept()
        exempt_reply = nft.socket_mark(FAULT_EXEMPT_MARK) + nft.accept()
        hold = nft.queue(self._queue)
        resend = nft.l4proto(socket.IPPROTO_TCP) + nft.queue(self._queue + 1)
        sets = Sets()
        # A packet to a Service has its real destination only after the DNAT in `service_table`.
        translated = [nft.ct_original_dnat() + rule for rule in paths.rules(sets, hold)]
        self._write(
            self._inside,
            sets,
            Chain("in", nft.PREROUTING, _PRIORITY, [exempt_reply, *paths.rules(sets, hold)]),
            Chain("translated", nft.PREROUTING, nft.DSTNAT + 10, translated),
            Chain("out", nft.OUTPUT, _PRIORITY, [exempt, *paths.rules(sets, resend, hold)]),
        )
        sets = Sets()
        local = [
            nft.iif(LOOPBACK) + rule for rule in (exempt, exempt_reply, *paths.rules(sets, hold))
        ]
        self._write(self._host, sets, Chain("local", nft.PREROUTING, _PRIORITY, local))

    def close(self) -> None:
        self._resources.close()

    def _write(self, connection: socket.socket, sets: Sets, *chains: Chain) -> None:
        messages = nft.table(self._name, chains, sets, owned=True)
        nft.commit(connection, f"write the nftables table {self._name}", *messages)

    def _open_queues(self) -> None:
        self._resources.callback(PacketQueue(self._queue, self._transit).close)
        with self._router.namespace.entered():
            raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
            self._resources.enter_context(raw).setblocking(False)
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, FAULT_EXEMPT_MARK)
            self._resources.callback(PacketQueue(self._queue, self._transit).close)
            self._resources.callback(PacketQueue(self._queue + 1, self._transit, raw).close)
        self._has_queues = True
