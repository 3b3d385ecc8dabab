"""Which devices of a node claims get, one claim after another."""

from collections.abc import Sequence
from uuid import UUID

import pytest

from podling.controlplane.scheduler.devices.allocator import (
    Allocator,
    SearchTooLongError,
    allocation_result,
)
from podling.controlplane.scheduler.devices.inventory import (
    Allocations,
    Inventory,
    read_slice,
    read_taint_rule,
)
from podling.controlplane.scheduler.devices.requests import ClaimError, requests_of
from podling.kube.objects.meta import Object
from tests.controlplane.scheduler.devices.objects import (
    DRIVER,
    GPUS,
    a_claim,
    a_slice,
    cel,
    exactly,
    gpu,
)
from tests.controlplane.scheduler.objects import a_node, expression

NODE = a_node("n1", labels={"rack": "1"}).facts
THREE = [a_slice(gpu("a"), gpu("b", numa=1), gpu("c", "80Gi", numa=1))]
ONE, ALL = a_claim(), a_claim(exactly(allocationMode="All"))
LARGE = cel(f'device.capacity["{DRIVER}"].memory.compareTo(quantity("40Gi")) >= 0')
NEWER = cel(f'device.attributes["{DRIVER}"].firmware.isGreaterThan(semver("1.0.5"))')
BOUND = cel(f'cel.bind(gpu, device.attributes["{DRIVER}"], gpu.numa == 1)')
FOREIGN = cel('!has(device.attributes["other.example.com"].model)')
ALTERNATIVES = [
    {"name": "large", "deviceClassName": "gpus", "selectors": LARGE},
    {"name": "small", "deviceClassName": "gpus", "count": 2},
]
TAINT = {"key": "broken", "effect": "NoSchedule"}
IN_STEPS = {"value": "10", "requestPolicy": {"validRange": {"min": "2", "step": "2"}}}
SHARED = [a_slice(gpu("a", allowMultipleAllocations=True, capacity={"memory": IN_STEPS}))]


def rack(number: str) -> Object:
    return {"nodeSelectorTerms": [{"matchExpressions": [expression("rack", "In", number)]}]}


def part(name: str, slots: str) -> Object:
    consumed = {"counterSet": "board", "counters": {"slots": {"value": slots}}}
    return gpu(name, consumesCounters=[consumed])


def wanting(memory: str) -> Object:
    return a_claim(exactly(capacity={"requests": {"memory": memory}}))


def constrained(count: int, constraint: str) -> Object:
    return a_claim(exactly(count=count), constraints=[{constraint: f"{DRIVER}/numa"}])


PARTITIONED = [
    a_slice(of=2, sharedCounters=[{"name": "board", "counters": {"slots": {"value": "2"}}}]),
    a_slice(part("a", "1"), part("w", "2"), part("b", "1"), of=2),
]


def inventory_of(slices: Sequence[Object], rules: Sequence[Object] = ()) -> Inventory:
    return Inventory(map(read_slice, slices), list(map(read_taint_rule, rules)))


def allocate(inventory: Inventory, claims: Sequence[Object]) -> list[Object | None]:
    allocations, results = Allocations(), []
    for number, claim in enumerate(claims):
        requests = requests_of(claim, {"gpus": GPUS}.get)
        chosen = Allocator(inventory, allocations, NODE).allocate(requests)
        results.append(None if chosen is None else allocation_result(claim, chosen, NODE.name))
        allocations.set(str(number), results[-1])
    return results


def names(result: Object | None) -> str:
    return "".join(each["device"] for each in result["devices"]["results"]) if result else "-"


