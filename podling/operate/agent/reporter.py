"""Reports the health of this machine and of its links to the others, measured on request."""

import asyncio
import contextlib
import json
import shutil
from collections.abc import Set
from dataclasses import dataclass, replace

import aiohttp
import msgspec

from podling import __version__
from podling.aiokit.timing.clock import WallClock
from podling.cluster.identity import certificates, secret_keys, shared_keys
from podling.cluster.identity.credentials import MACHINE_UID
from podling.cluster.identity.roster_watch import Outsiders
from podling.cluster.layout import Layout
from podling.cluster.machines import membership
from podling.cluster.machines.machine_messages import PATHS_SOCKET, Hello, Link, NodeReport, Report
from podling.cluster.machines.roster import Machine
from podling.cluster.machines.store_health import StoreHealth
from podling.cluster.network import addresses, pod_paths
from podling.cluster.state.cluster_file import AGENT, Cluster
from podling.kube.cel import availability
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError
from podling.launcher.checks import stores
from podling.launcher.cluster_processes import ClusterProcesses
from podling.launcher.forking import process_lock
from podling.launcher.status import STATE_PATH
from podling.node.network.firewall import VXLAN_PORT
from podling.node.runtime.shim import protocol
from podling.operate.agent import path_probe
from podling.operate.agent.replica_monitor import ReplicaMonitor
from podling.operate.agent.store_members import StoreMembers
from podling.operate.backups import hold, schedule
from podling.operate.machines import agent_client, tunnel_probe
from podling.traffic.ports.full_ports import FullPorts

LINK_SECONDS = 2.0
DIAL_SECONDS = 4.0
FIREWALL_SECONDS = 6.0
"""Less than `podling status` waits for a report."""
LARGE = "x" * 8192


