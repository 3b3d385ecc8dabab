"""The node IPAM controller, which allocates each node a pod CIDR from the cluster CIDR."""

import heapq
from collections import Counter
from collections.abc import Collection
from ipaddress import IPv4Network, IPv6Network, ip_network

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.kube import kinds
from podling.kube.control.event_recorder import WARNING
from podling.kube.control.reconciler import DONE, Result
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

Network = IPv4Network | IPv6Network


class Range:
    """The cluster CIDR, divided into subnets ("parts") of equal size."""

    def __init__(self, network: str, part_prefix: int) -> None:
        """`part_prefix` is the prefix length of one subnet. Raises ValueError."""
        self._network: Network = ip_network(network)
        self._prefix = part_prefix
        if not self._network.prefixlen <= part_prefix <= self._network.max_prefixlen:
            raise ValueError(f"{network} cannot be divided into /{part_prefix} subnets")

    @property
    def count(self) -> int:
        return 1 << (self._prefix - self._network.prefixlen)

    def overlapping(self, network: str) -> range:
        """Return the indexes of the subnets that a network overlaps. One set by hand may have any
        size.
        """
        other = ip_network(network, strict=False)
        if other.version != self._network.version:
            return range(0)
        base, shift = int(self._network.network_address), self._network.max_prefixlen - self._prefix
        first = (int(other.network_address) - base) >> shift
        last = (int(other.broadcast_address) - base) >> shift
        return range(max(first, 0), min(last + 1, self.count))

    def part(self, index: int) -> str:
        size = 1 << (self._network.max_prefixlen - self._prefix)
        first = self._network.network_address + index * size
        return f"{first}/{self._prefix}"


class Allocator:
    """Tracks which node holds which pod subnets. Calls do not slow down with more nodes. Pure."""

    def __init__(self, range_: Range) -> None:
        self._range = range_
        self._held: dict[str, tuple[str, ...]] = {}
        self._holders: Counter[int] = Counter()
        self._next = 1
        """Every free subnet between 0 and this index is in `_released`."""
        self._released: list[int] = []
        """A heap of released subnet indexes, some of which may have been taken again."""
        self._queued: set[int] = set()
        """The entries of `_released`, as a set."""

    def held(self, node: str) -> tuple[str, ...]:
        return self._held.get(node, ())

    def hold(self, node: str, networks: Collection[str]) -> None:
        """Record that the node now holds exactly these networks."""
        before, after = self.held(node), tuple(networks)
        if before == after:
            return
        for network in after:
            self._holders.update(self._range.overlapping(network))
        for network in before:
            for index in self._range.overlapping(network):
                self._release(index)
        if after:
            self._held[node] = after
        else:
            del self._held[node]

    def free_part(self, node: str) -> str | None:
        """Return the subnet numbered like the end of the node's name if free, or else the first
        free one.

        Subnet 0 is used last, so that `node-1`, `node-2` and so on get the subnets that people
        expect even if they register in another order. Returns None if all subnets are taken.
        """
        number = int(node[len(node.rstrip("0123456789")) :] or 0)
        if 0 < number < self._range.count and number not in self._holders:
            return self._range.part(number)
        while self._released and self._released[0] in self._holders:
            self._queued.remove(heapq.heappop(self._released))
        while self._next in self._holders:
            self._next += 1
        index = self._released[0] if self._released else self._next % self._range.count
        return None if index in self._holders else self._range.part(index)

    def _release(self, index: int) -> None:
        self._holders[index] -= 1
        if not self._holders[index]:
            del self._holders[index]
            if 0 < index < self._next and index not in self._queued:
                self._queued.add(index)
                heapq.heappush(self._released, index)


class NodeIpamController(KeyController):
    """Allocates a pod CIDR to each node, one node at a time."""

    name = "node-ipam"

    def __init__(self, context: ControllerContext, range_: Range) -> None:
        super().__init__(context)
        self._context = context
        self._range = range_
        self._nodes = context.informers.informer(kinds.NODE)
        self._allocator = Allocator(range_)
        self._waiting: dict[str, None] = {}
        """Nodes for which no subnet was left, in order of arrival."""

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._nodes, self._node_changed)

    def _node_changed(self, name: str) -> None:
        node = self._nodes.view(name)
        networks = ((node or {}).get("spec") or {}).get("podCIDRs") or ()
        if node is not None and not networks:
            # The node keeps a subnet that it was given, since the cache may not show the assignment
            # yet.
            self._reconciler.enqueue(name)
            return
        self._allocator.hold(name, networks)
        self._waiting.pop(name, None)
        self._wake_next()

    def _wake_next(self) -> None:
        name = next(iter(self._waiting), None)
        if name is not None and self._allocator.free_part(name) is not None:
            self._reconciler.enqueue(name)

    async def _reconcile(self, name: str) -> Result:
        node = self._nodes.view(name)
        if node is None or (node.get("spec") or {}).get("podCIDR"):
            return DONE
        part = next(iter(self._allocator.held(name)), None) or self._allocator.free_part(name)
        if part is None:
            self._waiting[name] = None
            text = f"Node {name} has no pod network: all {self._range.count} are taken"
            self._context.recorder.event(node, WARNING, "CIDRNotAvailable", text)
            return DONE
        self._allocator.hold(name, [part])
        self._waiting.pop(name, None)
        self._wake_next()
        await self._assign(node, part)
        return DONE

    async def _assign(self, node: Object, part: str) -> None:
        spec = {"podCIDR": part, "podCIDRs": [part]}
        patch = {"metadata": {"uid": meta.uid(node)}, "spec": spec}
        await self._context.client.patch(kinds.NODE, meta.name(node), patch)
