"""Preemption: when resources are short, lower-priority pods make way for higher-priority ones."""

import contextlib
from collections.abc import Iterator

import pytest

from podling.tools.conformance.client import Client, Json, StatusError, eventually
from podling.tools.conformance.placement import nodes, on, place, resource, taking
from podling.tools.conformance.workloads import condition, holds, settled, template

CLASSES = "/apis/scheduling.k8s.io/v1/priorityclasses"


@contextlib.contextmanager
def priorities(kube: Client, namespace: str, *values: int) -> Iterator[list[str]]:
    """Create PriorityClasses with these values and yield their names."""
    names = [f"{namespace}-{value}" for value in values]
    for name, value in zip(names, values, strict=True):
        kube.create(CLASSES, {"metadata": {"name": name}, "value": value})
    try:
        yield names
    finally:
        for name in names:
            kube.delete(f"{CLASSES}/{name}")


def is_going(kube: Client, path: str) -> bool:
    return not kube.exists(path) or "deletionTimestamp" in kube.get(path)["metadata"]


def check_preemption(kube: Client, namespace: str, preemptor: Json, into: str) -> None:
    """Check that only the lowest-priority pod is preempted.

    Every node is two thirds full, and the preemptor needs two thirds of a node.
    """
    names, pods = nodes(kube), f"/api/v1/namespaces/{namespace}/pods"
    with resource(kube, 3, *names) as name, priorities(kube, namespace, 1, 100) as (low, medium):
        for index, node in enumerate(names):
            spec = taking({name: "2"}, priorityClassName=medium if index else low, **on(node))
            place(kube, namespace, f"victim-{index}", spec)
        path = f"/api/v1/namespaces/{into}/pods/{namespace}-preemptor"
        try:
            assert (
                place(kube, into, f"{namespace}-preemptor", taking({name: "2"}, **preemptor))
                == names[0]
            )
            assert is_going(kube, f"{pods}/victim-0")
            for index in range(1, len(names)):
                assert not is_going(kube, f"{pods}/victim-{index}")
        finally:
            if kube.exists(path):
                kube.delete(path, gracePeriodSeconds=0)


@pytest.mark.upstream(
    "[sig-scheduling] SchedulerPreemption validates basic preemption works [Conformance] [Serial]",
    needs="S",
)
def test_preemption(kube: Client, namespace: str) -> None:
    with priorities(kube, namespace, 1000) as (high,):
        check_preemption(kube, namespace, {"priorityClassName": high}, into=namespace)


@pytest.mark.upstream(
    "[sig-scheduling] SchedulerPreemption PriorityClass endpoints verify PriorityClass endpoints can be operated with different HTTP methods [Conformance] [Serial]",
    needs="S",
)
def test_priority_classes(kube: Client, namespace: str) -> None:
    with priorities(kube, namespace, 1, 2) as (one, two):
        with pytest.raises(StatusError) as error:
            kube.patch(f"{CLASSES}/{one}", {"value": 10}, "strategic")
        assert error.value.code == 422
        with pytest.raises(StatusError) as error:
            kube.update(f"{CLASSES}/{two}", {**kube.get(f"{CLASSES}/{two}"), "value": 20})
        assert error.value.code == 422

        kube.patch(f"{CLASSES}/{one}", {"description": "new"}, "strategic")
        kube.update(f"{CLASSES}/{two}", {**kube.get(f"{CLASSES}/{two}"), "description": "new"})
        found = {each["metadata"]["name"]: each for each in kube.get(CLASSES)["items"]}
        assert [(found[name]["value"], found[name]["description"]) for name in (one, two)] == [
            (1, "new"),
            (2, "new"),
        ]


@pytest.mark.upstream(
    "[sig-scheduling] SchedulerPreemption validates lower priority pod preemption by critical pod [Conformance] [Serial]",
    needs="S",
)
def test_preemption_by_a_critical_pod(kube: Client, namespace: str) -> None:
    critical = {"priorityClassName": "system-cluster-critical"}
    check_preemption(kube, namespace, critical, into="kube-system")


@pytest.mark.upstream(
    "[sig-scheduling] SchedulerPreemption validates pod disruption condition is added to the preempted pod [Conformance] [Serial]",
    needs="S",
)
def test_a_preempted_pod_says_so(kube: Client, namespace: str) -> None:
    """A finalizer keeps the preempted pod around so that its condition can be read."""
    node, pods = nodes(kube)[0], f"/api/v1/namespaces/{namespace}/pods"
    with resource(kube, 1, node) as name, priorities(kube, namespace, 1, 100) as (low, high):
        place(kube, namespace, "victim", taking({name: "1"}, priorityClassName=low))
        kube.patch(f"{pods}/victim", {"metadata": {"finalizers": ["conformance.test/hold"]}})
        try:
            spec = taking({name: "1"}, priorityClassName=high)
            kube.create(pods, {"metadata": {"name": "preemptor"}, "spec": spec})
            disrupted = eventually(
                lambda: condition(kube.get(f"{pods}/victim"), "DisruptionTarget"),
                "the victim is told",
            )
            assert (disrupted["status"], disrupted["reason"]) == ("True", "PreemptionByScheduler")
        finally:
            kube.patch(f"{pods}/victim", {"metadata": {"finalizers": None}})


@pytest.mark.upstream(
    "[sig-scheduling] SchedulerPreemption PreemptionExecutionPath runs ReplicaSets to verify preemption running path [Conformance] [Serial]",
    needs="S",
)
def test_preemption_among_replica_sets(kube: Client, namespace: str) -> None:
    """Three ReplicaSets use 950 of a node's 1000 units, and a new pod needs 500.

    The two with the lowest priority lose their pod exactly once: the replacements neither take the
    room back nor get preempted themselves.
    """
    sets = f"/apis/apps/v1/namespaces/{namespace}/replicasets"

    def created() -> list[int]:
        events = kube.get(f"/api/v1/namespaces/{namespace}/events")["items"]
        owners = [e["involvedObject"]["name"] for e in events if e["reason"] == "SuccessfulCreate"]
        return [owners.count(f"set-{index}") for index in range(3)]

    with (
        resource(kube, 1000, nodes(kube)[0]) as name,
        priorities(kube, namespace, 1, 2, 3, 4) as classes,
    ):
        for index, amount in enumerate(("200", "300", "450")):
            labels = {"set": str(index)}
            pod = template(labels, taking({name: amount}, priorityClassName=classes[index]))
            spec = {"replicas": 1, "selector": {"matchLabels": labels}, "template": pod}
            kube.create(sets, {"metadata": {"name": f"set-{index}"}, "spec": spec})
            settled(kube, f"{sets}/set-{index}", readyReplicas=1)
        place(kube, namespace, "preemptor", taking({name: "500"}, priorityClassName=classes[3]))
        eventually(lambda: created() == [2, 2, 1], "two ReplicaSets replace their pod")
        holds(lambda: created() == [2, 2, 1], "no further pod is created")
