"""Writes the nftables table in the router that sends a node's pods to the endpoints of Services.

It translates the destination of a connection's first packet, as kube-proxy does. NetworkPolicies
and faults then see a direct call. What the table does not list goes on to the node's relay. The
table outlasts the node process.
"""

import socket
import zlib
from collections.abc import Iterable, Iterator, Mapping
from ipaddress import IPv4Address, IPv4Network

from podling.firewall.service_targets import Endpoint, Frontend, Target
from podling.node.network import firewall
from podling.node.network.kernel import conntrack, netlink
from podling.node.network.kernel import nftables as nft
from podling.node.network.kernel.namespaces import set_sysctls
from podling.node.network.kernel.netlink import Message
from podling.node.network.kernel.nftables import Chain, Sets
from podling.node.network.router import UPLINK, Router

TRANSACTION_BYTES = 100_000
"""Chains are sent in parts of this size, because only root may enlarge a socket's buffer."""
_PROTOCOLS = {"TCP": socket.IPPROTO_TCP, "UDP": socket.IPPROTO_UDP}
_NODE_BITS = 0xFFFF0000
"""The part of a UDP flow's mark that tells its node. The rest tells its frontend and endpoint."""


class ServiceTable:
    """The table for the pod CIDR `pods`. Methods raise OSError."""

    def __init__(self, router: Router, pods: IPv4Network) -> None:
        self.pods = pods
        self.log_group = int(pods[1]) & 0xFFFF
        """It gets the first packet of each connection, with the endpoint's address as prefix."""
        self.written: Mapping[Frontend, Target] | None = None
        """What the kernel has, or None if that is nothing or the work of an earlier process."""
        self._marks: dict[tuple[Frontend, Endpoint], int] | None = None
        """The marks that UDP flows may have, by frontend and endpoint."""
        self._router = router
        self._name = "services{2}-{3}".format(*pods.network_address.packed)
        with router.namespace.entered():
            self._connection = netlink.connect(netlink.NETFILTER)
            # A late packet would otherwise keep the endpoint's address, and provoke a reset.
            set_sysctls({"netfilter/nf_conntrack_tcp_be_liberal": 1})

    def write(self, targets: Mapping[Frontend, Target], *, is_suspended: bool = False) -> None:
        """Put `targets` in force, but leave new connections to the relay if it `is_suspended`.

        A TCP connection always keeps its endpoint, and a UDP flow while that is serving.
        """
        self._write_rules({} if is_suspended else targets)
        self._forget_stale_flows(targets)

    def _write_rules(self, targets: Mapping[Frontend, Target]) -> None:
        before = self.written
        if targets == before:
            return
        pending = list(nft.table(self._name, [], Sets()))
        for frontend, target in targets.items():
            if before is None or before.get(frontend) != target:
                pending += self._put_frontend(frontend, target)
                if sum(len(each.payload) for each in pending) > TRANSACTION_BYTES:
                    self._commit(pending)
                    pending = []
        sets = Sets()
        base = self._base_chains(targets, sets)
        self._commit([*pending, *nft.table(self._name, base, sets)])

        used = {each.name for each in base} | set(map(_chain_name, targets))
        for target in targets.values():
            if target.affinity_seconds:
                used.update(map(target.clients_of, target.endpoints))
        nft.prune(self._connection, self._name, used)
        self.written = targets

    def _forget_stale_flows(self, targets: Mapping[Frontend, Target]) -> None:
        if self._marks is None:  # Only the kernel knows the flows of an earlier process.
            found = conntrack.marked(self._connection, self.log_group << 16, _NODE_BITS)
            self._marks = {((*each.called, "UDP"), each.reached): each.mark for each in found}
        marks = {
            (frontend, endpoint): self._mark(frontend, endpoint)
            for frontend, target in targets.items()
            if frontend[2] == "UDP"
            for endpoint in {*target.endpoints, *target.serving}
        }
        for stale in self._marks.keys() - marks.keys():
            conntrack.forget(self._connection, self._marks[stale])
        self._marks = marks

    def delete(self) -> None:
        """Leave everything to the relay. This breaks the connections that were translated."""
        self.written = None
        nft.delete_tables(self._connection, self._name, [nft.IP])

    def close(self) -> None:
        self._connection.close()

    def _commit(self, messages: Iterable[Message]) -> None:
        nft.commit(self._connection, f"write the nftables table {self._name}", *messages)

    def _base_chains(self, targets: Mapping[Frontend, Target], sets: Sets) -> list[Chain]:
        chains = {(at[0], _PROTOCOLS[at[2]], at[1]): _chain_name(at) for at in targets}
        own = nft.saddr(self.pods)
        dispatch = [
            nft.tcp_not_opening() + nft.accept(),  # The relay had it before this table existed.
            nft.iifname(UPLINK) + nft.accept(),  # Replies to the machine might bypass the router.
            own + sets.goto_by_destination(chains),
            own + nft.l4proto(socket.IPPROTO_ICMP) + nft.daddr(self._router.services) + nft.drop(),
        ]
        addresses = {address for each in targets.values() for address, _ in each.endpoints}
        local = (each for each in addresses if IPv4Address(each) in self.pods)
        # A pod that saw its own address as the source would not reply through the router.
        hairpin = [sets.to_itself(local) + nft.masquerade()]
        return [
            *firewall.track(self.pods),
            Chain("dispatch", nft.PREROUTING, nft.DSTNAT, dispatch, type="nat"),
            Chain("hairpin", nft.POSTROUTING, nft.SRCNAT, hairpin, type="nat"),
        ]

    def _put_frontend(self, frontend: Frontend, target: Target) -> Iterator[Message]:
        name = _chain_name(frontend)
        returning: list[bytes] = []
        new: list[bytes] = []
        for number, endpoint in enumerate(target.endpoints):
            send = nft.log(self.log_group, endpoint[0]) + nft.dnat(*endpoint)
            if frontend[2] == "UDP":
                send = nft.ct_mark_set(self._mark(frontend, endpoint)) + send
            if target.affinity_seconds:
                clients = target.clients_of(endpoint)
                yield nft.expiring_set(self._name, clients)
                send = nft.update_saddr(clients, target.affinity_seconds) + send
                returning.append(nft.saddr_in(clients) + send)
            # A random choice would be made again after a dropped packet, and so hide a fault.
            new.append(nft.source_hash(number, len(target.endpoints)) + send)
        otherwise = [nft.drop()] if target.is_dropped else firewall.refusal()
        chain = Chain(name, None, 0, [*returning, *new] or otherwise)
        yield from nft.table(self._name, [chain], Sets())

    def _mark(self, frontend: Frontend, endpoint: Endpoint) -> int:
        # Flows outlast an upgrade, so their marks must stay the same in every release.
        return self.log_group << 16 | zlib.crc32(f"{frontend} {endpoint}".encode()) & ~_NODE_BITS


def _chain_name(frontend: Frontend) -> str:
    return "{2}-{0}-{1}".format(*frontend)
