"""What the classes that a pod names make of it."""

import pytest

from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import PODS, Api
from tests.manifests import pod

PRIORITIES = "/apis/scheduling.k8s.io/v1/priorityclasses"
RUNTIMES = "/apis/node.k8s.io/v1/runtimeclasses"


def priority(name: str, value: int, **fields: object) -> Object:
    return {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": name},
        "value": value,
        **fields,
    }


def runtime(name: str, **fields: object) -> Object:
    return {
        "apiVersion": "node.k8s.io/v1",
        "kind": "RuntimeClass",
        "metadata": {"name": name},
        "handler": "h",
        **fields,
    }


async def test_a_pod_has_the_priority_of_its_class_or_of_the_default(api: Api) -> None:
    async def made(name: str, **spec: object) -> tuple[object, ...]:
        found = (await api.create(PODS, pod(name, **spec)))["spec"]
        return tuple(map(found.get, ("priorityClassName", "priority", "preemptionPolicy")))

    assert await made("none") == (None, 0, "PreemptLowerPriority")
    await api.create(PRIORITIES, priority("high", 7, preemptionPolicy="Never"))
    assert await made("named", priorityClassName="high") == ("high", 7, "Never")
    critical = "system-node-critical"
    assert (await made("system", priorityClassName=critical))[:2] == (critical, 2_000_001_000)
    await api.create(PRIORITIES, priority("usual", 3, globalDefault=True))
    await api.get(PRIORITIES)  # waits until the server has heard of it
    assert await made("default") == ("usual", 3, "PreemptLowerPriority")

    reply = await api.post(PRIORITIES, priority("other", 4, globalDefault=True))
    assert "PriorityClass usual is already marked as default" in reply.json["message"]


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"priorityClassName": "a"}, "no PriorityClass with name a was found"),
        (
            {"priority": 5},
            "the integer value of priority (5) must not be provided in pod spec; priority "
            "admission controller computed 0 from the given PriorityClass name",
        ),
        ({"runtimeClassName": "a"}, 'pod rejected: RuntimeClass "a" not found'),
        (
            {"overhead": {"cpu": "1"}},
            "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead",
        ),
        (
            {"runtimeClassName": "vm", "nodeSelector": {"vm": "no"}},
            "conflict: runtimeClass.scheduling.nodeSelector[vm] = yes; "
            "pod.spec.nodeSelector[vm] = no",
        ),
    ],
)
async def test_a_class_is_there_and_agrees(api: Api, spec: Object, message: str) -> None:
    await api.create(RUNTIMES, runtime("vm", scheduling={"nodeSelector": {"vm": "yes"}}))
    reply = await api.post(PODS, pod("p", **spec))
    assert (reply.status, reply.json["message"]) == (403, f'pods "p" is forbidden: {message}')


async def test_a_runtime_has_its_price_and_its_place(api: Api) -> None:
    toleration = {"key": "vm", "operator": "Exists"}
    scheduling = {"nodeSelector": {"vm": "yes"}, "tolerations": [toleration]}
    overhead = {"podFixed": {"cpu": "250m"}}
    await api.create(RUNTIMES, runtime("vm", scheduling=scheduling, overhead=overhead))
    spec = (await api.create(PODS, pod("p", runtimeClassName="vm", nodeSelector={"a": "b"})))[
        "spec"
    ]
    assert spec["overhead"] == {"cpu": "250m"}
    assert spec["nodeSelector"] == {"a": "b", "vm": "yes"}
    assert toleration in spec["tolerations"]
