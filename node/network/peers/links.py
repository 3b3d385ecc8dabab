"""Connects pods across machines without root, by a `Link` to each peer. The lower name dials."""

import asyncio
import functools
import logging
import socket
import ssl
from collections import Counter
from collections.abc import Collection, Iterable, Set
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import NamedTuple

from podling.aiokit import addresses
from podling.aiokit.tasks import TaskSet
from podling.kube import kinds
from podling.kube.control.informer import InformerFactory
from podling.kube.objects.meta import Object
from podling.node.listen_records import ListenRecords
from podling.node.network.firewall import PEER_NETWORK_PORT
from podling.node.network.kernel.listening_sockets import listening
from podling.node.network.peers.frames import Listener
from podling.node.network.peers.link import LISTENERS_MAX, Link, LinkDependencies
from podling.node.network.peers.peer_network import RETRY_SECONDS, OnProblem, Peer

log = logging.getLogger(__name__)

ANY = "0.0.0.0"
SCAN_SECONDS = 0.1
"""Seconds between scans for new listeners: the longest delay until peers can reach one."""
EXTRA_SCANS = 20
"""The most extra scans between two regular ones, for pods that have just begun to listen."""
HANDSHAKE_SECONDS = 5.0
NOT_REDIRECTED = (
    "this machine does not let Podling redirect the sockets of pods (seccomp notification, "
    "ptrace): Services cross machines, bare pod addresses do not. Use Services that have a cluster "
    "IP, or allow it (kernel.yama.ptrace_scope 0 or 1)"
)


class NodeCredentials(NamedTuple):
    """The node's PEM files, which are reread for each connection because certificates rotate."""

    certificate: Path
    key: Path
    authority: Path
    revoked_groups: Set[str] = frozenset()
    """The certificate groups of removed machines, whose successors may reuse name and address."""

    def context(self, *, server: bool) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False  # `Link` checks the node's name.
        context.verify_mode = ssl.CERT_REQUIRED
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        context.load_cert_chain(self.certificate, self.key)
        context.load_verify_locations(self.authority)
        return context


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


def within_limit(listeners: frozenset[Listener]) -> frozenset[Listener]:
    """Trim listeners to the number that a peer accepts, dropping those of the pods with the
    most.
    """
    counts = Counter(address for address, _, _ in listeners)
    return frozenset(sorted(listeners, key=lambda one: (counts[one[0]], one))[:LISTENERS_MAX])


class Links:
    """The `Backend` of a node in loopback mode."""

    _own: Peer
    _on_problem: OnProblem

    def __init__(
        self, credentials: NodeCredentials, informers: InformerFactory, records: ListenRecords
    ) -> None:
        self.moved_ports: dict[Listener, int] = {}
        """The substitute ports of mirrors that could not bind their own."""
        self._records = records
        self._latest_listen = ""
        self._extra_scans = 0
        self._reported: set[str] = set()
        self._credentials = credentials
        self._slices = informers.informer(kinds.ENDPOINT_SLICE)
        self._endpoints = functools.cache(self._read_endpoints)
        self._peers: dict[str, Peer] = {}
        """The peers, by address."""
        self._links: dict[Peer, Link] = {}
        self._tasks = TaskSet("links")
        self._listener: socket.socket | None = None

    async def start(self, own: Peer, on_problem: OnProblem) -> None:
        self._own, self._on_problem = own, on_problem
        self._listener = addresses.listen(str(own.address), PEER_NETWORK_PORT, "TCP")
        self._slices.subscribe(lambda _: self._endpoints.cache_clear())
        self._tasks.spawn(self._accept(self._listener), name="accept")
        self._tasks.spawn(self._scan(), name="scan")

    async def stop(self) -> None:
        await self._tasks.close()
        if self._listener is not None:
            self._listener.close()

    def set_peers(self, peers: list[Peer]) -> None:
        self._peers = {str(peer.address): peer for peer in peers}
        for peer in self._links.keys() - peers:
            self._links[peer].close()

    async def connect(self, peer: Peer) -> None:
        own = self._own
        remedy = f"if that node runs, allow TCP port {PEER_NETWORK_PORT} between the machines"
        if peer.name < own.name:
            if peer not in self._links:
                raise OSError(f"the peer has not connected; {remedy}")
            return
        link = self._link(peer)
        try:
            async with asyncio.timeout(HANDSHAKE_SECONDS):
                await asyncio.get_running_loop().create_connection(
                    lambda: link,
                    str(peer.address),
                    PEER_NETWORK_PORT,
                    ssl=self._credentials.context(server=False),
                    local_addr=(str(own.address), 0),
                )
        except OSError as error:
            raise OSError(f"{str(error) or 'timed out'}; {remedy}") from None
        await self._run(peer, link)

    def _link(self, peer: Peer) -> Link:
        redirected = self._records.redirected
        if not redirected:
            self._report_once("PodAddressesNotRouted", NOT_REDIRECTED)
        revoked = self._credentials.revoked_groups
        node = LinkDependencies(
            self._own, revoked, self.moved_ports, redirected, self._announce_new, self._on_problem
        )
        return Link(peer, node)

    async def _accept(self, listener: socket.socket) -> None:
        while True:
            try:
                connection, (address, _) = await asyncio.get_running_loop().sock_accept(listener)
            except OSError as error:
                log.warning("cannot accept a link: %s", error)
                await asyncio.sleep(RETRY_SECONDS)
                continue
            if address in self._peers:
                self._tasks.spawn(self._serve(self._peers[address], connection), name="serve")
            else:
                connection.close()

    async def _serve(self, peer: Peer, connection: socket.socket) -> None:
        link = self._link(peer)
        try:
            await asyncio.get_running_loop().connect_accepted_socket(
                lambda: link,
                connection,
                ssl=self._credentials.context(server=True),
                ssl_handshake_timeout=HANDSHAKE_SECONDS,
            )
            await self._run(peer, link)
        except OSError as error:
            log.warning("refused a link from %s: %r", peer.address, error)

    async def _run(self, peer: Peer, link: Link) -> None:
        if not link.authenticated or peer not in self._peers.values():
            link.close()
            raise OSError(f"the certificate of {peer.address} does not belong to node {peer.name}")
        if peer in self._links:  # The peer has restarted.
            self._links[peer].close()
        self._links[peer] = link
        log.info("linked with %s", peer.name)
        try:
            await link.run()
        finally:
            if self._links.get(peer) is link:
                del self._links[peer]

    async def _scan(self) -> None:
        while True:
            await asyncio.sleep(SCAN_SECONDS)
            self._extra_scans = 0
            if self._links:
                self._announce()

    def _announce_new(self) -> None:
        """Scan for listeners early, since a pod may be about to send a new port's number, as FTP
        does.
        """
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
                for address, port, protocol, inode in listening()
            }
        except OSError as error:
            self._report_once(
                "PodNetworkFailed", f"cannot announce the pods' listening ports: {error}"
            )
            return
        listeners = pod_listeners(self._own.pods, sockets, self._endpoints())
        if len(listeners) > LISTENERS_MAX:
            text = f"pods listen on more than {LISTENERS_MAX} ports; the rest are not announced"
            self._report_once("PodPortUnreachable", text)
            listeners = within_limit(listeners)
        for link in self._links.values():
            link.announce(listeners)

    def _report_once(self, reason: str, text: str) -> None:
        if text not in self._reported:
            self._reported.add(text)
            self._on_problem(reason, text)

    def _read_endpoints(self) -> list[Listener]:
        return [one for found in self._slices.read(read_endpoints) for one in found]
