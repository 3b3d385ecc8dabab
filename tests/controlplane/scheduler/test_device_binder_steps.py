"""What is written for a pod's devices, and how long they are held for it."""

import asyncio

import pytest

from podling.controlplane.scheduler.devices.requests import requests_of
from podling.controlplane.scheduler.node_info import node_facts
from podling.controlplane.scheduler.plugins.plugin import DeviceChange
from podling.controlplane.scheduler.profiles import Profile
from podling.kube import kinds
from podling.kube.objects import meta
from tests.controlplane.scheduler.devices.objects import DRIVER, a_claim, a_slice, exactly, gpu
from tests.controlplane.scheduler.objects import expression
from tests.twin import objects as a

X = "ResourceClaim/x"
FINALIZER = "resource.kubernetes.io/delete-protection"
HERE = {"nodeSelectorTerms": [{"matchFields": [expression("metadata.name", "In", "node-a")]}]}
REPLACED = "claim default/x was replaced or allocated elsewhere in the meantime"


def user(name, *claims, **spec):
    return a.pod(name, resourceClaims=[{"name": n, "resourceClaimName": n} for n in claims], **spec)


def allocation(device):
    result = {"request": "gpu", "driver": DRIVER, "pool": "node-a", "device": device}
    return {"devices": {"results": [result]}, "nodeSelector": HERE}


def consumers(bench, *names):
    return [{"resource": "pods", "name": name, "uid": bench.pod(name).uid} for name in names]


def free(bench):
    """Count the devices that another claim could get."""

    def has(count):
        allocator = bench.binder.listers.allocator_for(node_facts(a.node("a")))
        return bool(allocator.allocate(requests_of(a_claim(exactly(count=count)), lambda _: {})))

    return has(1) + has(2)


def seen(bench):
    return bench.binder.listers.devices(kinds.RESOURCE_CLAIM, "default/x").get("status") or {}


@pytest.fixture
def bench(binding):
    supply = a_slice(gpu("one"), gpu("two"), node="node-a")
    binding.create(
        a.thing("DeviceClass", "gpus", spec={}), supply, a_claim(name="x"), user("p", "x")
    )
    return binding


def test_a_claim_is_protected_and_allocated_once_and_reserved_for_each_pod(bench):
    bench.create(a.meta(a_claim(name="y"), finalizers=a.HOLD), user("q", "x", "y"))
    assert bench.changes == [DeviceChange("default/y")]
    assert bench.reserve(profile=Profile(())) == []
    steps = {name: bench.reserve(name) for name in "pq"}
    assert (free(bench), seen(bench)) == (0, {"allocation": allocation("one")})
    with bench.lagging("ResourceClaim"):
        bench.pre_bind(**steps)
        paths = ("x", "x/status", "x/status", "y", "y/status")
        assert bench.writes == [f"PUT resourceclaims/{path}" for path in paths]
        assert (free(bench), bench.changes) == (0, [])
    assert bench.changes == [DeviceChange("default/x"), DeviceChange("default/y")]
    assert bench.outcomes == {"p": "done", "q": "done"}
    assert [(meta.finalizers(each), each["status"]) for each in bench.all("ResourceClaim")] == [
        ([FINALIZER], {"allocation": allocation("one"), "reservedFor": consumers(bench, *"pq")}),
        (
            [*a.HOLD, FINALIZER],
            {"allocation": allocation("two"), "reservedFor": consumers(bench, "q")},
        ),
    ]
    bench.patch(X, metadata={"finalizers": None})
    again = bench.reserve()
    assert seen(bench) == bench.status(X)
    bench.pre_bind(p=again)
    assert (bench.writes, bench.outcomes["p"]) == ([], "done")
    bench.delete(X)
    assert (free(bench), bench.changes) == (1, [DeviceChange("")])


def test_only_a_conflict_is_retried_and_a_device_that_was_not_written_is_free_at_once(bench):
    for code, attempts in ((409, 5), (403, 1)):
        with bench.refusing("PUT *", code):
            bench.pre_bind(p=bench.reserve())
        assert bench.asked == ["GET resourceclaims/x", "PUT resourceclaims/x"] * attempts
        assert (bench.outcomes, bench.changes) == ({"p": "no"}, [DeviceChange("")])
        assert (free(bench), seen(bench)) == (2, {})


