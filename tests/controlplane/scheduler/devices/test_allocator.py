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
    selects,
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


@pytest.mark.release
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


def test_what_a_driver_or_a_claim_leaves_out_is_no_obstacle() -> None:
    plain = a_slice(
        {"name": "a"}, {"name": "b", "allowMultipleAllocations": True}, generation=0, of=2
    )
    empty = a_slice(of=2)
    del empty["spec"]["devices"], empty["spec"]["pool"]["generation"]
    for each in (plain, empty):
        del each["spec"]["nodeName"]
    inventory = inventory_of([plain, empty])
    claims = [constrained(1, "matchAttribute"), ONE, ONE, ONE]
    assert list(map(names, allocate(inventory, claims))) == ["-", "a", "b", "b"]
    assert allocate(inventory, [{}, {"spec": {}}]) == [{"devices": {}}] * 2
    assert Allocator(inventory, Allocations(), NODE).allocate(requests_of(ONE, {"gpus": {}}.get))


def test_a_device_is_free_when_its_last_claim_lets_go() -> None:
    def holding(devices: str) -> Object:
        return {
            "devices": {
                "results": [{"driver": DRIVER, "pool": "n1", "device": each} for each in devices]
            }
        }

    allocations = Allocations()
    for key, allocation, frees, taken in [
        ("x", holding("ab"), False, "ab"),
        ("x", holding("ab"), False, "ab"),
        ("y", holding("bc"), False, "abc"),
        ("x", holding("b"), True, "bc"),
        ("y", None, True, "b"),
        ("x", {"devices": {}}, True, ""),
        ("x", None, False, ""),
    ]:
        assert allocations.set(key, allocation) is frees
        held = filter(allocations.is_allocated, read_slice(THREE[0]).devices)
        assert "".join(each.id.device for each in held) == taken


def test_a_request_may_need_nothing_of_what_others_have_used_up() -> None:
    watching = a_claim(exactly(adminAccess=True, count=3))
    assert list(map(names, allocate(inventory_of(PARTITIONED), [ONE, watching]))) == ["a", "awb"]
    assert list(map(names, allocate(inventory_of(shared()), [ONE, wanting("0")]))) == ["a", "a"]


def test_each_share_has_an_id_of_its_own() -> None:
    small = {"capacity": {"requests": {"memory": "1"}}}
    claims = [
        a_claim(exactly("x", **small), exactly("y", **small)) | {"metadata": {"uid": uid}}
        for uid in "12"
    ]
    found = allocate(inventory_of(shared()), claims)
    assert len({result["shareID"] for each in found for result in each["devices"]["results"]}) == 4


@pytest.mark.parametrize(
    ("selector", "effect", "device"),
    [
        (None, "NoSchedule", "a"),
        ({}, "NoExecute", "-"),
        ({}, "None", "a"),
        ({"pool": "n2"}, "NoSchedule", "a"),
        ({"driver": DRIVER, "pool": "n1", "device": "a"}, "NoSchedule", "-"),
    ],
)
def test_the_taint_of_a_rule_must_be_tolerated_too(selector, effect, device) -> None:
    rule = {"spec": {"deviceSelector": selector, "taint": {"key": "more", "effect": effect}}}
    inventory = inventory_of([a_slice(gpu("a", taints=[TAINT]))], [rule])
    assert names(*allocate(inventory, [a_claim(exactly(tolerations=[TAINT]))])) == device


def test_constraints_and_configuration_stay_within_their_claim() -> None:
    full = {"name": "d", "attributes": {f"{DRIVER}/numa": {"int": 1}}}
    inventory = inventory_of([a_slice(gpu("a"), gpu("b", numa=1), full)])
    claim = a_claim(*map(exactly, "xy"), constraints=[SAME_NUMA], config=[{"requests": ["y"]}])
    requests = [each for one in (ONE, claim) for each in requests_of(one, {"gpus": GPUS}.get)]
    found = allocation_result(
        claim, Allocator(inventory, Allocations(), NODE).allocate(requests), "n1"
    )
    assert names(found) == "bd"
    assert found["devices"]["config"] == [{"source": "FromClaim", "requests": ["y"]}]


def test_one_local_device_ties_a_claim_to_its_node_and_each_pool_is_offered_once() -> None:
    mixed = a_slice(
        gpu("a", allNodes=True), gpu("b", nodeName="n1"), node="", perDeviceNodeSelection=True
    )
    far = a_slice(gpu("c"), node="", nodeSelector=rack("2"), of=2, driver="other")
    inventory = inventory_of([mixed, far, a_slice(gpu("d"), node="n2")])
    [found] = allocate(inventory, [ALL])
    assert (names(found), found["nodeSelector"], len(inventory.pools("n1"))) == ("ab", HERE, 2)


def test_one_term_of_a_node_selector_is_enough() -> None:
    assert selects(
        {"nodeSelectorTerms": rack("2")["nodeSelectorTerms"] + HERE["nodeSelectorTerms"]}, NODE
    )


def test_devices_and_counters_of_one_name_are_separate_in_each_pool() -> None:
    board = [{"name": "board", "counters": {"slots": {"value": "3"}}}]
    halves = part("a", "2"), part("b", "2")
    pools = [a_slice(*halves, node=node, sharedCounters=board) for node in ("n1", "")]
    assert list(map(names, allocate(inventory_of(pools), [ONE] * 3))) == ["a", "a", "-"]


def test_the_pool_of_another_driver_does_not_outdate_one_of_the_same_name() -> None:
    inventory = inventory_of([*THREE, a_slice(gpu("n"), driver="other", generation=2)])
    assert names(*allocate(inventory, [ALL])) == "abc"


def test_an_outdated_slice_does_not_complete_its_pool() -> None:
    inventory = inventory_of([a_slice(gpu("a"), of=2), a_slice(gpu("b"), of=2, generation=2)])
    assert names(*allocate(inventory, [ONE])) == "-"


def test_each_shared_device_has_its_own_capacity() -> None:
    inventory = inventory_of([a_slice(*(gpu(n, "4", allowMultipleAllocations=True) for n in "ab"))])
    assert list(map(names, allocate(inventory, [wanting("3")] * 3))) == ["a", "b", "-"]


def test_the_limit_of_32_devices_holds_for_each_claim_of_a_pod_by_itself() -> None:
    claims = a_claim(exactly(count=32), name="large"), ONE
    requests = [each for claim in claims for each in requests_of(claim, {"gpus": {}}.get)]
    assert len(Allocator(inventory_of(MANY), Allocations(), NODE).allocate(requests)) == 33