@pytest.mark.parametrize(
    ("slices", "claims", "devices"),
    [
        pytest.param(THREE, [ONE, a_claim(exactly(count=2)), ONE], "a bc -", id="each once"),
        pytest.param(THREE, [ALL], "abc", id="all"),
        pytest.param(THREE, [ONE, ALL], "a -", id="all, but one is taken"),
        pytest.param(THREE, [ALL, a_claim(exactly(adminAccess=True))], "abc a", id="admin"),
        pytest.param(THREE, [a_claim(exactly(selectors=LARGE))], "c", id="by quantity"),
        pytest.param(THREE, [a_claim(exactly(selectors=NEWER))], "b", id="by version"),
        pytest.param(THREE, [a_claim(exactly(selectors=BOUND))], "b", id="cel.bind"),
        pytest.param(THREE, [a_claim(exactly(selectors=FOREIGN))], "a", id="unknown domain"),
        pytest.param(THREE, [wanting("20Gi")], "c", id="by capacity"),
        pytest.param(THREE, [constrained(2, "matchAttribute")], "bc", id="backtracks"),
        pytest.param(THREE, [constrained(3, "distinctAttribute")], "-", id="distinct"),
        pytest.param(
            THREE, [a_claim({"name": "gpu", "firstAvailable": ALTERNATIVES})] * 2, "c ab", id="list"
        ),
        pytest.param(
            [a_slice(gpu("a", taints=[TAINT]))],
            [ONE, a_claim(exactly(tolerations=[{"operator": "Exists"}]))],
            "- a",
            id="taints",
        ),
        pytest.param(PARTITIONED, [ONE] * 3, "a b -", id="partitions share counters"),
        pytest.param(SHARED, [wanting(each) for each in "3332"], "a a - a", id="shares"),
        pytest.param([a_slice(gpu("a"), driver="other")], [ONE], "-", id="not of the class"),
        pytest.param([a_slice(gpu("a"), node="n2")], [ONE], "-", id="of another node"),
        pytest.param([a_slice(gpu("a"), node="", nodeSelector=rack("2"))], [ONE], "-", id="rack"),
        pytest.param([a_slice(gpu("a"), of=2)], [ONE], "-", id="incomplete pool"),
        pytest.param([*THREE, a_slice(gpu("n"), generation=2)], [ALL], "n", id="newest pool"),
    ],
)
def test_claims_get_the_first_devices_that_fit(
    slices: list[Object], claims: list[Object], devices: str
) -> None:
    assert " ".join(map(names, allocate(inventory_of(slices), claims))) == devices


def test_a_rule_taints_the_devices_that_it_selects() -> None:
    rule = {"spec": {"deviceSelector": {"driver": DRIVER, "device": "a"}, "taint": TAINT}}
    assert list(map(names, allocate(inventory_of(THREE, [rule]), [ONE]))) == ["b"]


def test_an_allocation_has_the_configuration_and_the_nodes_that_reach_it() -> None:
    opaque = {"opaque": {"driver": DRIVER, "parameters": {"sharing": "none"}}}
    inventory = inventory_of([a_slice(gpu("a"), node="", nodeSelector=rack("1"))])
    result = {"request": "gpu", "driver": DRIVER, "pool": "network", "device": "a"}
    devices = {"results": [result], "config": [{"source": "FromClaim", **opaque}]}
    found = allocate(inventory, [a_claim(config=[opaque])])
    assert found == [{"devices": devices, "nodeSelector": rack("1")}]


def test_a_selector_that_fails_is_an_error_of_the_claim() -> None:
    claim = a_claim(exactly(selectors=cel(f'device.attributes["{DRIVER}"].colour == "red"')))
    with pytest.raises(ClaimError, match=r"claim default/claim: selector #0: .*colour"):
        allocate(inventory_of(THREE), [claim])


@pytest.mark.slow
def test_a_search_that_would_take_years_is_given_up() -> None:
    inventory = inventory_of([a_slice(*(gpu(f"d{number}") for number in range(64)))])
    with pytest.raises(SearchTooLongError):
        allocate(inventory, [a_claim(exactly(count=16), exactly("other", selectors=LARGE))])


def shared(**policy: object) -> list[Object]:
    capacity = {"memory": {"value": "10", "requestPolicy": policy}}
    return [a_slice(gpu("a", allowMultipleAllocations=True, capacity=capacity))]


@pytest.mark.parametrize(
    ("policy", "asked", "consumed"),
    [
        ({}, None, "10"),
        ({}, "3", "3"),
        ({}, "11", None),
        ({"default": "2"}, None, "2"),
        ({"validValues": ["2", "4", "8"]}, "3", "4"),
        ({"validValues": ["2", "4"]}, "4", "4"),
        ({"validValues": ["2", "4"]}, "5", None),
        ({"validRange": {"min": "3"}}, "1", "3"),
        ({"validRange": {"min": "1", "step": "3", "max": "7"}}, "5", "7"),
        ({"validRange": {"min": "1", "max": "7"}}, "8", None),
    ],
)
def test_a_share_is_rounded_up_to_what_the_policy_allows(policy, asked, consumed) -> None:
    [found] = allocate(inventory_of(shared(**policy)), [wanting(asked) if asked else ONE])
    result = found and found["devices"]["results"][0]
    assert (result and result["consumedCapacity"]["memory"]) == consumed
    assert not result or str(UUID(result["shareID"])) == result["shareID"]


