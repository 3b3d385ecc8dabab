"""Address ranges of nodes, when there are many nodes or too few ranges."""

from ipaddress import ip_network
from random import Random

import pytest

from podling.controlplane.controllers.nodes.node_ipam import Allocator, Range
from podling.kube.objects import meta
from tests.controlplane.bench import on_bench
from tests.twin import objects as a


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


def test_a_number_beyond_the_range_gets_the_first_free_part_and_part_zero_goes_last() -> None:
    allocator, parts = Allocator(Range("10.0.0.0/22", 24)), []
    for name in ("node-4", "node-3", "other-3", "node-0", "late"):
        parts.append(allocator.free_part(name))
        allocator.hold(name, [part for part in parts[-1:] if part])
    assert parts == [*(f"10.0.{number}.0/24" for number in (1, 3, 2, 0)), None]


@pytest.mark.parametrize(
    ("whole", "prefix"),
    [("10.0.0.8/29", 32), ("10.0.8.0/21", 24), ("10.0.1.0/24", 24), ("::800/117", 120)],
)
def test_the_allocator_agrees_with_a_search_of_all_subnets(whole, prefix):
    rng = Random(0)
    network = ip_network(whole)
    parts = list(network.subnets(new_prefix=prefix))
    by_hand = [*network.supernet(2).subnets(4), network.supernet(2), ip_network("0.0.8.0/21")]
    allocator = Allocator(Range(whole, prefix))
    held = {}
    for _ in range(300):
        number = rng.randrange(len(parts) + 2)
        name = rng.choice([f"node-{number}", f"{number}-node"])
        taken = [one for each in held.values() for one in each if one.version == network.version]
        own = parts[number : number + 1] if number and name.startswith("node") else []
        free = [each for each in (*own, *parts[1:], parts[0]) if not any(map(each.overlaps, taken))]
        assert allocator.free_part(name) == next(map(str, free), None)
        held[name] = rng.choice([[], [], [], free[:1], free[:1], rng.sample(by_hand, 2)])
        allocator.hold(name, list(map(str, held[name])))
        assert allocator.held(name) == tuple(map(str, held[name]))


def test_a_network_that_was_set_by_hand_covers_only_parts_of_the_range():
    parts = Range("10.0.4.0/22", 24)
    assert list(parts.overlapping("10.0.5.7/24")) == [1]
    assert list(parts.overlapping("10.0.0.0/8")) == [0, 1, 2, 3]
    assert list(parts.overlapping("::/0")) == []


@on_bench("pv-protection", cluster_cidr="10.9.0.0/23", leaves_test_nodes=False)
def test_waiting_nodes_get_networks_in_their_order_when_others_are_deleted(bench):
    def networks():
        return [each["spec"].get("podCIDRs") for each in bench.all("Node")]

    with bench.refusing("PATCH nodes/node-a"):
        bench.create(*a.nodes("abedcf"))
        text = "Warning CIDRNotAvailable: Node node-{} has no pod network: all 2 are taken"
        assert (bench.told, bench.sources) == ([*map(text.format, "edcf")], {"cidrAllocator"})
    bench.wait(9)
    spec = {"podCIDR": "10.9.1.0/24", "podCIDRs": ["10.9.1.0/24"]}
    assert bench.sent("*") == [{"metadata": {"uid": meta.uid(bench.get("Node"))}, "spec": spec}]
    bench.delete("Node/node-e")
    assert not bench.told
    with bench.refusing("PATCH nodes/node-d"):
        with bench.lagging("Node"):
            bench.delete("Node/node-a")
            bench.delete("Node/node-b")
        assert networks() == [None, ["10.9.0.0/24"], None]
        bench.change("Node/node-d", podCIDR="10.8.0.0/24", podCIDRs=["10.8.0.0/24"])
    assert networks() == [["10.8.0.0/24"], ["10.9.0.0/24"], ["10.9.1.0/24"]]
    bench.wait(9)
    assert not bench.asked
    assert not bench.remembers("node-e")
    bench.delete("Node/node-c")
    with bench.refusing("PATCH *"):
        bench.create(a.node("g"))
        bench.delete("Node/node-g")
    bench.wait(9)
    assert not bench.asked
