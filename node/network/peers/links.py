"""Connects pods across machines without root, by a `Link` to each peer."""

import asyncio
import functools
from collections import Counter
from collections.abc import Collection, Iterable
from ipaddress import IPv4Address, IPv4Network

from podling.aiokit.concurrency.tasks import TaskSet
from podling.kube import kinds
from podling.kube.control.informer import InformerFactory
from podling.kube.objects.meta import Object
from podling.node.listen_records import ListenRecords
from podling.node.network.kernel.listening_sockets import list_listeners
from podling.node.network.peers.frames import Listener
from podling.node.network.peers.link import LISTENERS_MAX, Allows, Link, LinkDependencies
from podling.node.network.peers.peer_network import OnProblem, Peer
from podling.node.network.peers.streams import Stream
from podling.node.network.peers.tls_link import LinkManager, NodeCredentials
from podling.traffic.ports.low_ports import original_ports
from podling.traffic.relay.transports import Transports

ANY = "0.0.0.0"
SCAN_SECONDS = 0.1
"""Seconds between scans for new listeners: the longest delay until peers can reach one."""
EXTRA_SCANS = 20
"""The most extra scans between two regular ones, for pods that have just begun to listen."""
NOT_REDIRECTED = (
    "this machine does not let Podling redirect the sockets of pods (seccomp notification, "
    "ptrace): Services cross machines, bare pod addresses do not. Use Services that have a cluster "
    "IP, or allow it (kernel.yama.ptrace_scope 0 or 1)"
)


def read_endpoints(endpoint_slice: Object) -> list[Listener]:
    """Return the addresses and ports at which an EndpointSlice expects servers."""
    return [
        (address, port["port"], port.get("protocol") or "TCP")
        for port in endpoint_slice.get("ports") or ()
        if port.get("port") and endpoint_slice.get("addressType") == "IPv4"
        for endpoint in endpoint_slice.get("endpoints") or ()
        for address in endpoint["addresses"]
    ]


def pod_listeners(
    pods: IPv4Network, sockets: Collection[Listener], endpoints: Iterable[Listener]
) -> frozenset[Listener]:
    """Return those of the machine's listening `sockets` that belong to pods.

    If a bind to 0.0.0.0 cannot be redirected, only a Service's `endpoints` reveal its pod.
    """
    wildcards = (one for one in endpoints if (ANY, *one[1:]) in sockets)
    return frozenset(one for one in (*sockets, *wildcards) if IPv4Address(one[0]) in pods)


def trim_to_limit(listeners: frozenset[Listener]) -> frozenset[Listener]:
    """Trim listeners to the peer's limit, starting with the pods that have the most."""
    counts = Counter(address for address, _, _ in listeners)
    return frozenset(sorted(listeners, key=lambda one: (counts[one[0]], one))[:LISTENERS_MAX])


class Links:
    """The `Backend` of a node in loopback mode."""

    _own: Peer
    _on_problem: OnProblem

    def __init__(
        self,
        credentials: NodeCredentials,
        informers: InformerFactory,
        records: ListenRecords,
        allows: Allows = lambda *_: True,
    ) -> None:
        self._allows = allows
        self.moved_ports: dict[Listener, int] = {}
        """The substitute ports of mirrors that could not bind their own."""
        self._records = records
        self._latest_listen = ""
        self._extra_scans = 0
        self._reported: set[str] = set()
        self._credentials = credentials
        self._slices = informers.informer(kinds.ENDPOINT_SLICE)
        self._endpoints = functools.cache(self._read_endpoints)
        self._manager = LinkManager(credentials, self._new_link)
        self._links = self._manager.links
        self._transports = Transports()
        self._tasks = TaskSet("listeners")

    async def start(self, own: Peer, on_problem: OnProblem) -> None:
        self._own, self._on_problem = own, on_problem
        self._manager.start(own)
        self._slices.subscribe(lambda _: self._endpoints.cache_clear())
        self._tasks.keep(self._scan, name="scan")

    async def stop(self) -> None:
        await self._tasks.close()
        await self._manager.stop()
        self._transports.close()

    def set_peers(self, peers: list[Peer]) -> None:
        self._manager.set_peers(peers)

    async def connect(self, peer: Peer) -> None:
        await self._manager.connect(peer)

    async def check(self, peer: Peer) -> str:
        return self._manager.check(peer)

    def streams(self) -> list[Stream]:
        return [stream for link in self._links.values() for stream in link.streams()]

    def reset(self, callers: Collection[str], called: str) -> None:
        """Reset the connections from these addresses of this machine to one of a peer."""
        for stream in self.streams():
            if stream.call[1] == called and stream.call[0] in callers:
                stream.reset()

    def announce_restart(self) -> None:
        for link in self._links.values():
            link.announce_restart()

    def _new_link(self, peer: Peer) -> Link:
        redirected = self._records.redirected
        if not redirected:
            self._report_once("PodAddressesNotRouted", NOT_REDIRECTED)
        node = LinkDependencies(
            self._own,
            self._credentials.revoked_groups,
            self.moved_ports,
            redirected,
            self._announce_new,
            self._on_problem,
            self._transports,
            self._allows,
        )
        return Link(peer, node)

    async def _scan(self) -> None:
        while True:
            await asyncio.sleep(SCAN_SECONDS)
            self._extra_scans = 0
            if self._links:
                self._announce()

    def _announce_new(self) -> None:
        """Scan for listeners early, as a pod may be about to send a new port number (like FTP)."""
        if self._extra_scans < EXTRA_SCANS and self._records.latest != self._latest_listen:
            self._extra_scans += 1
            self._announce()

    def _announce(self) -> None:
        self._latest_listen = self._records.latest
        try:
            sockets = {
                (
                    self._records.owner(port, inode) or ANY if address == ANY else address,
                    port,
                    protocol,
                )
                for address, port, protocol, inode in list_listeners()
            }
        except OSError as error:
            self._report_once(
                "PodNetworkFailed", f"cannot announce the pods' listening ports: {error}"
            )
            return
        listeners = pod_listeners(self._own.pods, sockets, self._endpoints())
        # A peer does not know which ports this machine has moved.
        listeners |= {(one[0], port, one[2]) for one in listeners for port in original_ports(*one)}
        if len(listeners) > LISTENERS_MAX:
            text = f"pods listen on more than {LISTENERS_MAX} ports; the rest are not announced"
            self._report_once("PodPortUnreachable", text)
            listeners = trim_to_limit(listeners)
        for link in self._links.values():
            link.announce(listeners)

    def _report_once(self, reason: str, text: str) -> None:
        if text not in self._reported:
            self._reported.add(text)
            self._on_problem(reason, text)

    def _read_endpoints(self) -> list[Listener]:
        return [one for found in self._slices.read(read_endpoints) for one in found]
