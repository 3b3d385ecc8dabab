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
from podling.node.network.firewall import FAULTLESS
from podling.node.network.kernel import netlink
from podling.node.network.kernel import nftables as nft
from podling.node.network.kernel.nfqueue import PacketQueue, Transit
from podling.node.network.kernel.nftables import Chain, Sets
from podling.node.network.kernel.rtnetlink import LOOPBACK
from podling.node.network.router import Router, link_name

_PRIORITY = nft.RAW - 20
"""Runs before NetworkPolicies, so that not even their reject packets cross a cut link."""

#: Pairs of sources and destinations.
Ways = Sequence[tuple[AddressSet, AddressSet]]


@dataclass(frozen=True, slots=True)
class FaultyWays:
    """The paths whose packets are dropped (`cut`), or queued for a `Transit` to delay (`slow`)."""

    cut: Ways
    slow: Ways

    def rules(self, sets: Sets, *queueing: bytes) -> list[bytes]:
        verdicts = [(self.cut, nft.drop()), *((self.slow, each) for each in queueing)]
        return [
            sets.saddr(sources) + sets.daddr(destinations) + verdict
            for ways, verdict in verdicts
            for sources, destinations in ways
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

    def replace(self, ways: FaultyWays) -> None:
        if ways.slow and not self._has_queues:  # A cut also works on a kernel without queues.
            self._open_queues()
        exempt = nft.mark(FAULTLESS) + nft.accept()
        exempt_reply = nft.socket_mark(FAULTLESS) + nft.accept()
        hold = nft.queue(self._queue)
        resend = nft.l4proto(socket.IPPROTO_TCP) + nft.queue(self._queue + 1)
        sets = Sets()
        # A packet to a Service has its real destination only after the DNAT in `service_table`.
        translated = [nft.ct_to_translated() + rule for rule in ways.rules(sets, hold)]
        self._write(
            self._inside,
            sets,
            Chain("in", nft.PREROUTING, _PRIORITY, [exempt_reply, *ways.rules(sets, hold)]),
            Chain("translated", nft.PREROUTING, nft.DSTNAT + 10, translated),
            Chain("out", nft.OUTPUT, _PRIORITY, [exempt, *ways.rules(sets, resend, hold)]),
        )
        sets = Sets()
        local = [
            nft.iif(LOOPBACK) + rule for rule in (exempt, exempt_reply, *ways.rules(sets, hold))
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
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, FAULTLESS)
            self._resources.callback(PacketQueue(self._queue, self._transit).close)
            self._resources.callback(PacketQueue(self._queue + 1, self._transit, raw).close)
        self._has_queues = True