@dataclass(frozen=True, slots=True)
class Reporter:
    layout: Layout
    cluster: Cluster
    session: aiohttp.ClientSession
    monitor: ReplicaMonitor
    store: StoreMembers | None
    client: Client | None
    """A client of this machine's own API server, or None if it has none."""
    clock: WallClock

    def hello(self, groups: Set[str]) -> Hello:
        """Return the response to `GET /v1/hello` for a caller whose certificate has these
        groups.
        """
        # A machine that the roster merely lacks may have just joined, and must not stop itself.
        was_removed = any(MACHINE_UID + uid in groups for uid in self.monitor.roster.revoked)
        return Hello(
            self.layout.certificate("ca").read_text(),
            self.clock(),
            has_store=not self.cluster.etcd_servers,
            has_tunnel=self.cluster.uses_vxlan,
            removed_from=self.cluster.cluster_id if was_removed else 0,
            cluster_id=self.cluster.cluster_id if groups else 0,
        )

    def is_revoked(self, groups: Set[str]) -> bool:
        return any(group in Outsiders(self.monitor.roster.machines) for group in groups)

    async def report(self, *, with_links: bool) -> Report:
        uid = membership.entry(self.cluster).uid
        others = [each for each in self.monitor.roster.machines if with_links and each.uid != uid]
        links, role, (version, health), node, firewall = await asyncio.gather(
            asyncio.gather(*map(self._link, others)),
            self._store_role(),
            self._store_state(),
            self._node_report(with_links),
            self._firewall(with_links),
        )
        names = self.cluster.process_names
        lost_keys = (
            *shared_keys.problems(self.layout, self.cluster),
            secret_keys.problem(self.layout),
        )
        for replica in self.cluster.stores:
            health = stores.observe(self.layout, replica.name, health)
        return Report(
            version=__version__,
            shim_protocol=protocol.VERSION,
            store=role,
            stopped=tuple(n for n in names if process_lock.holder(self.layout.lock(n)) is None),
            serving=tuple(sorted(each.name for each in self.monitor.serving)),
            links={each.name: link for each, link in zip(others, links, strict=True)},
            certificates_expire=certificates.validity(self.layout.certificate(AGENT))[1],
            backup_overdue=schedule.is_overdue(self.layout, self.clock()),
            backup_failures=tuple(schedule.failures(self.layout)[:10]),
            backup_error=schedule.last_error(self.layout),
            hold=hold.problem(self.layout),
            unbound_ports=self._unbound_ports(uid),
            cluster_version=version,
            paused=tuple(filter(ClusterProcesses(self.layout).is_paused, names)),
            disk_free=shutil.disk_usage(self.layout.root).free,
            pod_paths=node.pod_paths,
            taken_ports=node.taken_ports,
            has_low_ports=node.has_low_ports,
            firewall=firewall,
            full_ports=FullPorts(self.layout.full_ports).recent(),
            store_health=health,
            lost_keys=tuple(filter(None, lost_keys)),
            token_key_id=shared_keys.token_key_id(self.layout),
            lacks_cel=bool(self.cluster.replicas) and not availability.is_installed(),
        )

    async def _firewall(self, is_wanted: bool) -> str:
        if not is_wanted:
            return ""
        trial = asyncio.to_thread(pod_paths.observe, self.layout, self.cluster)  # noqa: TID251 - it blocks
        try:
            paths = await asyncio.wait_for(trial, FIREWALL_SECONDS)
        except TimeoutError:
            return "the pods' paths were not checked in time; run `podling status` there"
        return paths.problem or paths.not_checked

    async def _node_report(self, is_wanted: bool) -> NodeReport:
        """Have the node try its paths. The result is empty if the node does not answer."""
        if not is_wanted:
            return NodeReport()
        try:
            async with asyncio.timeout(DIAL_SECONDS):
                path = str(self.layout.socket(PATHS_SOCKET))
                reader, writer = await asyncio.open_unix_connection(path)
                with contextlib.closing(writer):
                    return msgspec.json.decode(await reader.read(), type=NodeReport)
        except OSError, msgspec.DecodeError:
            return NodeReport()

    def _unbound_ports(self, uid: str) -> tuple[int, ...]:
        """Return this machine's ports that nothing listens on. It tests by binding, to bypass the
        firewall.
        """
        me = self.monitor.roster.find(uid)
        if me is None:
            return ()
        ports = me.ports(store=self.store is not None)
        return tuple(port for port in ports if addresses.is_free(me.address, port))

    async def _store_role(self) -> str:
        return "" if self.store is None else await self.store.role()

    async def _store_state(self) -> tuple[int, StoreHealth]:
        """Return the cluster version and the health that this machine's store tells."""
        if self.client is None or self.store is None:
            return 0, StoreHealth()
        try:
            async with asyncio.timeout(LINK_SECONDS):
                state = json.loads((await self.client.raw("GET", STATE_PATH)).body)
            return int(state["store"]["cluster_version"]), StoreHealth.of(state.get("replica", {}))
        except ApiError, TransportError, TimeoutError, KeyError:
            return 0, StoreHealth()

    async def closed_ports(self, other: Machine) -> list[int]:
        """Return the ports of `other` that this machine needs but cannot reach."""
        closed = await self._closed_tcp_ports(other, DIAL_SECONDS)
        if closed or not (self.cluster.uses_vxlan and self.cluster.nodes and other.has_node):
            return closed
        own = membership.entry(self.cluster).address
        passes = await tunnel_probe.passes(own, other.address)
        return [] if passes else [VXLAN_PORT]

    async def _closed_tcp_ports(self, other: Machine, seconds: float) -> list[int]:
        ports = other.ports(store=self.store is not None)
        reached = await asyncio.gather(*(_is_open(other.address, port, seconds) for port in ports))
        return [port for port, is_open in zip(ports, reached, strict=True) if not is_open]

    async def _link(self, other: Machine) -> Link:
        ended = asyncio.Event()

        async def call() -> Link:
            link = await self._call(other)
            ended.set()
            return link

        probe = path_probe.flaw(other.address, addresses.AGENT_PORT, after=ended)
        link, flaw = await asyncio.gather(call(), probe)
        loses = flaw == "mtu" if flaw else link.loses_large_packets
        return replace(link, flaw=flaw, loses_large_packets=loses)

    async def _call(self, other: Machine) -> Link:
        try:
            for _ in range(2):  # the first may include a handshake
                began = self.clock()
                hello = await agent_client.call(
                    self.session, other, "GET /v1/hello", answer=Hello, timeout=LINK_SECONDS
                )
        except agent_client.AgentError as error:
            return Link(error=str(error).partition(": ")[2])
        ended = self.clock()
        offset = hello.time - (began + ended) / 2
        closed, loses = await asyncio.gather(
            self._closed_tcp_ports(other, LINK_SECONDS), self._loses_large_packets(other)
        )
        return Link(ended - began, offset, closed_ports=tuple(closed), loses_large_packets=loses)

    async def _loses_large_packets(self, other: Machine) -> bool:
        try:
            await agent_client.call(
                self.session, other, "POST /v1/echo", LARGE, answer=str, timeout=LINK_SECONDS
            )
        except agent_client.AgentError:
            return True
        return False


async def _is_open(address: str, port: int, seconds: float) -> bool:
    try:
        async with asyncio.timeout(seconds):
            _, writer = await asyncio.open_connection(address, port)
    except OSError:
        return False
    writer.close()
    return True
