"""Address ranges of nodes, when there are many nodes or too few ranges."""

from dataclasses import replace

from podling.controlplane.controllers.nodes.node_ipam import Allocator, Range
from podling.kube import kinds
from podling.kube.objects import meta
from tests.controlplane.controllers.world import CONFIG, running


class CountingRange(Range):
    calls = 0

    def part(self, index):
        self.calls += 1
        return super().part(index)

    def overlapping(self, network):
        self.calls += 1
        return super().overlapping(network)


def test_the_work_for_a_node_does_not_grow_with_the_other_nodes() -> None:
    parts = CountingRange("10.0.0.0/14", 24)
    allocator = Allocator(parts)
    given = set()
    for number in range(2000):
        if part := allocator.free_part(f"{number}-worker"):
            allocator.hold(f"{number}-worker", [part])
            given.add(part)
    assert len(given) == 1024
    assert parts.calls == 2 * 1024


def test_the_lowest_released_part_is_used_first_and_foreign_networks_take_none() -> None:
    allocator = Allocator(Range("10.0.0.0/22", 24))
    allocator.hold("foreign", ["192.168.0.0/16", "9.0.0.0/8", "fd00::/64"])
    for name in "abcd":
        allocator.hold(name, [allocator.free_part(name)])
    assert allocator.free_part("e") is None
    for name in "dca":
        allocator.hold(name, [])
    assert allocator.free_part("e") == "10.0.1.0/24"


async def test_waiting_nodes_get_ranges_as_soon_as_others_are_deleted() -> None:
    config = replace(CONFIG, cluster_cidr="127.9.64.0/23", node_cidr_mask_size=24)
    async with running(config) as world:

        async def holders_are(*names: str) -> bool:
            nodes = await world.list(kinds.NODE, "")
            return [meta.name(one) for one in nodes if one["spec"].get("podCIDR")] == list(names)

        for name in "abcd":
            node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}}
            await world.client.create(kinds.NODE, node)
        await world.until("the first two have ranges", lambda: holders_are("a", "b"))
        for name in "ab":
            await world.client.delete(kinds.NODE, name)
        await world.until("the others have them", lambda: holders_are("c", "d"))


def test_a_number_beyond_the_range_gets_the_first_free_part_and_part_zero_goes_last() -> None:
    allocator, parts = Allocator(Range("10.0.0.0/22", 24)), []
    for name in ("node-4", "node-3", "other-3", "node-0", "late"):
        parts.append(allocator.free_part(name))
        allocator.hold(name, [part for part in parts[-1:] if part])
    assert parts == [*(f"10.0.{number}.0/24" for number in (1, 3, 2, 0)), None]
