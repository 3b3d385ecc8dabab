"""Which nodes a pod with ResourceClaims may have, and which it prefers."""

from functools import partial

import pytest

from podling.controlplane.scheduler.devices.allocator import Allocator
from podling.controlplane.scheduler.devices.inventory import Allocations, Inventory, read_slice
from podling.controlplane.scheduler.plugins.dynamic_resources import (
    DynamicResources,
    has_claims,
    pod_devices,
)
from podling.controlplane.scheduler.plugins.plugin import PodRejected
from podling.controlplane.scheduler.pod_info import pod_info
from podling.controlplane.scheduler.snapshot import Snapshot
from tests.controlplane.scheduler.devices.objects import a_claim, a_slice, exactly, gpu, typed
from tests.controlplane.scheduler.objects import a_node, a_pod, pod, reader, verdicts
from tests.twin.objects import HOST, meta, term

CLASS = typed("DeviceClass", "gpus", {})
NODES = [a_node(name) for name in "abcd"]
LACKING = ["cannot allocate all claims"]
ELSEWHERE = ["resourceclaim not available on the node"]
TIMED_OUT = ["timed out trying to allocate devices"]


def user(*claims, namespace_labels=None):
    entries = [{"name": str(n), "resourceClaimName": name} for n, name in enumerate(claims)]
    return pod_info(pod(resourceClaims=entries), namespace_labels)


def plugin(*claims, **devices):
    slices = [
        a_slice(*(gpu(str(n)) for n in range(count)), node=node) for node, count in devices.items()
    ]
    inventory = Inventory(map(read_slice, slices))
    return DynamicResources(reader(CLASS, *claims), partial(Allocator, inventory, Allocations()))


def allocated(name, *nodes):
    selector = {"nodeSelector": {"nodeSelectorTerms": [term(HOST, node) for node in nodes]}}
    return a_claim(name=name) | {"status": {"allocation": selector if nodes else {}}}


def refusal(info, *objects):
    try:
        pod_devices(info, reader(*objects))
    except PodRejected as error:
        return str(error)
    return ""


def test_a_node_needs_devices_for_each_claim_that_has_none():
    devices = plugin(a_claim(name="x"), a_claim(name="y"), allocated("z"), b=1, c=2, d=3)
    assert verdicts(devices, user("x", "y"), *NODES) == [LACKING, LACKING, [], []]
    assert verdicts(devices, user("x", "x", "z"), *NODES) == [LACKING, [], [], []]
    assert devices.prepare(user(), Snapshot.of(NODES)) is None


def test_a_node_must_reach_every_allocation():
    devices = plugin(allocated("x", *"abc"), allocated("y", *"bcd"))
    assert verdicts(devices, user("x", "y"), *NODES) == [ELSEWHERE, [], [], ELSEWHERE]


def test_nodes_that_satisfy_earlier_alternatives_are_preferred():
    choices = [{"name": f"n{n}", "deviceClassName": "gpus", "count": n} for n in (3, 2, 1)]
    devices = plugin(a_claim({"name": "gpu", "firstAvailable": choices}), a=1, b=2, c=3, d=4)
    state = devices.prepare(user("claim"), Snapshot.of(NODES))
    assert not any(devices.filter(state, node) for node in NODES)
    assert devices.score(state, NODES) == [0, 50, 100, 100]
    assert devices.score(state, NODES[2:]) is None


def test_after_three_endless_searches_no_further_node_is_tried():
    def sharing(node, slots):
        """A board with 20 devices, of which only so many can be used at once."""
        uses = [{"counterSet": "board", "counters": {"slots": {"value": "1"}}}]
        board = [{"name": "board", "counters": {"slots": {"value": slots}}}]
        parts = (gpu(str(n), consumesCounters=uses) for n in range(20))
        return read_slice(a_slice(*parts, node=node, sharedCounters=board))

    inventory = Inventory([sharing("a", "4"), sharing("b", "5")])
    get = reader(CLASS, a_claim(exactly(count=5)))
    devices = DynamicResources(get, partial(Allocator, inventory, Allocations()))
    found = verdicts(devices, user("claim"), *map(a_node, "aabab"))
    assert found == [TIMED_OUT, TIMED_OUT, [], TIMED_OUT, TIMED_OUT]


TEMPLATED = {"resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]}
GENERATED = {"resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "claim"}]}
OWNER = a_pod(**TEMPLATED, status=GENERATED)
NOT_OWNER = "ResourceClaim default/claim was not created for pod default/p (pod is not owner)"


@pytest.mark.parametrize(
    ("info", "metadata", "message"),
    [
        (user("claim"), {}, ""),
        (user("claim", "absent"), {}, 'could not find ResourceClaim "default/absent"'),
        (user("claim"), {"deletionTimestamp": "now"}, 'resourceclaim "claim" is being deleted'),
        (a_pod(**TEMPLATED), {}, 'pod "default/p": ResourceClaim not created yet'),
        (OWNER, {}, NOT_OWNER),
        (OWNER, {"ownerReferences": [{"uid": "other", "controller": True}]}, NOT_OWNER),
        (OWNER, {"ownerReferences": [{"uid": "uid-p", "controller": True}]}, ""),
    ],
)
def test_a_pod_waits_until_all_its_claims_exist(info, metadata, message):
    claim = meta(a_claim(), **metadata)
    assert refusal(info, CLASS, claim) == message
    assert has_claims(info, reader(claim)) == (not message)


def test_only_a_claim_without_devices_needs_its_class():
    assert refusal(user("claim"), a_claim()) == "request gpu: device class gpus does not exist"
    assert refusal(user("claim"), allocated("claim")) == ""


@pytest.mark.parametrize(("last", "message"), [("uid-p", ""), ("other", "resourceclaim in use")])
def test_a_claim_serves_256_pods(last, message):
    claim = allocated("claim")
    claim["status"]["reservedFor"] = [{"uid": str(uid)} for uid in (*range(255), last)]
    assert refusal(user("claim"), claim) == message


@pytest.mark.parametrize("value", ["true", "false", None])
def test_admin_access_needs_the_consent_of_the_namespace(value):
    label = "resource.kubernetes.io/admin-access"
    claim = a_claim(exactly(), exactly("watch", adminAccess=True))
    found = refusal(user("claim", namespace_labels=value and {label: value}), CLASS, claim)
    needed = (
        f"admin access to devices requires the `{label}: true` label on the containing namespace"
    )
    assert found == ("" if value == "true" else needed)