SAME_NUMA = {"matchAttribute": f"{DRIVER}/numa"}
MANY = [a_slice(*(gpu("x") for _ in range(33)))]
SHARED_PART = [
    PARTITIONED[0],
    a_slice(part("w", "2") | {"allowMultipleAllocations": True}, part("b", "1"), of=2),
]


@pytest.mark.parametrize(
    ("slices", "claims", "devices"),
    [
        (THREE, [a_claim(exactly("x"), exactly("y"))], "ab"),
        (THREE, [a_claim(exactly(adminAccess=True)), ONE], "a a"),
        (THREE, [constrained(2, "distinctAttribute")], "ab"),
        (THREE, [a_claim(constraints=[{"matchAttribute": f"{DRIVER}/absent"}])], "-"),
        (
            THREE,
            [a_claim(*map(exactly, "xyz"), constraints=[SAME_NUMA | {"requests": ["x", "z"]}])],
            "bac",
        ),
        (
            THREE,
            [
                a_claim(
                    {"name": "x", "firstAvailable": ALTERNATIVES[1:]},
                    constraints=[SAME_NUMA | {"requests": ["x"]}],
                )
            ],
            "bc",
        ),
        (
            THREE,
            [
                a_claim(
                    {"name": "x", "firstAvailable": ALTERNATIVES[1:]},
                    constraints=[SAME_NUMA | {"requests": ["x/small"]}],
                )
            ],
            "bc",
        ),
        (THREE, [a_claim(exactly(capacity={"requests": {"absent": "1"}}))], "-"),
        ([*THREE, a_slice(gpu("n"), node="", of=2)], [ALL, ONE], "- a"),
        ([], [ALL], "-"),
        (
            MANY,
            [
                a_claim(exactly(count=32), exactly("more", adminAccess=True)),
                a_claim(exactly(count=32)),
            ],
            f"- {'x' * 32}",
        ),
        (PARTITIONED, [a_claim(exactly(count=2))], "ab"),
        (
            [PARTITIONED[0], a_slice(part("w", "2"), part("a", "1"), part("b", "1"), of=2)],
            [a_claim(exactly(count=2))],
            "ab",
        ),
        (SHARED_PART, [wanting("8Gi")] * 3, "w w -"),
        (
            [
                a_slice(
                    gpu("a", nodeName="n2"),
                    gpu("b", nodeName="n1"),
                    node="",
                    perDeviceNodeSelection=True,
                )
            ],
            [ALL],
            "b",
        ),
        (
            [
                a_slice(
                    gpu("a", bindingConditions=["x"]), gpu("b", taints=[TAINT | {"effect": "None"}])
                )
            ],
            [ONE],
            "b",
        ),
    ],
)
def test_requests_constrain_each_other(slices, claims, devices) -> None:
    assert " ".join(map(names, allocate(inventory_of(slices), claims))) == devices


HERE = {"nodeSelectorTerms": [{"matchFields": [expression("metadata.name", "In", "n1")]}]}


@pytest.mark.parametrize(
    ("supply", "nodes"),
    [
        (a_slice(gpu("a")), HERE),
        (a_slice(gpu("a"), node=""), None),
        (a_slice(gpu("a", bindsToNode=True), node=""), HERE),
        (a_slice(gpu("a"), gpu("b"), node="", nodeSelector=rack("1")), rack("1")),
    ],
)
def test_where_an_allocation_can_be_used(supply, nodes) -> None:
    [found] = allocate(inventory_of([supply]), [ALL])
    assert (found.get("nodeSelector"), *found["devices"]) == (nodes, "results")


def test_each_claim_gets_its_own_results_and_the_configuration_that_applies() -> None:
    asked = {"adminAccess": True, "tolerations": [{"operator": "Exists"}]}
    claim = a_claim(exactly(**asked), config=[{"requests": ["unchosen"]}])
    class_of = {"gpus": GPUS | {"spec": {"config": [{"opaque": "x"}]}}}.get
    requests = requests_of(claim, class_of) + requests_of(ONE, class_of)
    chosen = Allocator(inventory_of(THREE), Allocations(), NODE).allocate(requests)
    assert allocation_result(claim, chosen, "n1")["devices"] == {
        "results": [{"request": "gpu", "driver": DRIVER, "pool": "n1", "device": "a", **asked}],
        "config": [{"source": "FromClass", "requests": ["gpu"], "opaque": "x"}],
    }
