"""Writes the nftables table in the router that load-balances Services for a node's pods.

It applies DNAT to a connection's first packet, as kube-proxy does, so NetworkPolicies and link
faults see the endpoint as the destination. Traffic to frontends that the table does not list goes
to the node's userspace relay. The table outlasts the node process.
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
_FEW_MARKS = 64
_NODE_BITS = 0xFFFF0000
"""The bits of a conntrack mark that identify the node. The rest hash the frontend and endpoint."""


class ServiceTable:
    """The table for the pod CIDR `pods`. Methods raise OSError."""

    def __init__(self, router: Router, pods: IPv4Network) -> None:
        self.pods = pods
        self.log_group = int(pods[1]) & 0xFFFF
        """The NFLOG group for each connection's first packet. The prefix is the endpoint's IP."""
        self.written: Mapping[Frontend, Target] | None = None
        """The targets that this process has written to the kernel, or None if it has not."""
        self._marks: dict[tuple[Frontend, Endpoint], int] | None = None
        """The conntrack marks that UDP flows may have, by frontend and endpoint."""
        self._router = router
        self._name = "services{2}-{3}".format(*pods.network_address.packed)
        with router.namespace.entered():
            self._connection = netlink.connect(netlink.NETFILTER)
            # Otherwise an out-of-window packet would skip reverse NAT and provoke a TCP reset.
            set_sysctls({"netfilter/nf_conntrack_tcp_be_liberal": 1})

    def write(self, targets: Mapping[Frontend, Target], *, is_suspended: bool = False) -> None:
        """Apply `targets`. With `is_suspended`, new connections go to the relay instead.

        A TCP connection always keeps its endpoint. A UDP flow keeps it while the endpoint is
        serving; after that, its conntrack entry is deleted.
        """
        self._write_rules({} if is_suspended else targets)
        self._delete_stale_flows(targets)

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
                used.update(map(target.affinity_set_name, target.endpoints))
        nft.prune(self._connection, self._name, used)
        self.written = targets

    def _delete_stale_flows(self, targets: Mapping[Frontend, Target]) -> None:
        if self._marks is None:  # After a restart, recover the marks from the conntrack table.
            found = conntrack.list_by_mark(self._connection, self.log_group << 16, _NODE_BITS)
            self._marks = {((*each.called, "UDP"), each.reached): each.mark for each in found}
        marks = {
            (frontend, endpoint): self._mark(frontend, endpoint)
            for frontend, target in targets.items()
            if frontend[2] == "UDP"
            for endpoint in {*target.endpoints, *target.serving}
        }
        stale = {self._marks[each] for each in self._marks.keys() - marks.keys()}
        if len(stale) > _FEW_MARKS:  # For each deletion, the kernel walks its whole table.
            found = conntrack.list_by_mark(self._connection, self.log_group << 16, _NODE_BITS)
            stale &= {each.mark for each in found}
        for mark in stale:
            conntrack.delete_by_mark(self._connection, mark)
        self._marks = marks

    def delete(self) -> None:
        """Delete the table, so that the relay gets all traffic. Connections with DNAT break."""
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
            # A connection that predates this table stays with the relay.
            nft.tcp_not_syn() + nft.accept(),
            nft.iifname(UPLINK) + nft.accept(),  # Replies to the machine might bypass the router.
            own + sets.goto_by_destination(chains),
            own + nft.l4proto(socket.IPPROTO_ICMP) + nft.daddr(self._router.services) + nft.drop(),
        ]
        addresses = {address for each in targets.values() for address, _ in each.endpoints}
        local = (each for each in addresses if IPv4Address(each) in self.pods)
        # A pod that saw its own address as the source would not reply through the router.
        hairpin = [sets.to_itself(local) + nft.masquerade()]
        return [
            *firewall.conntrack_chains(self.pods),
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
                clients = target.affinity_set_name(endpoint)
                yield nft.expiring_set(self._name, clients)
                send = nft.update_saddr(clients, target.affinity_seconds) + send
                returning.append(nft.saddr_in(clients) + send)
            # Hash the source. With a random choice, a retransmission could reach another endpoint
            # and hide an injected fault.
            new.append(nft.source_hash(number, len(target.endpoints)) + send)
        otherwise = [nft.drop()] if target.is_dropped else firewall.reject_rules()
        chain = Chain(name, None, 0, [*returning, *new] or otherwise)
        yield from nft.table(self._name, [chain], Sets())

    def _mark(self, frontend: Frontend, endpoint: Endpoint) -> int:
        # Conntrack entries outlast an upgrade, so every release must compute the same marks.
        return self.log_group << 16 | zlib.crc32(f"{frontend} {endpoint}".encode()) & ~_NODE_BITS


def _chain_name(frontend: Frontend) -> str:
    return "{2}-{0}-{1}".format(*frontend)