def test_a_device_is_held_while_any_pod_has_yet_to_write(bench):
    for steps, left in ((bench.reserve(), 1), (bench.reserve(), 2)):
        with bench.refusing("GET *"):
            bench.pre_bind(p=steps)
        assert free(bench) == left


def test_after_a_failed_write_a_device_is_held_for_a_minute_or_until_the_claim_changes(bench):
    with bench.refusing("PUT */status", 504):
        for seconds in (30, 59):
            bench.pre_bind(p=bench.reserve())
            bench.wait(seconds)
            assert (bench.outcomes, free(bench)) == ({"p": "no"}, 1)
        bench.wait(1)
        assert (free(bench), bench.changes) == (2, [DeviceChange("")])
        bench.pre_bind(p=bench.reserve())
        assert bench.writes == ["PUT resourceclaims/x/status"]
    bench.patch(X, metadata={"labels": a.WEB})
    assert free(bench) == 2


def test_a_claim_that_was_replaced_or_allocated_by_another_is_left_alone(bench):
    steps = bench.reserve()
    bench.delete(X)
    assert free(bench) == 2
    bench.create(a_claim(name="x"))
    bench.pre_bind(p=steps)
    assert (bench.writes, bench.outcomes) == ([], {"p": REPLACED})
    steps = bench.reserve()
    bench.report(X, allocation=allocation("two"))
    bench.pre_bind(p=steps)
    assert (bench.writes, bench.outcomes) == ([], {"p": REPLACED})
    assert (free(bench), seen(bench)) == (1, {"allocation": allocation("two")})


def test_the_failure_of_a_device_is_reported_when_the_volumes_are_settled_too(bench):
    late = a.storage_class("example.com/disk", late=True)
    bench.create(late, a.claim(), user("q", "x", volumes=a.uses()))
    with bench.refusing("PUT *"):
        bench.pre_bind(q=bench.reserve("q"))
    assert bench.outcomes == {"q": "waits"}
    bench.delete("PersistentVolumeClaim")
    assert bench.outcomes == {"q": "no"}


def test_an_unschedulable_pod_gives_up_the_local_devices_that_nobody_else_uses(bench):
    names = ["new", "remote", "shared", "own", "unused"]
    bench.create(*(a_claim(name=name) for name in names), user("q", "absent", "x", *names))
    bench.report("ResourceClaim/remote", allocation={"devices": allocation("far")["devices"]})
    for name, users in {"x": "", "shared": "pq", "own": "q", "unused": ""}.items():
        bench.report(
            f"ResourceClaim/{name}",
            allocation=allocation(name),
            reservedFor=consumers(bench, *users),
        )
    bench.reserve("p")
    requests = [
        "GET pods/q",
        "PUT resourceclaims/own/status",
        "GET pods/q",
        "PUT resourceclaims/unused/status",
    ]
    with bench.refusing("PUT */own/status"):
        bench.step(bench.binder.devices.deallocate(bench.pod("q")))
    assert bench.asked == requests
    assert [each["status"] for each in bench.sent("PUT *")] == [{}, {}]


def test_a_claim_keeps_its_devices_if_a_pod_has_got_a_node_meanwhile(bench):
    async def race(pod):
        devices = bench.binder.devices
        asyncio.get_running_loop().call_soon(devices.assume, pod, node_facts(a.node("a")))
        await devices.deallocate(pod)

    bench.create(user("q", "x", nodeName="node-a"))
    bench.report(X, allocation=allocation("one"))
    bench.step(bench.binder.devices.deallocate(bench.pod("q")))
    assert bench.asked == ["GET pods/q"]
    bench.step(race(bench.pod()))
    assert bench.asked == ["GET pods/p"]


def test_each_change_of_the_supply_counts_at_once_and_may_help_any_pod(bench):
    assert free(bench) == 2
    rule = {"deviceSelector": {"device": "one"}, "taint": a.taint("NoSchedule")}
    bench.create(a.thing("DeviceTaintRule", spec=rule))
    assert (free(bench), bench.changes) == (1, [DeviceChange("")])
    bench.delete("ResourceSlice")
    assert (free(bench), bench.changes) == (0, [DeviceChange("")])
