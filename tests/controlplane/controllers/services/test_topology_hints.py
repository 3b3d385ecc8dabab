"""Each zone's share of the traffic follows its CPUs."""

import pytest

from podling.controlplane.controllers.services import topology_hints


def node(zone, cpu="1", ready="True", role="worker"):
    labels = {f"node-role.kubernetes.io/{role}": ""}
    if zone:
        labels["topology.kubernetes.io/zone"] = zone
    status = {"conditions": [{"type": "Ready", "status": ready}], "allocatable": {"cpu": cpu}}
    return {"metadata": {"labels": labels}, "status": status}


@pytest.mark.parametrize(
    ("third", "shares"),
    [
        (node("b", "2000m"), {"a": 0.25, "b": 0.75}),
        (node("b", ready="False"), {"a": 0.5, "b": 0.5}),
        (node("", role="control-plane"), {"a": 0.5, "b": 0.5}),
        (node("", role="master"), {"a": 0.5, "b": 0.5}),
        (node("b") | {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}, {}),
        (node(""), {}),
        (node("b", "0"), {}),
    ],
)
def test_every_ready_worker_counts_and_needs_a_zone_and_cpus(third, shares):
    weights = map(topology_hints.node_weight, [node("a"), node("b"), third])
    assert topology_hints.zone_shares(weights) == shares


@pytest.mark.parametrize(
    ("zones", "cpus", "hinted"),
    [
        ("aaaa", (1, 1), "aabb"),
        ("aaaaa", (1, 1), ""),
        ("aab", (1, 1), ""),
        ("aaaabbb", (1, 1), "aaaabbb"),
        ("aaaaabb", (1, 1), "aaaabbb"),
        ("aaab", (1, 1), "aabb"),
        ("aaaaaabbbbcccc", (1, 1, 1), "aaaaabbbbbcccc"),
        ("aabb", (1, 3), "abbb"),
        ("aaa", (1, 1, 1), "abc"),
        ("aa", (1,), ""),
        ("a-", (1, 1), ""),
    ],
)
def test_endpoints_are_shared_by_cpus_unless_a_zone_would_be_overloaded(zones, cpus, hinted):
    ready = {"addresses": [], "conditions": {"ready": True}, "hints": "stale"}
    endpoints = [ready | ({} if zone == "-" else {"zone": zone}) for zone in zones]
    shares = topology_hints.zone_shares(zip("abc", cpus, strict=False))
    refusal = topology_hints.assign([*endpoints, {"conditions": {"ready": False}}], shares)
    found = sorted(each["hints"]["forZones"][0]["name"] for each in endpoints if "hints" in each)
    assert ("".join(found), bool(refusal)) == (hinted, not hinted)


def test_the_same_endpoints_are_lent_to_another_zone_whatever_their_order():
    listed = [{"addresses": [each], "conditions": {"ready": True}, "zone": "a"} for each in "21"]
    assert topology_hints.assign(listed, {"a": 0.5, "b": 0.5}) == ""
    assert [each["hints"] for each in listed] == [{"forZones": [{"name": zone}]} for zone in "ab"]
    assert topology_hints.assign([*listed, dict(listed[0])], {"a": 0.5, "b": 0.5}) == (
        "Unable to allocate minimum required endpoints to each zone without exceeding "
        "overload threshold (3 endpoints, 2 zones)"
    )
